//! Authentication schemes (upstream `ProviderRegistry`, `DigestAuthenticationProvider`, `IPAuthenticationProvider`) and
//! what a write may say about ACLs (upstream `PrepRequestProcessor.fixupACL`).
//!
//! Registered are `ip`, `digest` unless it is switched off, and `ensemble`, `key`, `x509` and `sasl` where the configuration asks for
//! them; `world` needs no provider and `super` cannot be claimed, only granted. Everything else is an unknown scheme: no login,
//! no valid ACL.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use smallvec::SmallVec;
use zk_jute::ErrorCode;
use zk_jute::records::{Acl, Id};

use super::distinguished_name::is_distinguished_name;
use crate::config::Rules;
use crate::znode::is_valid_ip;

/// Among the required schemes, this stands for the password of a chroot. No identity has it.
pub const CHROOT_SCHEME: &str = "chroot";

/// The id of the scheme `super` that marks the [administrator](crate::config::SuperPassword). That of other super users is empty, or the
/// subject of a certificate.
const ADMINISTRATOR: &str = "administrator";

/// Why a login is not accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AuthRefusal {
    /// The client is told, and gives up.
    Failed,
    /// The client looks for another ensemble. The connection is closed without an answer, so that the client tries its
    /// next server.
    WrongEnsemble,
}

/// Takes an `auth` packet's credentials and returns the identities it proves, in upstream's order.
///
/// # Errors
/// A scheme that is not registered, or the name of another ensemble.
pub fn authenticate(scheme: &str, auth: &[u8], peer: IpAddr, rules: &Rules) -> Result<Vec<Id>, AuthRefusal> {
    // The administrator must get in whatever else is set, so also while the scheme is off for others.
    if scheme == "digest" && rules.super_password.accepts(auth) {
        let digest = rules.digest_algorithm.map(|algorithm| algorithm.id(&String::from_utf8_lossy(auth)));
        return Ok([id("super", ADMINISTRATOR)]
            .into_iter()
            .chain(digest.map(|digest| id("digest", &digest)))
            .collect());
    }

    match (scheme, rules.digest_algorithm, &rules.ensemble_names) {
        ("digest", Some(algorithm), _) => {
            let digest = algorithm.id(&String::from_utf8_lossy(auth));
            let is_super = rules.super_digest.as_deref().is_some_and(|expected| expected == digest);
            let granted = is_super.then(|| id("super", ""));
            Ok(granted.into_iter().chain([id("digest", &digest)]).collect())
        }
        ("ip", ..) => Ok(vec![ip_id(peer)]),
        ("ensemble", _, Some(names)) => {
            let known = names.is_empty() || names.iter().any(|name| name.as_bytes() == auth);
            if auth.is_empty() || known { Ok(Vec::new()) } else { Err(AuthRefusal::WrongEnsemble) }
        }
        _ => Err(AuthRefusal::Failed),
    }
}

/// Accepts a client that sends a multiple of the number in the node `/key`, and every client while the node does not
/// exist or has no data (upstream `KeyAuthenticationProvider`, an example for providers that look into the tree). All
/// of them are one identity, without a name.
///
/// # Errors
/// It is none, or one of the two is no number.
pub fn authenticate_by_key(key: Option<&[u8]>, auth: &[u8]) -> Result<Vec<Id>, AuthRefusal> {
    let proved = vec![id("key", "")];
    let Some(key) = key else { return Ok(proved) };
    let number = |bytes| std::str::from_utf8(bytes).ok()?.parse::<i32>().ok();
    match (number(key), number(auth)) {
        (Some(divisor), Some(said)) if divisor == 0 || said.wrapping_rem(divisor) == 0 => Ok(proved),
        _ => Err(AuthRefusal::Failed),
    }
}

/// Who shows a certificate of `subject` (upstream `X509AuthenticationProvider`).
pub fn certificate_ids(subject: &str, rules: &Rules) -> Vec<Id> {
    let is_super = rules.x509_super_user.as_deref() == Some(subject);
    let granted = is_super.then(|| id("super", subject));
    granted.into_iter().chain([id("x509", subject)]).collect()
}

/// Who logged in with SASL as `user`.
pub fn sasl_ids(user: &str, rules: &Rules) -> Vec<Id> {
    let is_super = rules.sasl_super_users.iter().any(|known| &**known == user);
    [id("sasl", user)].into_iter().chain(is_super.then(|| id("super", ""))).collect()
}

/// True if a connection with these identities may ask for anything (upstream `AuthenticationHelper`).
pub fn suffices(ids: &[Id], rules: &Rules) -> bool {
    let is_enough = |id: &Id| rules.required_schemes.contains(&id.scheme) || is_administrator(id);
    rules.required_schemes.is_empty() || ids.iter().any(is_enough)
}

/// True for the identity that the password of the [administrator](crate::config::SuperPassword) proves.
pub fn is_administrator(id: &Id) -> bool {
    &*id.scheme == "super" && &*id.id == ADMINISTRATOR
}

/// The identity every connection has from the start.
pub fn ip_id(peer: IpAddr) -> Id {
    id("ip", &host_address(peer))
}

/// An address as Java's `getHostAddress` writes it: IPv6 in eight groups, nothing left out.
pub fn host_address(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(v4) => v4.to_string(),
        IpAddr::V6(v6) => v6.segments().map(|segment| format!("{segment:x}")).join(":"),
    }
}

/// The ACL that a create or `setACL` stores: duplicates removed, `auth` replaced by the caller's authenticated
/// identities.
///
/// # Errors
/// [`ErrorCode::InvalidAcl`] if the list is null or empty, an entry's scheme or id is not valid, or `auth` is used without
/// any authenticated identity. [`ErrorCode::MarshallingError`] if no transaction can hold the result.
pub fn fixup_acl(auth: &[Id], acl: Option<&[Acl]>, rules: &Rules) -> Result<Vec<Acl>, ErrorCode> {
    let mut unique: SmallVec<[&Acl; 4]> = acl.unwrap_or_default().iter().collect();
    if unique.len() > 1 {
        let mut seen = BTreeSet::new();
        unique.retain(|entry| seen.insert(*entry));
    }
    if unique.is_empty() {
        return Err(ErrorCode::InvalidAcl);
    }
    let mut fixed = Vec::with_capacity(unique.len());
    for entry in unique {
        match &*entry.id.scheme {
            "auth" => expand_auth(entry.perms, auth, rules, &mut fixed)?,
            _ if is_valid(&entry.id, rules) => fixed.push(entry.clone()),
            _ => return Err(ErrorCode::InvalidAcl),
        }
        // Each `auth` entry can become 256, and each of those takes at least 12 bytes.
        if fixed.len() * 12 > 2 * rules.max_buffer.max(1024) {
            return Err(ErrorCode::MarshallingError);
        }
    }
    Ok(fixed)
}

fn expand_auth(perms: i32, auth: &[Id], rules: &Rules, fixed: &mut Vec<Acl>) -> Result<(), ErrorCode> {
    let before = fixed.len();
    // An address is an identity, but not an authenticated one.
    let counts = |id: &&Id| match &*id.scheme {
        "digest" => true,
        "key" => rules.key,
        "x509" => rules.x509,
        "sasl" => rules.sasl,
        _ => false,
    };
    fixed.extend(auth.iter().filter(counts).map(|id| Acl { perms, id: id.clone() }));
    if fixed.len() == before { Err(ErrorCode::InvalidAcl) } else { Ok(()) }
}

/// May this identity stand in an ACL?
fn is_valid(id: &Id, rules: &Rules) -> bool {
    match &*id.scheme {
        "world" => &*id.id == "anyone",
        "digest" if rules.digest_algorithm.is_some() => {
            // Java's `split` drops empty parts at the end.
            id.id.trim_end_matches(':').split(':').count() == 2
        }
        "ip" => is_valid_ip(&id.id),
        "key" => rules.key,
        "x509" => rules.x509 && is_distinguished_name(&id.id),
        "sasl" => rules.sasl && is_principal(&id.id),
        _ => false,
    }
}

/// True for a plain name or a Kerberos principal, `name/host@REALM` (upstream `KerberosName`).
fn is_principal(name: &str) -> bool {
    name.split_once('@')
        .is_none_or(|(user, realm)| user.matches('/').count() <= 1 && !realm.contains(['/', '@']))
}

/// Builds an identity.
pub fn id(scheme: &str, value: &str) -> Id {
    Id { scheme: Arc::from(scheme), id: Arc::from(value) }
}
