//! The writes that bring the subtree of one application to its wanted state: only what differs. No I/O.

use std::iter::successors;

use zk_core::config::{DigestAlgorithm, Rules};
use zk_core::pipeline::auth::{fixup_acl, id};
use zk_core::tree::{CHROOTS_NODE, DataTree, EphemeralType, chroot_record};
use zk_core::znode::path::{parent, top, validate_path};
use zk_jute::OpCode;
use zk_jute::consts::perms;
use zk_jute::records::Acl;
use zk_jute::request::Request;
use zk_member_api::{Chroot, ChrootRequest, ChrootState, HeldPath, PREVIOUS_PASSWORD_SECONDS, Reclaim};

use super::chroot_identities::Identities;
use super::chroot_quota::{self, QUOTAS};
use super::chroot_record::{Record, are_planted, closed, records_below};
use super::session::Write;
use super::tree_writes::{BATCH, create, create_with_parents, delete, set_acl, set_acl_if_other, subtree};

const PATH_MAX: usize = 1024;

/// The writes of one request. Each list begins only when the one before it has succeeded.
#[derive(Default)]
pub(super) struct Writes {
    /// The chroot and its record. An identity must be in the record before the ACL of the chroot loses it.
    pub(super) record: Vec<Write>,
    pub(super) rest: Vec<Write>,
    /// The ACLs of the nodes below the chroot.
    pub(super) acls: Vec<Write>,
    pub(super) state: ChrootState,
}

pub(super) fn writes(
    tree: &DataTree,
    request: &ChrootRequest,
    rules: &Rules,
    now_ms: i64,
) -> Result<Writes, String> {
    let (ChrootRequest::Ensure(Chroot { path, .. })
    | ChrootRequest::Reclaim(Reclaim { path, .. })
    | ChrootRequest::Revoke(HeldPath { path, .. })
    | ChrootRequest::Release(HeldPath { path, .. })) = request;
    validate_path(path).map_err(|error| format!("path: {error}"))?;
    if path == "/" || top(path) == Some("zookeeper") || path.len() > PATH_MAX {
        return Err(format!(
            "path: must be below /, outside of /zookeeper, and have at most {PATH_MAX} bytes"
        ));
    }
    let adopted = |claimant| {
        tree.node(path).is_some() && Record::claimed(tree, path, claimant, now_ms).is_adopted(tree, path)
    };
    match request {
        ChrootRequest::Ensure(chroot) => ensure(tree, chroot, rules, now_ms),
        ChrootRequest::Reclaim(reclaim) if !reclaim.delete_adopted && adopted(&reclaim.claimant) => {
            Ok(Writes { state: ChrootState { adopted: true, ..ChrootState::default() }, ..Writes::default() })
        }
        ChrootRequest::Reclaim(_) => Ok(Writes { rest: erase(tree, path), ..Writes::default() }),
        ChrootRequest::Revoke(held) => revoke(tree, held, now_ms),
        ChrootRequest::Release(held) => release(tree, held),
    }
}

/// The record that the operator has decided on. None if another resource has put the chroot in force since.
fn held_record(tree: &DataTree, held: &HeldPath) -> Option<Record> {
    Record::unclaimed(tree, &held.path).filter(|record| record.holder == held.holder)
}

/// The other entries of the ACLs stay, also those of `spec.acl`.
fn revoke(tree: &DataTree, held: &HeldPath, now_ms: i64) -> Result<Writes, String> {
    let path = held.path.as_str();
    let Some(mut record) = held_record(tree, held) else { return Ok(Writes::default()) };
    record.revoke(now_ms);

    let namesakes_expired = record.unrecorded_expired(now_ms, 0);
    let identities = Identities { record: &record, listed: &[], namesakes_expired };
    let mut acls = Vec::new();
    if let Some(root) = tree.node(path)
        && let Some(acl) = identities.rewritten(tree.acl(root))
    {
        acls.push(set_acl(path, acl, root.stat().aversion));
    }
    for (path, acl, version) in identities.changes(tree, path, BATCH) {
        acls.push(set_acl(&path, acl, version));
    }

    // A write of an ACL can lose a race with the application. So only a request that finds nothing left ends the revocation.
    record.is_revoking = !acls.is_empty();
    let state = ChrootState { unfinished: record.is_revoking, ..ChrootState::default() };
    Ok(Writes { record: replace_record(tree, path, &record)?, rest: Vec::new(), acls, state })
}

fn release(tree: &DataTree, held: &HeldPath) -> Result<Writes, String> {
    let Some(mut record) = held_record(tree, held) else { return Ok(Writes::default()) };
    if let Some(holder) = &mut record.holder {
        holder.installation = None;
    }
    Ok(Writes { record: replace_record(tree, &held.path, &record)?, ..Writes::default() })
}

/// Changes a record that exists, if it differs. The write fails if another request has changed the record meanwhile.
fn replace_record(tree: &DataTree, path: &str, record: &Record) -> Result<Vec<Write>, String> {
    let place = chroot_record(path);
    let Some(node) = tree.node(&place) else { return Ok(Vec::new()) };
    if Record::of_path(tree, path).as_ref() == Some(record) {
        return Ok(Vec::new());
    }

    let data = serde_json::to_vec(record).map_err(|error| error.to_string())?;
    let version = node.stat().version;
    Ok(vec![(OpCode::SetData, Request::SetData { path: place.into(), data: Some(data.into()), version })])
}

/// The deletion of what a client may have written in the place of the records.
pub(super) fn planted(tree: &DataTree) -> Vec<Write> {
    let nodes = if are_planted(tree) { subtree(tree, CHROOTS_NODE) } else { Vec::new() };
    nodes.iter().map(|path| delete(path)).collect()
}

/// The records go last, because each request for a further batch needs their proof.
fn erase(tree: &DataTree, path: &str) -> Vec<Write> {
    if tree.node(path).is_some() {
        return subtree(tree, path).into_iter().map(|path| delete(&path)).collect();
    }
    let roots = [format!("{QUOTAS}{path}"), chroot_record(path)];
    let left = roots.iter().flat_map(|root| subtree(tree, root)).chain(records_below(tree, path));
    left.take(BATCH).map(|path| delete(&path)).collect()
}

fn ensure(tree: &DataTree, chroot: &Chroot, rules: &Rules, now_ms: i64) -> Result<Writes, String> {
    let path = chroot.path.as_str();
    check_lifetime(tree, chroot)?;
    let mut acl = acl(chroot, rules)?;
    let period_ms = i64::from(chroot.previous_password_seconds.unwrap_or(PREVIOUS_PASSWORD_SECONDS)) * 1000;
    let mut record = Record::claimed(tree, path, &chroot.claimant, now_ms);
    record.hand_to(acl[0].id.id.to_string(), now_ms, period_ms);
    record.pass_to(chroot.claimant.holder.clone());
    // A backup cannot tell which of its passwords have ended since, so only that of the Secret goes on.
    if Record::is_from_backup(tree, path, &chroot.claimant) {
        record.expire_previous();
    }

    record.limits = chroot.limits;
    // The limits of its tenant apply to them too.
    let guests = acl[1..].iter().filter(|entry| ["digest", "sasl", "x509"].contains(&&*entry.id.scheme));
    record.guests = guests.map(|entry| (entry.id.scheme.to_string(), entry.id.id.to_string())).collect();
    let namesakes_expired = record.unrecorded_expired(now_ms, period_ms);
    let identities = Identities { record: &record, listed: &acl[1..], namesakes_expired };
    let below = identities.changes(tree, path, BATCH);
    let previous = record.previous.iter().filter(|previous| !previous.expired);
    let previous = previous.map(|previous| Acl { perms: perms::ALL, id: id("digest", &previous.id) });
    let previous: Vec<Acl> = previous.filter(|entry| !acl.contains(entry)).collect();
    acl.extend(previous);
    let mut rest = Vec::from_iter(set_acl_if_other(tree, path, &acl));
    let created = tree.node(path).is_none();
    let mut state = ChrootState {
        created,
        adopted: !created && record.is_adopted(tree, path),
        unfinished: below.len() == BATCH,
        previous_until_ms: record.previous_until_ms(period_ms),
        ..ChrootState::default()
    };
    rest.extend(chroot_quota::writes(tree, chroot, rules, &mut state));
    let acls = below.into_iter().map(|(path, acl, version)| set_acl(&path, acl, version)).collect();
    Ok(Writes { record: write_record(tree, path, &record, &acl)?, rest, acls, state })
}

/// Refuses a node that cannot have children, or that the server deletes by itself.
fn check_lifetime(tree: &DataTree, chroot: &Chroot) -> Result<(), String> {
    let path = chroot.path.as_str();
    let mut upwards = successors(Some(path), |path| parent(path));
    let Some((nearest, node)) = upwards.find_map(|path| Some((path, tree.node(path)?))) else {
        return Ok(());
    };
    // A container or TTL node works while it has children, so an application that has one keeps it.
    let in_use = chroot.claimant.set_up_since_ms.is_some() || tree.node(&chroot_record(path)).is_some();
    let cause = match node.ephemeral_type() {
        EphemeralType::Session(_) => "an ephemeral node, which cannot have children",
        EphemeralType::Void => return Ok(()),
        _ if nearest != path || in_use => return Ok(()),
        EphemeralType::Container => "a container node, which the server deletes when it is empty",
        EphemeralType::Ttl(_) => "a TTL node, which the server deletes when it is empty",
    };
    Err(format!("path: {nearest} is {cause}: replace it with a persistent node, or use another path"))
}

/// One transaction creates the chroot and writes its record, so a record never names a creator that lost a race.
fn write_record(tree: &DataTree, path: &str, record: &Record, acl: &[Acl]) -> Result<Vec<Write>, String> {
    let closed = closed();
    // Applications may share the parents. The record of a chroot protects it from a deletion, whatever their ACL is.
    let open = [Acl::open()];
    let mut writes = create_with_parents(tree, CHROOTS_NODE, &closed, &open);
    if Record::stored(tree, path).as_ref() == Some(record) {
        return Ok(writes);
    }
    let (place, data) = (chroot_record(path), serde_json::to_vec(record).map_err(|error| error.to_string())?);
    let mut together: Vec<Request> =
        create_with_parents(tree, path, acl, &open).into_iter().map(|write| write.1).collect();
    together.push(match tree.node(&place) {
        Some(node) => {
            Request::SetData { path: place.into(), data: Some(data.into()), version: node.stat().version }
        }
        None => create(&place, Some(data.into()), closed).1,
    });
    writes.push((OpCode::Multi, Request::Multi(together)));
    Ok(writes)
}

/// The owner comes first.
fn acl(chroot: &Chroot, rules: &Rules) -> Result<Vec<Acl>, String> {
    let digest = rules.digest_algorithm.ok_or(
        "secretName: the ensemble has DigestAuthenticationProvider.enabled=false: remove that setting",
    )?;
    if digest != DigestAlgorithm::Sha1 {
        return Err("secretName: the request has no identity for the digestAlg of the ensemble".to_owned());
    }

    let mut all = vec![Acl { perms: perms::ALL, id: id("digest", &chroot.identity) }];
    for (index, entry) in chroot.acl.iter().enumerate() {
        let granted = perms::LETTERS.iter().filter(|(letter, _)| entry.permissions.contains(*letter));
        all.push(Acl { perms: granted.map(|(_, bit)| bit).sum(), id: id(&entry.scheme, &entry.id) });
        all = fixup_acl(&[], Some(&all), rules).map_err(|_| {
            format!("acl[{index}]: the id is not valid for the scheme {}, or the ensemble lacks the scheme: correct the id, or enable the scheme", entry.scheme)
        })?;
    }
    Ok(all)
}
