//! The steps in which a running ensemble switches a feature on or off: TLS between members, the operator's CA in place of a user's,
//! and session passwords that derive from a secret.
//!
//! Members must be compatible at every moment of a rolling restart. So first every member accepts the new form, then every member
//! uses it, and then every member refuses the old one. Each of these steps is a *level*, and only neighbouring levels are
//! compatible. A *stage* has one level for each feature.
//!
//! Each stage has its own rollout, and the next one begins when the last is complete. The levels are a suffix of the revision:
//! `0123456789-s3-tls1` requires the secret passwords, and accepts TLS. So the members themselves show how far they are, and the
//! operator needs no memory of it. `observation/stage_progress.rs` chooses the next stage.

use zk_crd::ZkEnsemble;

use crate::revision::Revision;

/// The names of the features in a revision. No hash begins like one of them.
const TLS: &str = "tls";
const OWN_CA: &str = "own";
const SESSIONS: &str = "s";

/// How far a member has moved from the old form to the new one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransitionLevel {
    /// It knows only the old form.
    #[default]
    Off,
    /// It uses the old form and accepts both.
    Accepted,
    /// It uses the new form and accepts both.
    Preferred,
    /// It uses the new form and accepts nothing else.
    Required,
}

impl TransitionLevel {
    /// Every level, in order.
    pub const ALL: [Self; 4] = [Self::Off, Self::Accepted, Self::Preferred, Self::Required];

    /// The next higher level. The highest stays as it is.
    pub(crate) fn above(self) -> Self {
        Self::ALL.into_iter().find(|level| *level > self).unwrap_or(self)
    }

    /// The next lower level. The lowest stays as it is.
    pub(crate) fn below(self) -> Self {
        Self::ALL.into_iter().rfind(|level| *level < self).unwrap_or(self)
    }

    /// Whether members at the two levels can run together.
    pub(crate) fn is_near(self, other: Self) -> bool {
        (self.below()..=self.above()).contains(&other)
    }

    /// What this level of `feature` adds to a revision, such as `-tls2`. `Off` has no suffix, so a new feature changes no existing
    /// revision.
    fn suffix(self, feature: &str) -> String {
        if self == Self::Off { String::new() } else { format!("-{feature}{}", self as u8) }
    }

    /// Reads the level of `feature` back from the suffix of `revision`.
    fn of(revision: &Revision, feature: &str) -> Self {
        for part in revision.as_str().split('-') {
            if let Some(digits) = part.strip_prefix(feature)
                && let Ok(index) = digits.parse::<usize>()
            {
                return Self::ALL.get(index).copied().unwrap_or(Self::Off);
            }
        }
        Self::Off
    }

    /// The level at which a transition ends.
    const fn last(is_wanted: bool) -> Self {
        if is_wanted { Self::Required } else { Self::Off }
    }
}

/// The level of each feature with which a member starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransitionStage {
    /// TLS between members.
    pub tls: TransitionLevel,
    /// The operator's CA for that TLS, and `Off` without TLS. The old form is the user's Secret. At `Accepted`, a member shows the user's
    /// certificate and trusts both CAs. [`Self::OWN_CA`] is the last level, because the operator then only has to take the user's CA out
    /// of its own Secret, which needs no restart.
    pub own_ca: TransitionLevel,
    /// Session passwords from a secret.
    pub sessions: TransitionLevel,
}

impl TransitionStage {
    /// The level of `own_ca` at which members show the operator's certificate.
    pub const OWN_CA: TransitionLevel = TransitionLevel::Preferred;

    /// Every possible combination.
    pub fn all() -> impl Iterator<Item = Self> {
        let mut stages = Vec::new();
        for tls in TransitionLevel::ALL {
            let highest = if tls == TransitionLevel::Off { TransitionLevel::Off } else { Self::OWN_CA };
            for own_ca in TransitionLevel::ALL.into_iter().filter(|level| *level <= highest) {
                stages.extend(TransitionLevel::ALL.map(|sessions| Self { tls, own_ca, sessions }));
            }
        }
        stages.into_iter()
    }

    /// The stage with only TLS, by the user's Secret.
    #[must_use]
    pub const fn tls(tls: TransitionLevel) -> Self {
        Self { tls, own_ca: TransitionLevel::Off, sessions: TransitionLevel::Off }
    }

    /// The last stage, which the resource asks for.
    #[must_use]
    pub fn wanted(ensemble: &ZkEnsemble) -> Self {
        let quorum = ensemble.spec.tls.as_ref().and_then(|tls| tls.quorum.as_ref());
        let wants_tls = quorum.and_then(|quorum| quorum.enabled) != Some(false);
        let names_secret = quorum.is_some_and(|quorum| quorum.secret_name.is_some());
        Self {
            tls: TransitionLevel::last(wants_tls),
            own_ca: if wants_tls && !names_secret { Self::OWN_CA } else { TransitionLevel::Off },
            sessions: TransitionLevel::last(ensemble.spec.secret_session_passwords),
        }
    }

    /// The level of `own_ca`, if the member has a certificate at all.
    pub(crate) fn certificate_level(self) -> Option<TransitionLevel> {
        (self.tls > TransitionLevel::Off).then_some(self.own_ca)
    }

    /// Whether the member shows the certificate of a user's Secret.
    pub(crate) fn shows_named_certificate(self) -> bool {
        self.certificate_level().is_some_and(|level| level < Self::OWN_CA)
    }

    /// Whether members at the two stages can connect to each other.
    pub(crate) fn connects_with(self, other: Self) -> bool {
        let certificates = self.certificate_level().zip(other.certificate_level());
        self.tls.is_near(other.tls) && certificates.is_none_or(|(one, other)| one.is_near(other))
    }

    /// The suffix of this stage's revisions.
    pub(crate) fn suffix(self) -> String {
        self.sessions.suffix(SESSIONS) + &self.own_ca.suffix(OWN_CA) + &self.tls.suffix(TLS)
    }

    /// The stage of a revision.
    #[must_use]
    pub fn of(revision: &Revision) -> Self {
        Self {
            tls: TransitionLevel::of(revision, TLS),
            own_ca: TransitionLevel::of(revision, OWN_CA),
            sessions: TransitionLevel::of(revision, SESSIONS),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_tells_its_stage_and_levels_have_an_order() {
        for stage in TransitionStage::all() {
            assert_eq!(
                TransitionStage::of(&Revision::recorded(&format!("0123456789{}", stage.suffix()))),
                stage
            );
        }
        assert_eq!(
            TransitionLevel::ALL.map(TransitionLevel::above),
            [1, 2, 3, 3].map(|index| TransitionLevel::ALL[index])
        );
        assert_eq!(
            TransitionLevel::ALL.map(TransitionLevel::below),
            [0, 0, 1, 2].map(|index| TransitionLevel::ALL[index])
        );
    }
}
