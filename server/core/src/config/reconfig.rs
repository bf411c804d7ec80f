//! What a `reconfig` request would make of the present configuration (upstream `PrepRequestProcessor`, case `reconfig`):
//! upstream's checks in upstream's order, because the first that fails decides the error code.

use std::fmt;

use zk_jute::{ErrorCode, ServerId};

use super::membership::{Member, Membership, parse_id};
use super::server_line::{HostPort, ServerLine};
use super::{Configurations, QuorumVerifier, Rules};

/// The request: changes to the present members, or a whole new list of them.
#[derive(Clone, Copy, Debug)]
pub struct ReconfigRequest<'a> {
    /// `server.N=...` texts, joined by commas; `N=...` is understood too.
    pub joining: Option<&'a str>,
    /// Ids, joined by commas.
    pub leaving: Option<&'a str>,
    /// A dynamic configuration, its lines joined by commas or line breaks; the other two are not looked at then.
    pub new_members: Option<&'a str>,
    /// The version that the change is meant for; -1 for any.
    pub version: i64,
}

/// Why there is no such change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReconfigRefusal {
    pub code: ErrorCode,
    pub why: String,
}

impl fmt::Display for ReconfigRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

fn refused<T>(code: ErrorCode, why: impl Into<String>) -> Result<T, ReconfigRefusal> {
    Err(ReconfigRefusal { code, why: why.into() })
}

/// The configuration after `change`; its version is its transaction's zxid, which the caller knows. `synced` are the
/// leader and the followers that are connected and up to date.
///
/// # Errors
/// As upstream: `ReconfigInProgress`, `BadVersion`, `BadArguments`, `NewConfigNoQuorum`. What upstream answers by accident
/// with `MarshallingError` (an id that is no number, observers without voters) is `BadArguments`.
pub fn next(
    present: &Configurations,
    change: &ReconfigRequest<'_>,
    rules: &Rules,
    synced: &[ServerId],
) -> Result<Membership, ReconfigRefusal> {
    if present.seen.is_some() {
        return refused(ErrorCode::ReconfigInProgress, "another reconfiguration is in progress");
    }
    let version = present.committed.version;
    if change.version != -1 && change.version != version {
        let why = format!("it is meant for version {:x}, the present one is {version:x}", change.version);
        return refused(ErrorCode::BadVersion, why);
    }
    let next = changed(&present.committed, change, rules)
        .and_then(|next| check(next, &present.committed, rules))
        .or_else(|why| refused(ErrorCode::BadArguments, why))?;
    if !QuorumVerifier::new(&next).is_quorum(synced.iter().copied()) {
        return refused(
            ErrorCode::NewConfigNoQuorum,
            "no quorum of the new voters is connected and up to date as followers",
        );
    }
    Ok(next)
}

fn changed(present: &Membership, change: &ReconfigRequest<'_>, rules: &Rules) -> Result<Membership, String> {
    if let Some(text) = change.new_members {
        return Membership::parse(&text.replace(',', "\n"));
    }
    if present.is_hierarchical() {
        return Err("with groups and weights only a whole new list of members is possible".to_owned());
    }
    let mut next = present.clone();
    for id in parts(change.leaving) {
        next.members.remove(&parse_id(id)?);
    }
    for text in parts(change.joining) {
        let (key, line) = text.split_once('=').ok_or_else(|| format!("{text:?} is not server.N=..."))?;
        let id = parse_id(key.trim().rsplit('.').next().unwrap_or_default())?;
        let line = ServerLine::parse(line.trim(), rules.multi_address)
            .map_err(|why| format!("server.{id}: {why}"))?;
        if !line.has_client_port()
            && let Some(why) = need_for_client_port(present, id)
        {
            return Err(format!("server.{id}: a client port must follow, behind a semicolon, because {why}"));
        }
        next.members.insert(id, Member::new(id, line));
    }
    Ok(next)
}

/// Why a new line for the member `id` must have a client port, if it must. Upstream always demands one, although it overrides the
/// `clientPortAddress` of a member that takes its port from `zoo.cfg`.
fn need_for_client_port(present: &Membership, id: ServerId) -> Option<&'static str> {
    // Our server would write the key back, but a Java server does not, and `zoo.cfg` may be read-only.
    if present.line(id).is_some_and(ServerLine::has_client_port) {
        return Some("its present line has one, so its zoo.cfg may no longer have clientPort");
    }

    let all_have_one = present.members.values().all(|member| member.line.has_client_port());
    all_have_one.then_some("all other lines have one, and clients may read their servers from them")
}

fn parts(list: Option<&str>) -> impl Iterator<Item = &str> {
    list.unwrap_or_default().split(',').map(str::trim).filter(|part| !part.is_empty())
}

fn check(next: Membership, present: &Membership, rules: &Rules) -> Result<Membership, String> {
    if let Some((id, why)) = next.shared_address() {
        return Err(format!("server.{id}: {why}"));
    }
    let one_machine = next.members.values().all(|member| member.line.is_local());
    for member in next.members.values() {
        let (id, line) = (member.id, &member.line);
        if line.quorum.len() > 1 && !rules.multi_address {
            return Err(format!("server.{id}: several addresses need multiAddress.enabled=true"));
        }
        // The member would close its present client port, and could not open this one. A line that is in force has proved itself.
        if present.line(id) != Some(line)
            && let Some(HostPort { port, .. }) =
                line.client_addresses().find(|client| line.needs_for_members(client))
        {
            return Err(format!(
                "server.{id}: the client port {port} is its quorum port or its election port too"
            ));
        }
        // Upstream accepts such lines. No member has to reach an observer, and members on the same machine do reach a
        // voter.
        if line.voter && line.is_wildcard() && !one_machine {
            return Err(format!("server.{id}: members elsewhere cannot reach a voter at a wildcard address"));
        }
    }
    let least = if rules.standalone_enabled { 2 } else { 1 };
    if next.voters().count() < least {
        return Err(format!(
            "at least {least} participant(s) must remain (standaloneEnabled={})",
            rules.standalone_enabled
        ));
    }
    Ok(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn present() -> Configurations {
        let text =
            "server.1=a:1:2;9\nserver.2=b:1:2;9\nserver.3=c:1:2;9\nserver.4=d:1:2:observer;9\nversion=5";
        Configurations::only(Membership::parse(text).expect("valid"))
    }

    const ANY: ReconfigRequest<'static> =
        ReconfigRequest { joining: None, leaving: None, new_members: None, version: -1 };

    fn judge(change: ReconfigRequest<'_>, synced: &[i64]) -> Result<Vec<String>, ErrorCode> {
        judge_with(&present(), change, synced, &Rules::default())
    }

    fn judge_with(
        present: &Configurations,
        change: ReconfigRequest<'_>,
        synced: &[i64],
        rules: &Rules,
    ) -> Result<Vec<String>, ErrorCode> {
        let synced: Vec<ServerId> = synced.iter().map(|id| ServerId(*id)).collect();
        let next = next(present, &change, rules, &synced).map_err(|refusal| refusal.code)?;
        Ok(next.members.values().map(|member| format!("{}={}", member.id, member.line)).collect())
    }

    #[test]
    fn members_leave_join_and_change_their_line_in_one_request() {
        let change =
            ReconfigRequest { leaving: Some("1, 2"), joining: Some("server.5=e:1:2;9,4=d:1:2;9"), ..ANY };
        let lines = [
            "3=c:1:2:participant;0.0.0.0:9",
            "4=d:1:2:participant;0.0.0.0:9",
            "5=e:1:2:participant;0.0.0.0:9",
        ];
        assert_eq!(judge(change, &[3, 5]), Ok(lines.map(str::to_owned).to_vec()));
    }

    /// Fault: the line had to name a client port, which opened a member whose `zoo.cfg` kept that port on its loopback address.
    #[test]
    fn a_member_joins_without_a_client_port_if_another_line_has_none() {
        let present =
            Configurations::only(Membership::parse("server.1=a:1:2\nserver.2=b:1:2;9").expect("valid"));
        let change = ReconfigRequest { joining: Some("server.3=c:1:2"), ..ANY };
        let next = judge_with(&present, change, &[1, 2], &Rules::default()).expect("it joins");
        assert_eq!(next.last().map(String::as_str), Some("3=c:1:2:participant"));

        let without_its_port = ReconfigRequest { joining: Some("server.2=b:1:2"), ..ANY };
        let refused = judge_with(&present, without_its_port, &[1, 2], &Rules::default());
        assert_eq!(refused, Err(ErrorCode::BadArguments));
    }

    /// Fault: the member closed its client port, and could not open the new one.
    #[test]
    fn a_client_port_must_differ_from_the_ports_for_members_on_its_address() {
        let join = |line| judge(ReconfigRequest { joining: Some(line), ..ANY }, &[1, 2, 3]).map(drop);
        assert_eq!(join("4=d:1:2:observer;2"), Err(ErrorCode::BadArguments));
        assert_eq!(join("4=d:1:2:observer;9;1"), Err(ErrorCode::BadArguments));
        assert_eq!(join("4=127.0.0.1:1:2:observer;localhost:2"), Err(ErrorCode::BadArguments));
        assert_eq!(join("4=127.0.0.1:1:2:observer;[::ffff:127.0.0.1]:2"), Err(ErrorCode::BadArguments));
        assert_eq!(join("4=10.0.0.1:1:2:observer;10.0.0.2:2"), Ok(()));
    }

    #[test]
    fn an_observer_may_join_with_a_wildcard_address_and_any_id() {
        let change = ReconfigRequest { joining: Some("server.999=0.0.0.0:1:2:observer;0.0.0.0:3"), ..ANY };
        let next = judge(change, &[1, 2, 3]).expect("it joins");
        assert_eq!(next.last().map(String::as_str), Some("999=0.0.0.0:1:2:observer;0.0.0.0:3"));
    }

    /// Fault: Curator's tests add voters at 0.0.0.0 to ensembles of one machine, as the Java server lets them.
    #[test]
    fn a_voter_may_have_a_wildcard_address_where_all_are_on_one_machine() {
        let change = |list| {
            judge(ReconfigRequest { new_members: Some(list), ..ANY }, &[1, 6]).map(|lines| lines.len())
        };
        assert_eq!(change("server.1=127.0.0.1:1:2,server.6=0.0.0.0:3:4,server.7=localhost:5:6"), Ok(3));
        assert_eq!(change("server.1=10.0.0.1:1:2,server.6=0.0.0.0:3:4"), Err(ErrorCode::BadArguments));
    }

    #[test]
    fn a_whole_list_replaces_the_members_and_may_bring_groups() {
        let list = "server.1=a:1:2,server.6=f:1:2,group.1=1:6,weight.1=1,weight.6=0";
        let next = judge(ReconfigRequest { new_members: Some(list), ..ANY }, &[1]);
        assert_eq!(next.map(|lines| lines.len()), Ok(2));
    }

    #[test]
    fn each_refusal_has_upstreams_code() {
        let all = [1, 2, 3];
        let code = |change| judge(change, &all).expect_err("refused");
        assert_eq!(code(ReconfigRequest { version: 4, leaving: Some("3"), ..ANY }), ErrorCode::BadVersion);
        assert_eq!(
            judge(ReconfigRequest { version: 5, leaving: Some("3"), ..ANY }, &all).map(|l| l.len()),
            Ok(3)
        );
        for bad in ["5=e:1:2", "5", "server.5=e:1;9", "-5=e:1:2;9", "server.5=a:1:2;9", "5=0.0.0.0:1:2;9"] {
            assert_eq!(code(ReconfigRequest { joining: Some(bad), ..ANY }), ErrorCode::BadArguments, "{bad}");
        }
        assert_eq!(code(ReconfigRequest { leaving: Some("x"), ..ANY }), ErrorCode::BadArguments);
        assert_eq!(
            code(ReconfigRequest { leaving: Some("2,3"), ..ANY }),
            ErrorCode::BadArguments,
            "one would remain"
        );
        assert_eq!(code(ReconfigRequest { new_members: Some(""), ..ANY }), ErrorCode::BadArguments);
        let two = ReconfigRequest { joining: Some("5=e:1:2;9,6=f:1:2;9,7=g:1:2;9"), ..ANY };
        assert_eq!(code(two), ErrorCode::NewConfigNoQuorum);
        assert_eq!(
            judge(ReconfigRequest { joining: Some("4=d:1:2;9"), ..ANY }, &[1, 2]),
            Err(ErrorCode::NewConfigNoQuorum)
        );
    }

    #[test]
    fn one_change_at_a_time_and_one_member_alone_only_without_standalone_mode() {
        let mut changing = present();
        changing.seen = Some(changing.committed.clone());
        let leaving = ReconfigRequest { leaving: Some("2,3"), ..ANY };
        let rules = Rules { standalone_enabled: false, ..Rules::default() };
        assert_eq!(judge_with(&changing, leaving, &[1], &rules), Err(ErrorCode::ReconfigInProgress));
        assert_eq!(judge_with(&present(), leaving, &[1], &rules).map(|lines| lines.len()), Ok(2));
    }

    #[test]
    fn with_groups_nothing_but_a_whole_list_will_do() {
        let text = "server.1=a:1:2\nserver.2=b:1:2\ngroup.1=1:2";
        let present = Configurations::only(Membership::parse(text).expect("valid"));
        let change = ReconfigRequest { leaving: Some("2"), ..ANY };
        assert_eq!(judge_with(&present, change, &[1, 2], &Rules::default()), Err(ErrorCode::BadArguments));
    }
}
