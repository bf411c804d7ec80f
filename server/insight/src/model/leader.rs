//! The real pipeline and tree of a leader that commits each request at once.

use zk_core::config::Rules;
use zk_core::pipeline::{Prep, ProposedRequest, counter};
use zk_core::session::SessionTracker;
use zk_core::time::{Instant, Now};
use zk_core::tree::{DataTree, EphemeralType};
use zk_core::watch::WatchManager;
use zk_jute::records::Acl;
use zk_jute::request::{CreateRequest, Request};
use zk_jute::txn::{LoggedTxn, Txn};
use zk_jute::{OpCode, ServerId, SessionId, Writer};
use zk_member_api::insight::Lifetime;

use super::oracle::{State, Znode, items, within};

const ME: ServerId = ServerId(1);

pub(super) struct Leader {
    pub tree: DataTree,
    pub now: Now,
    sessions: SessionTracker,
    prep: Prep,
}

impl Leader {
    pub(super) fn of(tree: DataTree) -> Self {
        let now = Now { mono: Instant(0), wall_ms: 1_700_000_000_000 };
        let mut prep = Prep::new(Rules { extended_types: true, ..Rules::default() });
        prep.reset(&tree);
        Self { tree, now, sessions: SessionTracker::new(ME, 2000, now), prep }
    }

    /// No ACL stops the request.
    pub(super) fn ask(&mut self, session: i64, request: &Request) -> LoggedTxn {
        let (session, body) = (SessionId(session), Writer::build(|w| request.encode(w)));
        let auth = [counter::own_id()].into();
        let request = ProposedRequest { session, cxid: 1, op: request.op() as i32, body, auth, owner: ME };
        let next = self.tree.last_processed().next_in_epoch().unwrap();
        let txn = self.prep.prepare(&self.tree, &mut self.sessions, self.now, next, &request);
        assert_eq!(self.tree.apply(&txn, &mut WatchManager::default()).digest_mismatch, None);
        self.prep.committed(next);
        txn
    }

    /// In a multi that has just failed, a Java leader logs the operations before the failure as if they had worked.
    pub(super) fn as_java_logs(&self, logged: LoggedTxn, request: &Request) -> LoggedTxn {
        let (Request::Multi(parts), Txn::Multi(errors)) = (request, &logged.txn) else { return logged };
        let Some(failure) =
            errors.iter().position(|(_, part)| matches!(part, Txn::Error { err } if *err != 0))
        else {
            return logged;
        };
        let mut trial = Self::of(self.tree.clone());
        trial.ask(logged.header.client_id, &OPEN);
        let Txn::Multi(worked) =
            trial.ask(logged.header.client_id, &Request::Multi(parts[..failure].to_vec())).txn
        else {
            panic!("a multi for {request:?}");
        };
        LoggedTxn::new(logged.header, Txn::Multi([&worked[..], &errors[failure..]].concat()), logged.digest)
    }

    pub(super) fn state(&self) -> State {
        let mut state = State::new();
        self.tree.walk("/", |path, node| {
            let stat = node.stat();
            let znode = Znode {
                data: node.data().map(Vec::from),
                acl: items(self.tree.acl(node)),
                lifetime: match node.ephemeral_type() {
                    EphemeralType::Void => Ok(Lifetime::Persistent),
                    EphemeralType::Container => Ok(Lifetime::Container),
                    EphemeralType::Ttl(ms) => Ok(Lifetime::Ttl(ms)),
                    EphemeralType::Session(session) => Err(session.0),
                },
                version: stat.version,
                acl_version: stat.aversion,
                created: stat.czxid,
                modified: stat.mzxid,
                counter: stat.cversion,
            };
            state.extend((!within(path, "/zookeeper")).then(|| (path.to_owned(), znode)));
            true
        });
        state
    }
}

pub(super) const OPEN: Request = Request::CreateSession { timeout_ms: 10_000 };

/// `flags` is the number of a `CreateMode`.
pub(super) fn create_request(path: &str, flags: i32) -> CreateRequest {
    let (op, ttl) = match flags {
        4 => (OpCode::CreateContainer, 0),
        5 => (OpCode::CreateTtl, 60_000),
        _ => (OpCode::Create, 0),
    };
    CreateRequest { op, path: path.into(), data: None, acl: Some(vec![Acl::open()]), flags, ttl }
}

pub(super) fn create(path: &str, flags: i32) -> Request {
    Request::Create(create_request(path, flags))
}

pub(super) fn delete(path: &str) -> Request {
    Request::Delete { path: path.into(), version: -1 }
}
