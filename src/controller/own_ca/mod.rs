//! The operator's CA for one ensemble: decides when to issue what. It has no I/O, and both adapters store its [`CaRecord`].
//!
//! Members reload their files, but each at another moment. So every change must fit the files from before it:
//!
//! - A renewed certificate has the same CA.
//! - The CA that is being replaced signs its successor, and members show that *cross-certificate* behind their own. So a member or
//!   a client that knows only the previous CA accepts them. Members trust the previous CA until all show the new certificate.
//! - A user's CA is trusted before the first member shows its certificate, and until well after the last one has.
//!
//! The CA does not expire. The certificate is renewed so early that the operator can be away for more than a year.

mod signing;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::SignedDuration;
use serde::{Deserialize, Serialize};
use zk_plan::{AUTHORITY, CERTIFICATE, CaRequest, KEY, OwnCaState, Timestamp};

use self::signing::{Authority, Identity};

/// The file with the [`CaRecord`]. All other files follow from it.
pub(crate) const RECORD: &str = "ca.json";

const DAY: SignedDuration = SignedDuration::from_hours(24);
/// Clients on macOS refuse a certificate that lasts more than 825 days.
const LIFETIME: SignedDuration = SignedDuration::from_hours(800 * 24);
const RENEW_AFTER: SignedDuration = SignedDuration::from_hours(90 * 24);
/// A CA stays trusted for this many times the usual delay of the files, because a late member would be shut out.
const OVERLAP_FACTOR: i32 = 3;

/// The content of `ca.crt` in each of the user's Secrets that exist.
pub(crate) type UserAuthorities = BTreeMap<String, Vec<u8>>;

/// All that the CA has to remember. Its JSON is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CaRecord {
    /// [`CaRequest::ensemble`].
    ensemble: String,
    authority: Authority,
    /// The last [`CaRequest::replacement`] that was carried out.
    replacement: Option<String>,
    identity: Identity,
    names: BTreeSet<String>,
    issued_at: Timestamp,
    also_trusted: Vec<TrustedAuthority>,
}

/// Certificates that members trust beside the present CA.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct TrustedAuthority {
    /// The user's Secret that has them. None for the operator's previous CA.
    secret: Option<String>,
    certificates: String,
    /// From when all members have them.
    known_at: Timestamp,
    /// None while they are needed.
    until: Option<Timestamp>,
}

/// The circumstances of one decision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) now: Timestamp,
    /// How long changed files take to reach all members.
    pub(crate) delay: SignedDuration,
}

impl Moment {
    pub(crate) fn after(self, duration: SignedDuration) -> Timestamp {
        later(self.now, duration)
    }

    fn overlap_end(self) -> Timestamp {
        self.after(self.delay * OVERLAP_FACTOR)
    }
}

fn later(time: Timestamp, duration: SignedDuration) -> Timestamp {
    time.checked_add(duration).unwrap_or(Timestamp::MAX)
}

impl CaRecord {
    /// Reads the file [`RECORD`]. None if it is damaged, or was copied from another ensemble.
    pub(crate) fn read(file: &[u8], request: &CaRequest) -> Option<Self> {
        serde_json::from_slice::<Self>(file).ok().filter(|record| record.ensemble == request.ensemble)
    }

    /// This record for members whose Secret was lost. They may have got none of its changes, so each wait begins again.
    pub(crate) fn restored(mut self, moment: Moment) -> Self {
        for trusted in &mut self.also_trusted {
            match trusted.until {
                Some(_) => trusted.until = Some(moment.overlap_end()),
                None => trusted.known_at = moment.after(moment.delay),
            }
        }
        self
    }

    /// The record that meets `request`. It equals `stored` while nothing is due.
    ///
    /// # Errors
    /// The system has no random data, or the stored key is damaged.
    pub(crate) fn next(
        stored: Option<Self>,
        request: &CaRequest,
        of_user: &UserAuthorities,
        moment: Moment,
    ) -> anyhow::Result<Self> {
        let Some(mut record) = stored else {
            // No member has earlier files, so none has to catch up.
            let mut record = Self::first(request, moment)?;
            record.trust(request, of_user, Moment { delay: SignedDuration::ZERO, ..moment });
            return Ok(record);
        };
        record.trust(request, of_user, moment);

        // A cross-certificate bridges only one replacement, so the last one must have reached all members.
        let is_asked_for = request.replacement.is_some() && request.replacement != record.replacement;
        let is_replaced = is_asked_for && record.previous_authority().is_none();
        if is_replaced {
            record.replace_authority(moment)?;
            record.replacement.clone_from(&request.replacement);
        }

        // A certificate from a clock that was ahead is not valid yet.
        let is_from_future = record.issued_at > moment.after(DAY / 2);
        let names = usable_names(request);
        if is_replaced || is_from_future || record.names != names || moment.now >= record.renewal() {
            record.identity = issue(&record.authority, &names, moment)?;
            record.names = names;
            record.issued_at = moment.now;
        }
        Ok(record)
    }

    fn first(request: &CaRequest, moment: Moment) -> anyhow::Result<Self> {
        let (authority, names) = (Authority::new(None)?, usable_names(request));
        Ok(Self {
            ensemble: request.ensemble.clone(),
            identity: issue(&authority, &names, moment)?,
            authority,
            replacement: request.replacement.clone(),
            names,
            issued_at: moment.now,
            also_trusted: Vec::new(),
        })
    }

    /// Brings the list of further CAs up to date.
    fn trust(&mut self, request: &CaRequest, of_user: &UserAuthorities, moment: Moment) {
        self.also_trusted.retain(|trusted| trusted.until.is_none_or(|until| moment.now < until));
        let wanted: BTreeMap<&String, String> =
            of_user.iter().map(|(secret, file)| (secret, signing::usable_authorities(file))).collect();

        for trusted in &mut self.also_trusted {
            let Some(secret) = &trusted.secret else { continue };
            // Members may still show the certificate of a Secret that a user has deleted too early.
            let is_unchanged = wanted.get(secret).is_none_or(|present| *present == trusted.certificates);
            let is_needed = request.trusted_secrets.contains(secret) && is_unchanged;
            trusted.until = if is_needed { None } else { trusted.until.or(Some(moment.overlap_end())) };
        }

        for (secret, certificates) in wanted {
            let is_listed = |trusted: &TrustedAuthority| {
                trusted.secret.as_ref() == Some(secret) && trusted.certificates == certificates
            };
            if !self.also_trusted.iter().any(is_listed) {
                let (secret, known_at) = (Some(secret.clone()), moment.after(moment.delay));
                self.also_trusted.push(TrustedAuthority { secret, certificates, known_at, until: None });
            }
        }
    }

    fn replace_authority(&mut self, moment: Moment) -> anyhow::Result<()> {
        let successor = Authority::new(Some(&self.authority))?;
        let previous = std::mem::replace(&mut self.authority, successor);
        self.also_trusted.push(TrustedAuthority {
            secret: None,
            certificates: previous.certificate,
            known_at: moment.now,
            until: Some(moment.overlap_end()),
        });
        Ok(())
    }

    fn previous_authority(&self) -> Option<&TrustedAuthority> {
        self.also_trusted.iter().find(|trusted| trusted.secret.is_none())
    }

    fn renewal(&self) -> Timestamp {
        later(self.issued_at, RENEW_AFTER)
    }

    /// The first time after `now` at which the record or its [state](Self::state) changes by itself.
    pub(crate) fn due_at(&self, now: Timestamp) -> Timestamp {
        let arrivals = self.also_trusted.iter().map(|trusted| trusted.known_at).filter(|time| *time > now);
        let ends = self.also_trusted.iter().filter_map(|trusted| trusted.until);
        arrivals.chain(ends).fold(self.renewal(), Timestamp::min)
    }

    /// What the planner needs to know.
    pub(crate) fn state(&self, now: Timestamp) -> OwnCaState {
        // Some members may still show a certificate of the previous CA.
        let previous = self.previous_authority().map_or("", |previous| &previous.certificates);
        let on_its_way =
            self.also_trusted.iter().find(|trusted| trusted.until.is_none() && now < trusted.known_at);
        OwnCaState {
            published: Some(self.authority.certificate.clone() + previous),
            untrusted_secret: on_its_way.and_then(|trusted| trusted.secret.clone()),
        }
    }

    /// The host names and addresses of the certificate.
    pub(crate) fn names(&self) -> Vec<String> {
        self.names.iter().cloned().collect()
    }

    /// The record, and the files for members.
    pub(crate) fn files(&self) -> BTreeMap<&'static str, String> {
        let cross_certificate = self.authority.cross_certificate.as_deref().unwrap_or_default();
        let others: String = self.also_trusted.iter().map(|trusted| trusted.certificates.as_str()).collect();
        BTreeMap::from([
            (RECORD, serde_json::json!(self).to_string()),
            (CERTIFICATE, self.identity.certificate.clone() + cross_certificate),
            (KEY, self.identity.key.clone()),
            (AUTHORITY, self.authority.certificate.clone() + &others),
        ])
    }
}

/// The certificate begins a day early, for nodes whose clocks are behind.
fn issue(authority: &Authority, names: &BTreeSet<String>, moment: Moment) -> anyhow::Result<Identity> {
    authority.issue(names, moment.after(-DAY), moment.after(LIFETIME))
}

/// A mistyped name must not keep the members from a certificate.
fn usable_names(request: &CaRequest) -> BTreeSet<String> {
    request.names.iter().filter(|name| signing::is_name(name)).cloned().collect()
}

/// Why the certificate lacks a name of `request`.
pub(crate) fn name_fault(request: &CaRequest) -> Option<String> {
    let name = request.names.iter().find(|name| !signing::is_name(name))?;
    Some(format!(
        "{name:?} in spec.tls.client is neither a host name nor an IP address, so the certificate lacks it: correct it"
    ))
}
