//! The ids by which members of different ensembles recognize each other, and how they travel.
//!
//! Java servers skip both forms, and send none. A member without ids fits each ensemble.

use std::io;

use bytes::Bytes;
use zk_jute::quorum::QuorumPacket;
use zk_jute::records::Id;
use zk_text::Plain;

/// Begins the last line of the configuration in a vote.
const COMMENT: &str = "\n#ensemble=";
/// An identity in the first packet of a link.
const SCHEME: &str = "ensemble";
/// Characters of another member's ids in a message.
const SHOWN_MAX: usize = 200;

/// Ids with commas between them. A member has several during a migration or a change of the id.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct EnsembleIds(String);

impl EnsembleIds {
    pub(crate) fn of(ids: impl IntoIterator<Item = String>) -> Self {
        let ids: std::collections::BTreeSet<String> = ids.into_iter().collect();
        Self(Vec::from_iter(ids).join(","))
    }

    const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Appends the ids, as a comment, to the configuration that a vote carries.
    pub(crate) fn append_to_config(&self, config: Option<Bytes>) -> Option<Bytes> {
        config.map(|text| {
            if self.is_empty() {
                text
            } else {
                [&text, COMMENT.as_bytes(), self.0.as_bytes()].concat().into()
            }
        })
    }

    pub(crate) fn add_to_packet(&self, packet: &mut QuorumPacket) {
        if !self.is_empty() {
            packet
                .auth_info
                .get_or_insert_default()
                .push(Id { scheme: SCHEME.into(), id: self.0.as_str().into() });
        }
    }

    /// # Errors
    /// The sender belongs to another ensemble.
    pub(crate) fn check_vote(&self, config: Option<&[u8]>) -> io::Result<()> {
        let text = String::from_utf8_lossy(config.unwrap_or_default());
        self.check(text.rsplit_once(COMMENT).map(|(_, ids)| ids))
    }

    /// # Errors
    /// The sender belongs to another ensemble.
    pub(crate) fn check_packet(&self, packet: &QuorumPacket) -> io::Result<()> {
        self.check(packet.auth_info.iter().flatten().find(|id| &*id.scheme == SCHEME).map(|id| &*id.id))
    }

    fn check(&self, theirs: Option<&str>) -> io::Result<()> {
        let is_foreign = |theirs: &&str| !theirs.split(',').any(|id| self.0.split(',').any(|own| own == id));
        let Some(theirs) = theirs.filter(|_| !self.is_empty()).filter(is_foreign) else { return Ok(()) };
        let why = format!(
            "it belongs to the ensemble {}, and this member to {}: check the addresses of the members, and ensemble.id",
            Plain(&theirs[..theirs.floor_char_boundary(SHOWN_MAX)]),
            self.0
        );
        Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
    }
}

#[cfg(test)]
mod tests {
    use zk_core::config::Membership;
    use zk_jute::Zxid;
    use zk_jute::quorum::PacketType;

    use super::*;

    fn ids(text: &str) -> EnsembleIds {
        EnsembleIds::of(text.split_terminator(',').map(str::to_owned))
    }

    #[test]
    fn only_members_that_both_have_ids_and_share_none_refuse_each_other() {
        for (sender, receiver, fits) in [
            ("a", "a", true),
            ("a", "b", false),
            ("a", "ab", false),
            ("b,a", "b", true),
            ("", "a", true),
            ("a", "", true),
        ] {
            let vote = ids(sender).append_to_config(Some(Bytes::from("version=1")));
            assert_eq!(ids(receiver).check_vote(vote.as_deref()).is_ok(), fits, "{sender} {receiver}");
            let mut info = QuorumPacket {
                kind: PacketType::FollowerInfo,
                zxid: Zxid::ZERO,
                data: None,
                auth_info: None,
            };
            ids(sender).add_to_packet(&mut info);
            assert_eq!(ids(receiver).check_packet(&info).is_ok(), fits, "{sender} {receiver}");
        }
    }

    #[test]
    fn the_line_in_a_vote_keeps_its_form_and_changes_no_configuration() {
        let text = "server.1=a:1:2:participant\nversion=1f";
        let vote = ids("b,a").append_to_config(Some(Bytes::from(text))).expect("a configuration");
        assert_eq!(vote, format!("{text}\n#ensemble=a,b"));
        assert_eq!(
            (Membership::version_of(&vote), Membership::parse(&String::from_utf8_lossy(&vote))),
            (0x1f, Membership::parse(text))
        );
    }
}
