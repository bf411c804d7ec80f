//! How members connect to each other, and the steps from plain text to TLS and back.
//!
//! Members of one ensemble must be able to connect to each other at every moment of a rolling restart. So TLS is
//! introduced in steps: first every member accepts it, then every member connects with it, and then every member
//! refuses plain text. Only neighbouring steps are compatible. Each step has its own template and its own rollout, and
//! the next one begins when the last is complete. The revision of a template contains its step. So the members
//! themselves show how far they are, and the operator needs no memory of it.

use zk_crd::ZkEnsemble;

use super::revision::Revision;

/// How a member connects to the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuorumTls {
    /// Without TLS.
    #[default]
    Plain,
    /// It connects without TLS and accepts both.
    Accepted,
    /// It connects with TLS and accepts both.
    Preferred,
    /// It connects with TLS and accepts nothing else.
    Required,
}

impl QuorumTls {
    /// Every step, in order.
    pub const ALL: [Self; 4] = [Self::Plain, Self::Accepted, Self::Preferred, Self::Required];

    /// The last step, which the resource asks for.
    #[must_use]
    pub fn wanted(ensemble: &ZkEnsemble) -> Self {
        let quorum = ensemble.spec.tls.as_ref().and_then(|tls| tls.quorum.as_ref());
        if quorum.is_some() { Self::Required } else { Self::Plain }
    }

    /// The suffix of this step's revisions. Revisions without TLS have none, as before there was TLS.
    pub(crate) fn mark(self) -> &'static str {
        match self {
            Self::Plain => "",
            Self::Accepted => "-tls1",
            Self::Preferred => "-tls2",
            Self::Required => "-tls3",
        }
    }

    /// The step of a revision.
    #[must_use]
    pub fn of(revision: &Revision) -> Self {
        let marked = |step: &Self| *step != Self::Plain && revision.as_str().ends_with(step.mark());
        Self::ALL.into_iter().find(marked).unwrap_or_default()
    }

    pub(crate) fn above(self) -> Self {
        Self::ALL.into_iter().find(|step| *step > self).unwrap_or(self)
    }

    pub(crate) fn below(self) -> Self {
        Self::ALL.into_iter().rfind(|step| *step < self).unwrap_or(self)
    }
}

/// The Secret with the members' certificate. While TLS is being removed, the resource no longer names the Secret but
/// members still need it. Then the name comes from the last status.
pub(crate) fn secret(ensemble: &ZkEnsemble) -> Option<&str> {
    let named = ensemble.spec.tls.as_ref().and_then(|tls| tls.quorum.as_ref());
    named.map(|quorum| quorum.secret_name.as_str()).or_else(|| remembered(ensemble))
}

/// The Secret that the last status names.
pub(crate) fn remembered(ensemble: &ZkEnsemble) -> Option<&str> {
    ensemble.status.as_ref()?.quorum_secret.as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_tells_its_step_and_steps_have_an_order() {
        for step in QuorumTls::ALL {
            assert_eq!(QuorumTls::of(&Revision::recorded(&format!("0123456789{}", step.mark()))), step);
            assert!(step.below() <= step && step <= step.above());
        }
        assert_eq!(
            (QuorumTls::Plain.above(), QuorumTls::Required.below()),
            (QuorumTls::Accepted, QuorumTls::Preferred)
        );
        assert_eq!(
            (QuorumTls::Plain.below(), QuorumTls::Required.above()),
            (QuorumTls::Plain, QuorumTls::Required)
        );
    }
}
