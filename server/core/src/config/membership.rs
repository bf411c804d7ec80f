//! A configuration of the ensemble and its text (upstream `QuorumMaj`, `QuorumHierarchical`, `QuorumPeerConfig`).
//!
//! The text is what notifications, NEWLEADER, the `reconfig` transaction and `/zookeeper/config` carry, byte for byte
//! upstream's, and what the dynamic configuration files hold.

use std::collections::BTreeMap;

use zk_jute::history::VoterSet;
use zk_jute::txn::{LoggedTxn, Txn};
use zk_jute::{OpCode, ServerId, Zxid};

use super::properties;
use super::server_line::{HostPort, ServerLine};

/// One member of a configuration. Identity is the id and the strings of its line, never a resolved address
/// (ZOOKEEPER-4708).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    pub id: ServerId,
    pub line: ServerLine,
    /// Weight in a hierarchical quorum; 1 by default, 0 never leads.
    pub weight: u32,
    /// Group of a hierarchical quorum, if groups are used.
    pub group: Option<u32>,
}

impl Member {
    /// A member of a majority quorum.
    pub const fn new(id: ServerId, line: ServerLine) -> Self {
        Self { id, line, weight: 1, group: None }
    }
}

/// A whole configuration with its version: the zxid of the reconfiguration that made it, that of the first NEWLEADER
/// after it was begun with, or 0 for a static one that no leader has been established with.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Membership {
    pub version: i64,
    pub members: BTreeMap<ServerId, Member>,
}

impl Membership {
    /// The same members in another version.
    #[must_use]
    pub fn with_version(&self, version: i64) -> Self {
        Self { version, members: self.members.clone() }
    }

    /// The member's line, if it is one.
    pub fn line(&self, id: ServerId) -> Option<&ServerLine> {
        self.members.get(&id).map(|member| &member.line)
    }

    /// True if the member votes.
    pub fn is_voter(&self, id: ServerId) -> bool {
        self.line(id).is_some_and(|line| line.voter)
    }

    /// Members that vote, by id.
    pub fn voters(&self) -> impl Iterator<Item = ServerId> + '_ {
        self.members.values().filter(|member| member.line.voter).map(|member| member.id)
    }

    /// Weights count only in a list with groups.
    pub(crate) fn voter_set(&self) -> VoterSet {
        if !self.is_hierarchical() {
            return VoterSet::majority_of(self.voters());
        }
        let voters = self.members.values().filter(|member| member.line.voter);
        VoterSet {
            voters: voters.map(|member| (member.id, (member.weight, member.group.unwrap_or(0)))).collect(),
        }
    }

    /// Members that do not vote, by id.
    pub fn observers(&self) -> impl Iterator<Item = ServerId> + '_ {
        self.members.values().filter(|member| !member.line.voter).map(|member| member.id)
    }

    /// True if a member of each has the same address for learners. A copy of an ensemble on other hosts or ports has none of the
    /// original's.
    pub fn shares_an_address_with(&self, other: &Self) -> bool {
        self.quorum_addresses().any(|own| other.quorum_addresses().any(|address| address == own))
    }

    /// As [`Self::shares_an_address_with`], whatever the ports.
    pub fn shares_a_host_with(&self, other: &Self) -> bool {
        self.quorum_addresses().any(|own| other.quorum_addresses().any(|address| address.host == own.host))
    }

    /// True if `other` has servers with the same ids, and no address of these. A `reconfig` hardly does that in one step, but a
    /// copy of an ensemble looks so.
    pub(crate) fn is_elsewhere_than(&self, other: &Self) -> bool {
        self.members.keys().any(|id| other.members.contains_key(id)) && !self.shares_an_address_with(other)
    }

    pub(crate) fn quorum_addresses(&self) -> impl Iterator<Item = &HostPort> {
        self.members.values().flat_map(|member| &member.line.quorum)
    }

    /// True if no leader has given these members a version, so they are as a person has written them.
    pub const fn is_written(&self) -> bool {
        self.version == 0
    }

    /// True if a `reconfig` has made this configuration. The version that a leader gives to a written list has the counter 0,
    /// which no transaction has.
    pub const fn is_from_reconfig(&self) -> bool {
        Zxid(self.version).counter() != 0
    }

    /// True if quorums are by groups and weights.
    pub fn is_hierarchical(&self) -> bool {
        self.members.values().any(|member| member.group.is_some())
    }

    /// The text that goes over the wire and into `/zookeeper/config` (upstream `QuorumVerifier.toString`).
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for line in self.lines() {
            text.push_str(&line);
            text.push('\n');
        }
        text.push_str(&format!("version={:x}", self.version));
        text
    }

    /// The text of a dynamic configuration file (upstream `writeDynamicConfig`): sorted lines without a last line break;
    /// the version only in the file of what is not committed yet, for otherwise the file's name has it.
    pub fn to_file(&self, with_version: bool) -> String {
        let mut lines = self.lines();
        if with_version {
            lines.push(format!("version={:x}", self.version));
        }
        lines.sort_unstable();
        lines.join("\n")
    }

    fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> =
            self.members.values().map(|member| format!("server.{}={}", member.id, member.line)).collect();
        let mut groups: BTreeMap<u32, Vec<String>> = BTreeMap::new();
        for member in self.members.values() {
            if let Some(group) = member.group {
                groups.entry(group).or_default().push(member.id.to_string());
            }
        }
        lines.extend(groups.iter().map(|(group, ids)| format!("group.{group}={}", ids.join(":"))));
        let grouped = self.members.values().filter(|member| member.group.is_some());
        lines.extend(grouped.map(|member| format!("weight.{}={}", member.id, member.weight)));
        lines
    }

    /// Reads such a text.
    ///
    /// # Errors
    /// What is wrong, and with which key. A configuration without any member is one too.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut read = Self::default();
        let (mut groups, mut weights) = (BTreeMap::new(), BTreeMap::new());
        for property in properties::parse("configuration", text) {
            let (key, value) = (property.key.as_str(), property.value.as_str());
            let wrong = |why: String| format!("{key}: {why}");
            if let Some(id) = key.strip_prefix("server.") {
                let line = ServerLine::parse(value, true).map_err(wrong)?;
                read.insert(Member::new(parse_id(id).map_err(wrong)?, line)).map_err(wrong)?;
            } else if let Some(group) = key.strip_prefix("group.") {
                let group: u32 = group.parse().map_err(|_| wrong("a group is a whole number".to_owned()))?;
                for id in value.split(':') {
                    if groups.insert(parse_id(id.trim()).map_err(wrong)?, group).is_some() {
                        return Err(wrong(format!("server {id} is in two groups")));
                    }
                }
            } else if let Some(id) = key.strip_prefix("weight.") {
                let weight: u32 = value.parse().map_err(|_| wrong(format!("{value:?} is no weight")))?;
                weights.insert(parse_id(id).map_err(wrong)?, weight);
            } else if key == "version" {
                read.version =
                    i64::from_str_radix(value, 16).map_err(|_| wrong(format!("{value:?} is no version")))?;
            } else {
                return Err(wrong("only server.N, group.N, weight.N and version are allowed".to_owned()));
            }
        }
        read.divide(&groups, &weights)?;
        if read.members.is_empty() { Err("there is no server.N".to_owned()) } else { Ok(read) }
    }

    /// Reads the text of a configuration as another member sends it.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub(crate) fn from_bytes(text: &[u8]) -> Result<Self, String> {
        Self::parse(&String::from_utf8_lossy(text)).map_err(|why| format!("configuration: {why}"))
    }

    /// The configuration that a transaction proposes; `None` if it is no reconfiguration.
    ///
    /// # Errors
    /// It is one, and its text cannot be read.
    pub(crate) fn proposed_by(txn: &LoggedTxn) -> Result<Option<Self>, String> {
        match &txn.txn {
            Txn::SetData { data, .. } if txn.header.op == OpCode::Reconfig as i32 => {
                Self::from_bytes(data.as_deref().unwrap_or_default()).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// The version at the end of a text, 0 without one; the rest is not looked at.
    pub fn version_of(text: &[u8]) -> i64 {
        let line = text.rsplit(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(b"version="));
        let digits = line.and_then(|digits| std::str::from_utf8(digits).ok());
        digits.and_then(|digits| i64::from_str_radix(digits.trim(), 16).ok()).unwrap_or(0)
    }

    /// Adds a member.
    ///
    /// # Errors
    /// There is one of that id.
    pub fn insert(&mut self, member: Member) -> Result<(), String> {
        let id = member.id;
        match self.members.insert(id, member) {
            Some(_) => Err(format!("server {id} is there twice")),
            None => Ok(()),
        }
    }

    /// Puts members into groups with weights, as a hierarchical quorum wants it.
    ///
    /// # Errors
    /// A voter without a group, or a group with a server that is no member.
    pub fn divide(
        &mut self,
        groups: &BTreeMap<ServerId, u32>,
        weights: &BTreeMap<ServerId, u32>,
    ) -> Result<(), String> {
        if groups.is_empty() && weights.is_empty() {
            return Ok(());
        }
        if let Some(stranger) = groups.keys().find(|id| !self.members.contains_key(id)) {
            return Err(format!("a group names server {stranger}, and there is no server.{stranger}"));
        }
        for member in self.members.values_mut() {
            member.group = groups.get(&member.id).copied();
            member.weight = weights.get(&member.id).copied().unwrap_or(1);
            if member.line.voter && member.group.is_none() {
                let id = member.id;
                return Err(format!("server.{id} is in no group.N, and groups or weights are used"));
            }
        }
        Ok(())
    }

    /// Members that would listen at one address, which would be one process voting twice: the later of the two, and what
    /// is wrong.
    pub fn shared_address(&self) -> Option<(ServerId, String)> {
        let mut seen = BTreeMap::new();
        for member in self.members.values() {
            for address in member.line.own_addresses() {
                if let Some(other) = seen.insert(address, member.id) {
                    return Some((member.id, format!("{address} is already used by server.{other}")));
                }
            }
        }
        None
    }
}

/// Reads the id of a member. Upstream's may be any number.
///
/// # Errors
/// It is none, or negative.
pub fn parse_id(text: &str) -> Result<ServerId, String> {
    match text.parse::<i64>() {
        Ok(id) if id >= 0 => Ok(ServerId(id)),
        _ => Err(format!("{text:?} is no server id: a whole number")),
    }
}

/// Reads the id that a server of ours is to have: the sessions that it makes carry it in one byte.
///
/// # Errors
/// It is none: 0 to 255.
pub fn parse_own_id(text: &str) -> Result<ServerId, String> {
    parse_id(text)
        .ok()
        .filter(|id| id.0 <= 255)
        .ok_or_else(|| format!("{text:?} is no id for this server: 0 to 255"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "server.1=a:2888:3888:participant;0.0.0.0:2181\n\
                        server.2=b:2888:3888:participant\n\
                        server.10=c:2888:3888:observer\n\
                        version=100000007";

    #[test]
    fn the_text_is_upstreams_and_reads_back() {
        let read = Membership::parse(TEXT).expect("valid");
        assert_eq!(read.version, 0x1_0000_0007);
        assert_eq!(read.to_text(), TEXT);
        assert_eq!(Membership::version_of(TEXT.as_bytes()), read.version);
        assert!(read.voters().eq([ServerId(1), ServerId(2)]));
        assert!(read.observers().eq([ServerId(10)]));
    }

    #[test]
    fn a_file_has_sorted_lines_and_its_version_only_while_it_is_not_committed() {
        let read = Membership::parse(TEXT).expect("valid");
        // Java sorts the whole lines: 0 comes before =.
        let lines = "server.10=c:2888:3888:observer\n\
                     server.1=a:2888:3888:participant;0.0.0.0:2181\n\
                     server.2=b:2888:3888:participant";
        assert_eq!(read.to_file(false), lines);
        assert_eq!(read.to_file(true), format!("{lines}\nversion=100000007"));
    }

    #[test]
    fn groups_and_weights_are_part_of_the_text() {
        let text = "server.1=a:1:2:participant\nserver.2=b:1:2:participant\ngroup.7=1:2\nweight.1=3\nweight.2=1\nversion=0";
        let read = Membership::parse(text).expect("valid");
        assert_eq!((read.members[&ServerId(1)].weight, read.members[&ServerId(2)].group), (3, Some(7)));
        assert_eq!(read.to_text(), text);
    }

    #[test]
    fn what_is_no_configuration_is_refused_with_its_key() {
        let refused = |text: &str| Membership::parse(text).expect_err("no configuration");
        assert_eq!(refused("server.1=a:1:2\nserver.1=b:1:2"), "server.1: server 1 is there twice");
        assert!(refused("server.1=a:1").starts_with("server.1: "));
        assert!(refused("clientPort=1").starts_with("clientPort: only server.N"));
        assert!(refused("server.1=a:1:2\nweight.1=2").contains("server.1 is in no group"));
        assert!(refused("server.1=a:1:2\ngroup.1=1:2").contains("there is no server.2"));
        assert_eq!(refused("version=5"), "there is no server.N");
    }
}
