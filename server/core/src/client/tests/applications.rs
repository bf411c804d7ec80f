//! The limits of an application, over several connections of one member.

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use zk_jute::ErrorCode;

use super::*;
use crate::client::{ApplicationSpec, CloseReason};
use crate::pipeline::auth::authenticate;
use crate::tree::AccountLimits;

const TIMEOUT_MS: u64 = 10_000;
const REFUSED: i32 = ErrorCode::QuotaExceeded as i32;
const NO_NODE: i32 = ErrorCode::NoNode as i32;
const DATA_BYTES: usize = 1000;
/// Of a request with its answer.
const BYTES_MAX: u64 = DATA_BYTES as u64 + 120;

impl Rig {
    /// A member with the node `/n`, at which the user `app` has these limits.
    fn member(limits: AccountLimits) -> Self {
        let mut rig = Self::connected();
        rig.create("/n");
        let data = Some(vec![0; DATA_BYTES].into());
        rig.apply(OpCode::SetData, Txn::SetData { path: "/n".into(), data, version: 1 });
        rig.limit(Some(limits));
        rig
    }

    pub(super) fn limit(&self, limits: Option<AccountLimits>) {
        let config = &self.conn.config;
        let ids = authenticate("digest", b"app:secret", [10, 0, 0, 1].into(), &config.rules).unwrap();
        let guests = authenticate("digest", b"guest:secret", [10, 0, 0, 1].into(), &config.rules).unwrap();
        let (path, logins) = ("/app".to_owned(), vec![ids[0].id.to_string()]);
        let spec = |limits| ApplicationSpec { accounts: vec![(path.clone(), limits)], path, logins, guests };
        config.limits.applications.set(limits.map(spec));
    }

    /// A member at which the users `app` and `twin` have no limits of their own, and share those of a tenant.
    fn with_tenant(limits: AccountLimits) -> Self {
        let rig = Self::member(AccountLimits::default());
        let config = &rig.conn.config;
        let spec = |user: &str| {
            let ids = authenticate(
                "digest",
                format!("{user}:secret").as_bytes(),
                [10, 0, 0, 1].into(),
                &config.rules,
            );
            let path = format!("/{user}");
            let accounts = vec![(path.clone(), AccountLimits::default()), ("team".to_owned(), limits)];
            ApplicationSpec {
                path,
                logins: vec![ids.unwrap()[0].id.to_string()],
                guests: Vec::new(),
                accounts,
            }
        };
        config.limits.applications.set(["app", "twin"].map(spec));
        rig
    }

    /// Another connection of the same member, which logs in.
    fn client(&self, number: u64, user: &str) -> Self {
        self.client_with(number, user, &connect_request())
    }

    fn client_with(&self, number: u64, user: &str, request: &ConnectRequest) -> Self {
        let (config, shared) = (self.conn.config.clone(), self.shared.clone());
        let conn =
            ClientConn::new(ConnId(100 + number), [10, 0, 0, 1].into(), config, shared.clone(), self.now);
        let mut rig = Self { shared, conn, input: BytesMut::new(), carried: BTreeMap::new(), ..*self };
        rig.connect(request);
        rig.push(ClientMessage::Established { session: SESSION, timeout_ms: TIMEOUT_MS as i32 });
        rig.log_in(user);
        rig
    }

    pub(super) fn log_in(&mut self, user: &str) {
        self.send(
            -4,
            &Request::Auth { kind: 0, scheme: "digest".into(), auth: format!("{user}:secret").into() },
        );
        self.output();
    }

    /// True if the server ends the session, and then the connection without an answer.
    fn is_refused(&mut self) -> bool {
        let [xid] = self.sent()[..] else { return false };
        assert_eq!(self.conn.closing(), None);
        self.reply(xid, 0, Response::Empty);
        self.conn.closing() == Some(&CloseReason::TooManySessions("/app".to_owned()))
            && self.output().is_empty()
    }

    /// The error code of a watch for a node that does not exist.
    fn watch(&mut self, path: &str) -> i32 {
        self.send(1, &Request::Exists { path: path.into(), watch: true });
        self.only_reply().2
    }
}

/// A client that has sent all its requests at once.
struct Flooder {
    rig: Rig,
    requests: i32,
    answered: i32,
    /// When it last got an answer, and when the core last heard of its session.
    answered_at: Instant,
    touched_at: Instant,
}

impl Flooder {
    fn new(mut rig: Rig, requests: i32, mut request: impl FnMut() -> Request) -> Self {
        for xid in 1..=requests {
            let request = request();
            let packet = Writer::build(|w| {
                RequestHeader { xid, op: request.op() as i32 }.encode(w);
                request.encode(w);
            });
            rig.input.extend_from_slice(&Writer::build(|w| w.buffer(Some(&packet))));
        }
        Self { answered_at: rig.now.mono, touched_at: rig.now.mono, rig, requests, answered: 0 }
    }

    /// Plays the socket and the core until the connection waits. Returns the answers, and the bytes in both directions.
    fn time_slice(&mut self, now: Instant) -> [u64; 2] {
        let (rig, before) = (&mut self.rig, self.answered);
        assert!(
            now.ms_since(self.answered_at) <= TIMEOUT_MS / 4 + 1,
            "the client hears from the server in time"
        );
        assert!(now.ms_since(self.touched_at) <= TIMEOUT_MS * 2 / 3, "the session is renewed in time");
        let mut bytes = rig.input.len();
        rig.now.mono = now;
        // The pings of a client that runs.
        rig.conn.on_progress(rig.now);
        rig.conn.on_tick(rig.now);
        loop {
            rig.drive();
            let commands = rig.commands();
            for command in &commands {
                match command {
                    ClientCommand::Request(write) => rig.reply(write.xid, NO_NODE, Response::Empty),
                    ClientCommand::Touch { .. } => self.touched_at = now,
                    _ => {}
                }
            }
            bytes += rig.conn.output().len();
            let xids = rig.xids();
            for xid in &xids {
                (self.answered, self.answered_at) = (self.answered + 1, now);
                assert_eq!(*xid, self.answered, "answers come in order, and none is lost");
            }
            if xids.is_empty() && commands.is_empty() {
                break;
            }
        }
        assert_eq!(rig.conn.closing(), None);
        let answers = (self.answered - before) as u64;
        // The lengths of packets do not count.
        [answers, (bytes - rig.input.len()) as u64 - 8 * answers]
    }
}

/// No stretch of time has more than its rate, a second's burst, and what the connections may take before they pay.
fn assert_rate(seed: u64, used: &[(Instant, [u64; 2])], kind: usize, (rate, each): (u64, u64), conns: u64) {
    // Each connection takes a request in a quarter of its timeout, even if the rate is too low for that.
    let rate = (rate as f64).max((conns * each * 4000) as f64 / TIMEOUT_MS as f64);
    let (mut level, mut last) = (0.0_f64, used[0].0);
    for (at, amounts) in used {
        level = (level - (at.0 - last.0) as f64 / 1e9 * rate).max(0.0) + amounts[kind] as f64;
        last = *at;
        assert!(
            level <= rate + conns as f64 * (each as f64 + rate / 1000.0),
            "seed {seed}: {level} at {rate} a second"
        );
    }
}

#[test]
fn over_a_rate_requests_wait_in_order_and_sessions_live() {
    for seed in 0..60 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let requests_per_second = *[None, Some(1), Some(7), Some(100), Some(3000)].choose(&mut rng).unwrap();
        let bytes_per_second =
            (requests_per_second.is_none() || rng.random_bool(0.3)).then(|| rng.random_range(1..60) * 1000);
        let mut member =
            Rig::member(AccountLimits { requests_per_second, bytes_per_second, ..AccountLimits::default() });
        // An application that was idle for long has no larger burst.
        member.now.mono = member.now.mono.plus_ms(60_000);
        let conns = rng.random_range(1..7);
        let count = if requests_per_second == Some(3000) && bytes_per_second.is_none() { 5000 } else { 150 };
        // An answer counts when it is made. So reads behind a write may exceed the rate of bytes for a while.
        let writes = bytes_per_second.is_none() && rng.random();
        // A read with a watch stays in the connection.
        let mut request = || if writes && rng.random() { set("/n") } else { get("/n", writes) };
        let mut flooders: Vec<_> = (0..conns)
            .map(|number| Flooder::new(member.client(number, "app"), count, &mut request))
            .collect();
        let (start, mut used) = (member.now.mono, Vec::new());
        let mut due: Vec<_> = (0..flooders.len()).map(|place| (start, place)).collect();
        while let Some((now, place)) = due.pop() {
            let flooder = &mut flooders[place];
            used.push((now, flooder.time_slice(now)));
            if flooder.answered < flooder.requests {
                // A timer may be late.
                let next = flooder.rig.conn.next_deadline().unwrap().0 + rng.random_range(0..1_000_000);
                due.push((Instant(next), place));
                due.sort_by(|one, other| other.cmp(one));
            }
            if used.len() == 20 {
                member.now.mono = now;
                let mut other = Flooder::new(member.client(50, "other"), 200, || get("/n", false));
                assert_eq!(other.time_slice(now)[0], 200, "seed {seed}: another application does not wait");
            }
        }
        let mut needed_ms = 0;
        for (kind, rate, each) in [(0, requests_per_second, 1), (1, bytes_per_second, BYTES_MAX)] {
            let Some(rate) = rate else { continue };
            assert_rate(seed, &used, kind, (rate, each), conns);
            needed_ms = needed_ms
                .max((used.iter().map(|(_, amounts)| amounts[kind]).sum::<u64>() + conns) * 1000 / rate);
        }
        let took_ms = used.last().unwrap().0.ms_since(start);
        assert!(
            took_ms <= needed_ms,
            "seed {seed}: the application gets its rate: {took_ms} ms for {needed_ms}"
        );
    }
}

#[test]
fn pings_never_begin_a_wait_and_the_end_of_a_limit_ends_it() {
    let member = Rig::member(AccountLimits { requests_per_second: Some(1), ..AccountLimits::default() });
    let mut rig = member.client(0, "app");
    (0..10).for_each(|_| rig.send(-2, &Request::Ping));
    assert_eq!(rig.xids(), [-2; 10]);
    (1..=5).for_each(|xid| rig.send(xid, &get("/n", false)));
    assert_eq!((rig.xids(), rig.conn.wants_input()), (vec![1], false));
    member.limit(None);
    rig.drive();
    assert_eq!(rig.xids(), [2, 3, 4, 5]);
}

#[test]
fn the_connections_of_an_application_share_its_watches() {
    for seed in 0..20 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let limit = rng.random_range(0..12);
        let member = Rig::member(AccountLimits { watches: Some(limit as u64), ..AccountLimits::default() });
        let mut clients: Vec<_> = (0..3).map(|number| member.client(number, "app")).collect();
        let (mut other, mut held) = (member.client(3, "other"), std::collections::BTreeSet::new());
        for step in 4..200 {
            let (place, path) = (rng.random_range(0..3), format!("/w{}", rng.random_range(0..8)));
            match rng.random_range(0..20) {
                0 => {
                    clients[place].conn.close(CloseReason::ByServer);
                    clients[place] = member.client(step, "app");
                    held.retain(|(holder, _)| *holder != place);
                }
                1..5 => {
                    clients[place].send(1, &Request::RemoveWatches { path: path.as_str().into(), kind: 3 });
                    assert_eq!(
                        clients[place].only_reply().2 == 0,
                        held.remove(&(place, path)),
                        "seed {seed}"
                    );
                }
                5 => assert_eq!(other.watch(&path), NO_NODE, "seed {seed}"),
                _ => {
                    let fits = held.len() < limit || held.contains(&(place, path.clone()));
                    assert_eq!(
                        clients[place].watch(&path),
                        if fits { NO_NODE } else { REFUSED },
                        "seed {seed}"
                    );
                    held.extend(fits.then_some((place, path)));
                }
            }
            assert_eq!(member.shared.watches.lock().count_of_account("/app"), held.len(), "seed {seed}");
        }
    }
}

#[test]
fn a_client_that_reconnects_keeps_watches_beyond_the_limit_and_gets_no_more() {
    let member = Rig::member(AccountLimits { watches: Some(2), ..AccountLimits::default() });
    let mut rig = member.client(0, "app");
    assert_eq!(rig.watch("/a"), NO_NODE);
    let exist = vec!["/b".into(), "/c".into()];
    rig.send(-8, &Request::SetWatches { relative_zxid: 0, data: Vec::new(), exist, child: Vec::new() });
    assert_eq!((rig.only_reply().2, member.shared.watches.lock().count_of_account("/app")), (0, 3));
    for request in [get("/n", true), Request::AddWatch { path: "/n".into(), mode: 1 }] {
        rig.send(1, &request);
        assert_eq!(rig.only_reply().2, REFUSED);
    }
    member.limit(Some(AccountLimits { watches: Some(4), ..AccountLimits::default() }));
    assert_eq!([rig.watch("/d"), rig.watch("/e")], [NO_NODE, REFUSED]);
}

#[test]
fn only_a_new_session_beyond_the_limit_is_closed() {
    let sessions = |most| AccountLimits { sessions: Some(most), ..AccountLimits::default() };
    let member = Rig::member(sessions(2));
    let (mut first, mut second) = (member.client(0, "app"), member.client(1, "app"));
    assert!(member.client(2, "app").is_refused());
    assert_eq!(member.client(3, "other").conn.closing(), None);
    member.limit(Some(sessions(1)));
    for rig in [&mut first, &mut second] {
        rig.log_in("app");
        rig.log_in("other");
        assert_eq!(rig.conn.closing(), None);
    }
    first.conn.close(CloseReason::ByServer);
    assert!(member.client(4, "app").is_refused());
    drop(second);
    let mut fifth = member.client(5, "app");
    assert!(!fifth.is_refused());
    assert_eq!(fifth.conn.closing(), None);
}

/// Fault: it was closed at each login, renewed its session with each attempt, and so kept its locks without service.
#[test]
fn a_session_that_moves_here_keeps_its_place() {
    let member = Rig::member(AccountLimits { sessions: Some(1), ..AccountLimits::default() });
    let password = Bytes::copy_from_slice(&member.conn.config.passwords.give(SESSION));
    let resumption = ConnectRequest { session_id: SESSION.0, password, ..connect_request() };
    let mut moved: Vec<_> = (0..10).map(|number| member.client_with(number, "app", &resumption)).collect();
    assert_eq!(moved.iter_mut().position(Rig::is_refused), Some(9));
}

#[test]
fn a_ping_passes_waiting_requests_and_a_client_without_pings_loses_its_connection() {
    let member = Rig::member(AccountLimits { requests_per_second: Some(10), ..AccountLimits::default() });
    let mut rig = member.client(0, "app");
    (1..=3000).for_each(|xid| rig.send(xid, &get("/missing", false)));
    let (mut answered, mut pinged) = (rig.xids(), rig.now.mono);
    for time_slice in 0..3000 {
        let Some(due) = rig.conn.next_deadline() else { break };
        rig.now.mono = due;
        rig.conn.on_tick(rig.now);
        rig.drive();
        answered.extend(rig.xids());
        if time_slice % 30 == 0 && time_slice < 300 {
            assert!(rig.conn.looks_ahead() && !rig.conn.wants_input());
            rig.conn.on_progress(rig.now);
            rig.send(-2, &Request::Ping);
            assert_eq!(rig.xids(), [-2]);
            pinged = due;
        }
    }
    assert_eq!(rig.conn.closing(), Some(&CloseReason::Idle(TIMEOUT_MS)));
    assert_eq!(rig.now.mono.ms_since(pinged), TIMEOUT_MS);
    assert!(answered.len() > 300 && answered.iter().copied().eq(1..=answered.len() as i32), "{answered:?}");
}

/// Fault: a login of `spec.acl` had no limits. A limit for it everywhere would let one application slow another.
#[test]
fn a_guest_counts_from_its_first_request_in_the_chroot_on() {
    let member =
        Rig::member(AccountLimits { watches: Some(1), sessions: Some(1), ..AccountLimits::default() });
    let (mut guest, mut second, mut stranger) =
        (member.client(1, "guest"), member.client(2, "guest"), member.client(3, "other"));
    assert_eq!(["/application", "/elsewhere"].map(|path| second.watch(path)), [NO_NODE; 2]);
    assert_eq!(["/app/a", "/app/b", "/elsewhere"].map(|path| guest.watch(path)), [NO_NODE, REFUSED, REFUSED]);
    assert_eq!(["/app/a", "/app/b"].map(|path| stranger.watch(path)), [NO_NODE; 2]);
    second.send(1, &Request::Exists { path: "/app".into(), watch: false });
    assert!(second.is_refused());
}

#[test]
fn the_applications_of_a_tenant_share_its_sessions_and_watches() {
    let member =
        Rig::with_tenant(AccountLimits { sessions: Some(2), watches: Some(3), ..AccountLimits::default() });
    let (mut app, mut twin) = (member.client(1, "app"), member.client(2, "twin"));

    assert!(member.client(3, "app").is_refused());
    assert_eq!(member.conn.config.limits.applications.accounts()["/app"].counts().sessions, 1);

    let watches = [app.watch("/a"), twin.watch("/b"), twin.watch("/c"), app.watch("/d"), twin.watch("/e")];
    assert_eq!(watches, [NO_NODE, NO_NODE, NO_NODE, REFUSED, REFUSED]);
    assert_eq!(member.client(4, "stranger").watch("/f"), NO_NODE);
}
