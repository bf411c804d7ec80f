//! Why a request waits at its connection, and what each reason means for the client.

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::client) enum Delay {
    /// No quorum has confirmed the leader in time, or the member has no leader.
    Lease,
    /// The requests of all connections have filled their memory.
    RequestMemory,
    /// The answers to all connections have filled their memory.
    AnswerMemory,
    /// `globalOutstandingLimit` is reached, and the connection has had its round.
    Overload,
    /// `request_throttle_max_requests` are at the core.
    Place,
    /// The application has used its rate.
    RateLimit,
    /// A write was refused for a full disk.
    BackOff,
    /// The member does not know the password of the client, and catches up with the leader before it refuses
    /// it.
    Login,
}

/// What the connection does with its socket. Of several delays, the highest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::client) enum SocketReading {
    Requests,
    /// Requests stay in the input, and only pings leave it.
    Pings,
    Nothing,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::client) struct DelayRule {
    pub reading: SocketReading,
    /// A ping is answered before the request that waits.
    pub answers_pings: bool,
    /// The server renews the session. Otherwise only new bytes of the client do.
    pub renews_session: bool,
}

impl Delay {
    pub(in crate::client) const ALL: [Self; 8] = [
        Self::Lease,
        Self::RequestMemory,
        Self::AnswerMemory,
        Self::Overload,
        Self::Place,
        Self::RateLimit,
        Self::BackOff,
        Self::Login,
    ];

    pub(in crate::client) const fn rule(self) -> DelayRule {
        let (reading, answers_pings, renews_session) = match self {
            Self::Lease => (SocketReading::Requests, false, true),
            Self::AnswerMemory | Self::Place => (SocketReading::Requests, true, true),
            Self::RequestMemory | Self::Overload => (SocketReading::Nothing, false, true),
            Self::Login => (SocketReading::Nothing, false, false),
            Self::RateLimit | Self::BackOff => (SocketReading::Pings, true, false),
        };
        DelayRule { reading, answers_pings, renews_session }
    }
}
