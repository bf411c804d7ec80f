//! A seeded model with real certificates. Members get each version of the files after a delay of their own, and the oracle verifies
//! them against each other as rustls does.

use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::ServerCertVerifier as _;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::*;

const DELAY: SignedDuration = SignedDuration::from_secs(120);
const YEAR: SignedDuration = SignedDuration::from_hours(366 * 24);
const MEMBER: &str = "zoo-0.zoo-headless.n";

fn verifies(authorities: &str, chain: &str, host: &str, now: Timestamp) -> bool {
    let read = |text: &str| Vec::from_iter(CertificateDer::pem_slice_iter(text.as_bytes()).flatten());
    let mut roots = RootCertStore::empty();
    assert_eq!(roots.add_parsable_certificates(read(authorities)).1, 0, "{authorities}");
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), zk_probe::provider());

    let (chain, host) = (read(chain), ServerName::try_from(host).expect("a host"));
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now.as_second().unsigned_abs()));
    verifier.build().expect("a verifier").verify_server_cert(&chain[0], &chain[1..], &host, &[], now).is_ok()
}

fn request() -> CaRequest {
    let names = BTreeSet::from(["*.zoo-headless.n".to_owned()]);
    CaRequest { ensemble: "n/zoo".to_owned(), names, ..CaRequest::default() }
}

fn start() -> Moment {
    Moment { now: "2027-01-01T00:00:00Z".parse().expect("a time"), delay: DELAY }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mutant {
    None,
    NoCrossCertificate,
    NoOverlap,
    ReplacesDuringOverlap,
    NeverRenews,
    TrustsAtOnce,
}

struct Model {
    mutant: Mutant,
    random: u64,
    now: Timestamp,
    request: CaRequest,
    /// A user's Secret, which is another CA of the same kind.
    foreign: CaRecord,
    record: Option<CaRecord>,
    /// The versions of the files that some member may still have, each with the time at which the next one replaced it.
    versions: Vec<(BTreeMap<&'static str, String>, Timestamp)>,
    /// What a client has read before the last replacement.
    client: Option<String>,
}

impl Model {
    fn below(&mut self, limit: u64) -> u64 {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) % limit
    }

    fn change(&mut self) {
        let seconds = if self.below(8) == 0 { self.below(366 * 86_400) } else { self.below(200) };
        self.now = later(self.now, SignedDuration::from_secs(seconds.cast_signed()));
        match self.below(8) {
            0 | 1 => self.request.replacement = Some(self.now.to_string()),
            2 => self.request.replacement = None,
            3 => drop(self.request.names.insert(format!("member-{}", self.now.as_second()))),
            4 => self.request.trusted_secrets = BTreeSet::from(["theirs".to_owned()]),
            5 => self.request.trusted_secrets.clear(),
            _ => {}
        }
    }

    fn reconcile(&mut self) -> CaRecord {
        let mut stored = self.record.clone();
        if let Some(stored) = &mut stored {
            match self.mutant {
                Mutant::NeverRenews => stored.issued_at = self.now,
                Mutant::ReplacesDuringOverlap => {
                    stored.also_trusted.iter_mut().for_each(|old| _ = old.secret.get_or_insert_default());
                }
                _ => {}
            }
        }

        let file = self.foreign.files()[AUTHORITY].clone().into_bytes();
        let of_user = self.request.trusted_secrets.iter().map(|name| (name.clone(), file.clone())).collect();
        let moment = Moment { now: self.now, delay: DELAY };
        let mut next = CaRecord::next(stored, &self.request, &of_user, moment).expect("a record");
        match self.mutant {
            Mutant::NoCrossCertificate => next.authority.cross_certificate = None,
            Mutant::NoOverlap => next.also_trusted.retain(|trusted| trusted.until.is_none()),
            Mutant::TrustsAtOnce => {
                next.also_trusted.iter_mut().for_each(|trusted| trusted.known_at = self.now)
            }
            _ => {}
        }
        next
    }

    fn step(&mut self) -> Result<(), &'static str> {
        self.change();
        let (next, now) = (self.reconcile(), self.now);
        if let Some(before) = &self.record {
            if before.authority != next.authority {
                self.client = Some(before.authority.certificate.clone());
            }
            self.versions.push((before.files(), now));
        }
        self.versions.retain(|(_, replaced_at)| now <= later(*replaced_at, DELAY));

        // The record goes through its stored form.
        self.record = CaRecord::read(next.files()[RECORD].as_bytes(), &self.request);
        assert_eq!(self.record.as_ref(), Some(&next));
        self.check(&next)
    }

    fn check(&self, record: &CaRecord) -> Result<(), &'static str> {
        let (files, state, now) = (record.files(), record.state(self.now), self.now);
        let held: Vec<_> = self.versions.iter().map(|(files, _)| files).chain([&files]).collect();
        let all_trust =
            |chain: &str| held.iter().all(|member| verifies(&member[AUTHORITY], chain, MEMBER, now));
        let all_satisfy =
            |client: &str| held.iter().all(|member| verifies(client, &member[CERTIFICATE], MEMBER, now));
        let theirs = issue(&self.foreign.authority, &request().names, Moment { now, delay: DELAY })
            .expect("a certificate");
        let may_show_theirs = !self.request.trusted_secrets.is_empty() && state.untrusted_secret.is_none();
        let has_name =
            |name: &String| verifies(&files[AUTHORITY], &files[CERTIFICATE], &name.replace('*', "a"), now);

        let promises = [
            (held.iter().all(|member| all_trust(&member[CERTIFICATE])), "members refuse each other"),
            (state.published.as_deref().is_some_and(all_satisfy), "a new client refuses a member"),
            (self.client.as_deref().is_none_or(all_satisfy), "a running client refuses a member"),
            (!may_show_theirs || all_trust(&theirs.certificate), "a member refuses the user's certificate"),
            (
                verifies(&files[AUTHORITY], &files[CERTIFICATE], MEMBER, later(now, YEAR)),
                "it expires within a year",
            ),
            (self.request.names.iter().all(has_name), "a name is missing"),
        ];
        promises.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, broken)| Err(broken))
    }
}

fn first_failure(mutant: Mutant) -> Option<(u64, &'static str)> {
    let foreign = CaRecord::first(&request(), start()).expect("a CA");
    (0..20).find_map(|seed| {
        let mut model = Model {
            mutant,
            random: seed,
            now: start().now,
            request: request(),
            foreign: foreign.clone(),
            record: None,
            versions: Vec::new(),
            client: None,
        };
        (0..40).try_for_each(|_| model.step()).err().map(|broken| (seed, broken))
    })
}

#[test]
fn no_change_parts_members_or_clients_and_nothing_expires_within_a_year() {
    assert_eq!(first_failure(Mutant::None), None);
}

#[test]
fn the_oracle_finds_each_mutant() {
    for (mutant, expected) in [
        (Mutant::NoCrossCertificate, "members refuse each other"),
        (Mutant::NoOverlap, "members refuse each other"),
        (Mutant::ReplacesDuringOverlap, "a new client refuses a member"),
        (Mutant::NeverRenews, "it expires within a year"),
        (Mutant::TrustsAtOnce, "a member refuses the user's certificate"),
    ] {
        assert_eq!(first_failure(mutant).map(|(_, broken)| broken), Some(expected), "{mutant:?}");
    }
}

#[test]
fn a_replaced_ca_is_trusted_no_more_and_a_request_counts_once() {
    let first = CaRecord::first(&request(), start()).expect("a CA");
    let asked = CaRequest { replacement: Some("1".to_owned()), ..request() };
    let next = |record: &CaRecord, now| {
        CaRecord::next(Some(record.clone()), &asked, &UserAuthorities::new(), Moment { now, ..start() })
            .expect("a record")
    };

    let replaced = next(&first, start().now);
    let end = replaced.due_at(start().now);
    let settled = next(&replaced, end);
    assert_eq!((&settled.authority, next(&settled, later(end, DAY))), (&replaced.authority, settled.clone()));
    for trusted in [settled.files()[AUTHORITY].clone(), settled.state(end).published.expect("a CA")] {
        assert!(!verifies(&trusted, &first.files()[CERTIFICATE], MEMBER, end));
    }
}

/// Fault: the Secret was deleted right after a replacement. It came back without the old CA, whose certificate members still showed.
#[test]
fn the_waits_of_a_restored_record_begin_again() {
    let (mut request, mut of_user) = (request(), UserAuthorities::new());
    let old = CaRecord::next(None, &request, &of_user, start()).expect("a record");
    let theirs = CaRecord::next(None, &request, &of_user, start()).expect("a record");
    request.replacement = Some("1".to_owned());
    request.trusted_secrets.insert("theirs".to_owned());
    of_user.insert("theirs".to_owned(), theirs.files()[AUTHORITY].clone().into_bytes());
    let copy = CaRecord::next(Some(old.clone()), &request, &of_user, start()).expect("a record");

    let moment = Moment { now: start().after(DAY), delay: DELAY };
    let back = CaRecord::next(Some(copy.restored(moment)), &request, &of_user, moment).expect("a record");
    assert!(verifies(&back.files()[AUTHORITY], &old.files()[CERTIFICATE], MEMBER, moment.now));
    assert_eq!(back.state(moment.now).untrusted_secret.as_deref(), Some("theirs"));
}

#[test]
fn mistakes_of_a_user_or_a_clock_leave_the_members_a_usable_certificate() {
    let mut careless = request();
    careless.names.extend(["zk example.com", "zk.exämple.com", "", "::1"].map(str::to_owned));
    careless.trusted_secrets.insert("theirs".to_owned());
    let broken = b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_vec();
    let of_user = UserAuthorities::from([("theirs".to_owned(), broken)]);

    let ahead = Moment { now: later(start().now, YEAR), ..start() };
    let early = CaRecord::next(None, &careless, &of_user, ahead).expect("a record");
    let files = CaRecord::next(Some(early), &careless, &of_user, start()).expect("a record").files();

    assert!([MEMBER, "::1"].iter().all(|host| verifies(
        &files[AUTHORITY],
        &files[CERTIFICATE],
        host,
        start().now
    )));
    assert!(name_fault(&careless).is_some_and(|fault| fault.contains("neither a host name")));
    let clone = CaRequest { ensemble: "other/zoo".to_owned(), ..request() };
    assert_eq!(CaRecord::read(files[RECORD].as_bytes(), &clone), None);
}

/// A record that does not open would cost the ensemble its CA. The sample is from just after a replacement.
#[test]
fn the_first_stored_form_opens_and_its_key_still_signs() {
    let request = CaRequest { ensemble: "/zoo".to_owned(), ..request() };
    let stored = CaRecord::read(include_bytes!("sample.json"), &request).expect("a record");
    let previous = stored.previous_authority().expect("the previous CA").certificates.clone();

    let moment = Moment { now: later(stored.issued_at, YEAR), delay: DELAY };
    let next =
        CaRecord::next(Some(stored.clone()), &request, &UserAuthorities::new(), moment).expect("a record");
    for trusted in [&previous, &stored.authority.certificate] {
        assert!(verifies(trusted, &next.files()[CERTIFICATE], MEMBER, moment.now));
    }
}
