//! The verbs of a script, one a line; `#` begins a comment, a final `&` does not wait for the outcome.
//!
//! - members: `start ...` (first line, see `start.rs`), `elect N`, `drain N`, `stop N..`, `crash N.. [torn]`,
//!   `restart N..`, `pause N.. for MS`, `wipe N [autocreate]`, `shed N` (it sends its clients away), `lose N PATH` (its tree lacks a write), `change-acl N PATH`,
//!   `forget-lineage N` (as if another server had written its files), `forget-checksums N`
//!   (as if another server had written its snapshots), `accept-loss` (from now on, trees may differ from the history),
//!   `accept-second-history` (a person gives up writes, so the oracles that know one history stop),
//!   `plain N` (its next start lacks the extensions of ClickHouse Keeper), `ask N ACTION` (an admin action; see `admin_actions.rs`)
//! - clients: `session S at N [timeout MS | proxy]`, `watch S PATH [persistent]`,
//!   `move S to N`, `stall S`, `hang-up S`, `create S PATH [ephemeral]`,
//!   `set S PATH [BYTES]`, `delete S PATH [all]`, `read S PATH`, `sync S`, `close S`, `reconfig S add|remove|members ID..` (an ID as `4:observer`
//!   if it does not vote)
//! - network: `hold A->B`, `release A->B`, `deliver A->B KIND`, `break A B`, `partition A.. | B..`, `heal`
//! - disks: `hold-disk N`, `release-disk N`, `fill-disk N [at PATH]`, `free-disk N`, `fail-disk N OP PATH`, `fail-fsync N`,
//!   `cut-power N OP PATH [after COUNT]`, `damage N PATH AT` (one bit of a byte), `shorten N PATH AT`, `unreadable N PATH AT`,
//!   `damage-txn N E/C..` (one bit of each of these records),
//!   `remember N PATH` and `stale N PATH` (that file is restored to what was remembered),
//!   `copy-files N`, `write-back N` (all that it wrote is durable);
//!   an OP is the beginning of create, write, sync, rename, syncdir,
//!   remove, resize or allocate
//! - time: `run MS`, `settle`, `await LINE` (a line that begins so, packets as `3->1 NewLeader`)
//! - assertions: `expect-leader N`, `expect-no-leader`, `expect-role N ROLE [serving]`, `expect-halt N REASON`,
//!   `expect-tree N has|lacks PATH`, `expect-equal N..`, `expect-epochs N accepted=A current=C`, `expect-logged N E/C`,
//!   `expect-sync N DIFF|TRUNC|SNAP`, `expect-outcome S ok|open|lost|failed`, `expect-members N ID..`,
//!   `expect-connections N COUNT`, `expect-epoch-end N E/C`, `expect-kept N TEXT`, `expect-never LINE` (nothing that begins so was said)
//! - transcript: `state`, `trace on|off` (packets and commits too)

use std::sync::Arc;

use zk_jute::keeper::KeeperRequest;
use zk_jute::request::Request;

use super::player::{Player, Step};
use super::sessions::create;
use super::start::number;
use crate::clock::MS;
use crate::node::server_line;
use crate::storage::{DATA_DIR, INITIALIZE};
use crate::world::reconfig;
use crate::wrong_tree::{with_other_acl, without_node};

const EPHEMERAL: i32 = 1;

impl Player {
    /// Carries one line out.
    pub(super) fn verb(&mut self, line: &str) -> Step {
        let (line, later) = line.strip_suffix('&').map_or((line, false), |line| (line.trim_end(), true));
        let words: Vec<&str> = line.split_whitespace().collect();
        let Some((verb, rest)) = words.split_first() else { return Ok(()) };
        if let Some(what) = verb.strip_prefix("expect-") {
            return self.expectation(what, rest);
        }
        match *verb {
            "elect"
            | "drain"
            | "stop"
            | "crash"
            | "restart"
            | "pause"
            | "wipe"
            | "shed"
            | "plain"
            | "lose"
            | "change-acl"
            | "forget-lineage"
            | "forget-checksums"
            | "accept-loss"
            | "accept-second-history"
            | "ask" => self.member_verb(verb, rest, later),
            "hold" | "release" | "deliver" | "break" | "partition" | "heal" => self.network_verb(verb, rest),
            "hold-disk" | "release-disk" | "fill-disk" | "free-disk" | "fail-disk" | "fail-fsync"
            | "cut-power" | "damage" | "damage-txn" | "copy-files" | "write-back" | "shorten"
            | "unreadable" | "remember" | "stale" => self.disk_verb(verb, rest),
            "run" => {
                self.pass(number(rest.first().copied())? * MS, |_| false);
                Ok(())
            }
            "settle" => self.settle(),
            "await" => self.wait_for_line(&rest.join(" ")),
            "state" => self.state(),
            "trace" => {
                self.wording.trace = rest == ["on"];
                Ok(())
            }
            _ => self.client_verb(verb, rest, later),
        }
    }

    fn member_verb(&mut self, verb: &str, rest: &[&str], later: bool) -> Step {
        match (verb, rest) {
            ("elect", [member]) => self.elect(id(member)?),
            ("drain", [member]) => self.drain(id(member)?, later),
            ("stop", members) => self.stop(&ids(members)?),
            ("crash", [members @ .., "torn"]) => self.crash(&ids(members)?, true),
            ("crash", members) => self.crash(&ids(members)?, false),
            ("restart", members) => self.restart(&ids(members)?),
            ("pause", [members @ .., "for", ms]) => {
                let until = self.world.now() + number(Some(ms))? * MS;
                ids(members)?.into_iter().for_each(|id| self.world.pause_until(id, until));
                Ok(())
            }
            ("wipe", [member]) => {
                self.world.wipe(id(member)?);
                Ok(())
            }
            ("wipe", [member, "autocreate"]) => id(member).map(|id| {
                self.world.wipe(id);
                // Without `db.autocreate`, only a person's file gives the member an empty history.
                if !self.world.options.autocreate {
                    self.world.node(id).disk.place(INITIALIZE, b"");
                }
                self.world.node_mut(id).vouched_for = true;
            }),
            ("shed", [member]) => id(member).map(|id| self.world.shed(id)),
            ("plain", [member]) => id(member).map(|id| self.world.options.plain_member = Some(id)),
            ("lose", [member, path]) => self.falsify(id(member)?, |tree| without_node(tree, path)),
            ("change-acl", [member, path]) => self.falsify(id(member)?, |tree| with_other_acl(tree, path)),
            ("forget-lineage", [member]) => {
                id(member).map(|id| self.world.node(id).disk.delete(&format!("{DATA_DIR}/version-2/lineage")))
            }
            ("forget-checksums", [member]) => id(member).map(|id| self.world.forget_checksums(id)),
            ("accept-loss", []) => {
                self.world.oracles.damaged.extend(self.world.options.machines());
                Ok(())
            }
            ("accept-second-history", []) => {
                self.world.oracles.are_off = true;
                Ok(())
            }
            ("ask", [member, action @ ..]) => self.ask(id(member)?, action, later),
            _ => Err("one member is expected".to_owned()),
        }
    }

    fn network_verb(&mut self, verb: &str, rest: &[&str]) -> Step {
        match (verb, rest) {
            ("hold", [way]) => way_of(way).map(|(from, to)| self.hold(from, to, true)),
            ("release", [way]) => way_of(way).map(|(from, to)| self.hold(from, to, false)),
            ("deliver", [way, kind]) => way_of(way).and_then(|(from, to)| self.deliver(from, to, kind)),
            ("break", [one, other]) => self.break_links(id(one)?, id(other)?),
            ("partition", sides) => {
                let bar = sides.iter().position(|word| *word == "|").ok_or("a partition has two sides")?;
                self.partition(&ids(&sides[..bar])?, &ids(&sides[bar + 1..])?);
                Ok(())
            }
            ("heal", []) => {
                let now = self.world.now();
                self.world.net.heal(now);
                Ok(())
            }
            _ => Err("who, and whom?".to_owned()),
        }
    }

    fn disk_verb(&mut self, verb: &str, rest: &[&str]) -> Step {
        let (member, rest) = rest.split_first().ok_or("whose?")?;
        let id = id(member)?;
        match (verb, rest) {
            ("hold-disk", []) => self.world.hold_disk(id, true),
            ("release-disk", []) => self.world.hold_disk(id, false),
            ("fill-disk", []) => self.fill_disk(id, None),
            ("fill-disk", ["at", path]) => self.fill_disk(id, Some(path)),
            ("free-disk", []) => self.free_disk(id),
            ("fail-disk", [what, path]) => self.fail_disk(id, what, path),
            ("fail-fsync", []) => self.fail_disk(id, "sync", "log."),
            ("cut-power", [what, path]) => self.cut_power(id, what, path, 0),
            ("cut-power", [what, path, "after", count]) => {
                self.cut_power(id, what, path, number(Some(count))?)
            }
            ("damage", [path, at]) => self.damage(id, path, number(Some(at))? as usize),
            ("damage-txn", zxids) => zxids.iter().try_for_each(|zxid| self.damage_txn(id, zxid)),
            ("copy-files", []) => {
                self.world.node(id).disk.copy_files();
                Ok(())
            }
            ("write-back", []) => {
                let disk = &self.world.node(id).disk;
                let synced = zk_store::sync_hard_state(disk, &zk_store::StoreConfig::new(DATA_DIR));
                synced.map(|()| disk.write_back()).map_err(|error| error.to_string())
            }
            ("remember", [path]) => self.remember_file(id, path),
            ("stale", [path]) => self.make_stale(id, path),
            ("unreadable", [path, at]) => self.make_unreadable(id, path, number(Some(at))? as usize),
            ("shorten", [path, at]) => self.shorten(id, path, number(Some(at))? as usize),
            _ => Err("not what this verb takes".to_owned()),
        }
    }

    fn client_verb(&mut self, verb: &str, rest: &[&str], later: bool) -> Step {
        let version = -1;
        let path = |path: &&str| Arc::from(*path);
        let (name, request) = match (verb, rest) {
            ("session", [name, "at", home]) => return self.open_session(name, id(home)?, None, false),
            ("session", [name, "at", home, "proxy"]) => {
                return self.open_session(name, id(home)?, None, true);
            }
            ("session", [name, "at", home, "timeout", ms]) => {
                return self.open_session(name, id(home)?, Some(number(Some(ms))? as i32), false);
            }
            ("move", [name, "to", home]) => return self.move_session(name, id(home)?, later),
            ("stall", [name]) => return self.abandon_session(name, false),
            ("hang-up", [name]) => return self.abandon_session(name, true),
            ("create", [name, path]) => (name, create(path, 0)),
            ("create", [name, path, "ephemeral"]) => (name, create(path, EPHEMERAL)),
            ("set", [name, at]) => (name, Request::SetData { path: path(at), data: None, version }),
            ("set", [name, at, bytes]) => {
                let data = Some(vec![b'x'; number(Some(bytes))? as usize].into());
                (name, Request::SetData { path: path(at), data, version })
            }
            ("delete", [name, at]) => (name, Request::Delete { path: path(at), version }),
            ("delete", [name, at, "all"]) => {
                (name, Request::Keeper(KeeperRequest::RemoveRecursive { path: path(at), limit: 100 }))
            }
            ("read", [name, at]) => (name, Request::GetData { path: path(at), watch: false }),
            ("watch", [name, at]) => (name, Request::GetData { path: path(at), watch: true }),
            ("watch", [name, at, "persistent"]) => (name, Request::AddWatch { path: path(at), mode: 0 }),
            ("sync", [name]) => (name, Request::Sync { path: "/".into() }),
            ("close", [name]) => (name, Request::CloseSession),
            ("reconfig", [name, how, members @ ..]) => (name, change_members(how, members)?),
            _ => return Err("no such verb".to_owned()),
        };
        self.request(name, request, later)
    }

    fn expectation(&self, what: &str, rest: &[&str]) -> Step {
        match (what, rest) {
            ("leader", [leader]) => self.expect_leader(id(leader)?),
            ("connections", [member, count]) => self.expect_connections(id(member)?, number(Some(count))?),
            ("no-leader", []) => self.expect_no_leader(),
            ("role", [member, role @ ..]) => self.expect_role(id(member)?, &role.join(" ")),
            ("halt", [member, reason]) => self.expect_halt(id(member)?, reason),
            ("tree", [member, "has", path]) => self.expect_tree(id(member)?, true, path),
            ("tree", [member, "lacks", path]) => self.expect_tree(id(member)?, false, path),
            ("equal", members) => self.expect_equal(&ids(members)?),
            ("epochs", [member, accepted, current]) => {
                let accepted = number(accepted.strip_prefix("accepted="))?;
                self.expect_epochs(id(member)?, accepted, number(current.strip_prefix("current="))?)
            }
            ("logged", [member, zxid]) => self.expect_logged(id(member)?, zxid),
            ("epoch-end", [member, zxid]) => self.expect_epoch_end(id(member)?, zxid),
            ("sync", [member, mode]) => self.expect_sync(id(member)?, mode),
            ("kept", [member, text]) => self.expect_kept(id(member)?, text),
            ("never", text) => self.expect_never(&text.join(" ")),
            ("outcome", [name, outcome]) => self.expect_outcome(name, outcome),
            ("members", [member, expected @ ..]) => self.expect_members(id(member)?, expected),
            _ => Err("no such expectation".to_owned()),
        }
    }
}

/// `add 4 5:observer`, `remove 1 2`, `members 1 2 4:observer`
fn change_members(how: &str, members: &[&str]) -> Result<Request, String> {
    let line = |word: &&str| {
        let bare = word.strip_suffix(":observer");
        id(bare.unwrap_or(word)).map(|id| server_line(id, bare.is_none()))
    };
    let lines =
        || members.iter().map(line).collect::<Result<Vec<String>, String>>().map(|lines| lines.join(","));
    Ok(match how {
        "add" => reconfig(Some(lines()?), None, None),
        "remove" => reconfig(None, Some(members.join(",")), None),
        "members" => reconfig(None, None, Some(lines()?)),
        _ => return Err("add, remove or members?".to_owned()),
    })
}

/// A member's id.
fn id(word: &str) -> Result<i64, String> {
    word.parse().map_err(|_| format!("a member's id is expected, not {word:?}"))
}

fn ids(words: &[&str]) -> Result<Vec<i64>, String> {
    let ids: Result<Vec<i64>, String> = words.iter().map(|word| id(word)).collect();
    ids.and_then(|ids| if ids.is_empty() { Err("of whom?".to_owned()) } else { Ok(ids) })
}

/// `A->B`
fn way_of(word: &str) -> Result<(i64, i64), String> {
    let (from, to) = word.split_once("->").ok_or_else(|| format!("{word:?} is no way from A to B"))?;
    Ok((id(from)?, id(to)?))
}
