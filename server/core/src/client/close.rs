//! Why a connection ends (upstream `ServerCnxn.DisconnectReason`). The texts are for the log.

use zk_jute::{DecodeError, SessionId, Zxid};

/// The first reason counts. What is in the output buffer by then should still be sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CloseReason {
    /// The client closed the socket, or it broke.
    #[error("the client is gone: {0}")]
    PeerClosed(String),
    #[error("this server is not serving")]
    NotServing,
    #[error("packet length {len} is negative or exceeds jute.maxbuffer ({limit} bytes)")]
    BadLength { len: i32, limit: usize },
    #[error(
        "packet length {len} exceeds /keeper/max_request_size ({limit} bytes): lower max_block_size in ClickHouse, or raise jute.maxbuffer"
    )]
    BeyondMaxRequestSize { len: i32, limit: usize },
    #[error("connect request is malformed: {0}")]
    BadConnectRequest(DecodeError),
    #[error("request header is malformed: {0}")]
    BadHeader(DecodeError),
    #[error("the client has seen zxid {seen}, this server is at {ours}; it must try another server")]
    ZxidAhead { seen: Zxid, ours: Zxid },
    #[error("this server is read-only and the client did not ask for that")]
    NotReadOnlyClient,
    #[error("session {0} is unknown or expired")]
    SessionInvalid(SessionId),
    #[error("wrong password for session {0}")]
    WrongPassword(SessionId),
    #[error(
        "the password for session {0} may be guessed, or this member lacks the secret for it; the client must try another server"
    )]
    UnprovenPassword(SessionId),
    #[error("authentication failed: {0}")]
    AuthFailed(String),
    #[error(
        "the ensemble requires authentication (enforce.auth.schemes), and the client sent a request without it"
    )]
    AuthRequired,
    #[error(
        "the password of user {0:?} has expired or is that of no chroot: give the application its present password"
    )]
    PasswordRefused(String),
    #[error("the JAAS file no longer has the user {0:?}, or has another password for it")]
    UserRevoked(String),
    #[error("the client looks for the ensemble {0:?}, which is not this one")]
    WrongEnsemble(String),
    #[error("request type {0} is not supported")]
    Unimplemented(i32),
    #[error("the session has moved to another server")]
    SessionMoved,
    #[error("the client closed its session")]
    SessionClosed,
    #[error("too many clients connect at once (connection_throttle_tokens)")]
    Throttled,
    #[error("not enough free memory for a request of {0} bytes (largeRequestMaxBytes)")]
    LargeRequest(usize),
    #[error("a request waited longer for its turn than the session's timeout")]
    Late,
    #[error(
        "no quorum has confirmed the leader of this server for {0} ms, so the client must try another server"
    )]
    NoLease(u64),
    #[error("this server stops serving, and the proxy moves the session")]
    Handoff,
    #[error(
        "session {0} cannot move here, because minSessionTimeout or maxSessionTimeout excludes its timeout"
    )]
    OtherTimeout(SessionId),
    #[error("the client uses the extensions of ClickHouse Keeper, and the new leader lacks them")]
    LeaderLacksExtensions,
    #[error("the client asks for 64-bit xids (use_xid_64), and keeper.extensions is false")]
    WideXids,
    #[error("the application of {0} has as many sessions at this member as spec.limits.sessions allows")]
    TooManySessions(String),
    #[error(
        "the ensemble has {0} sessions, which fill their share of the memory limit: make clients close their sessions, or raise the limit"
    )]
    NoHeadroomForSessions(usize),
    #[error("an administrator spreads the connections over the members")]
    Shed,
    #[error("closed by the server")]
    ByServer,
    #[error("no session within {0} ms")]
    HandshakeTimeout(u64),
    #[error("nothing heard for {0} ms")]
    Idle(u64),
    #[error(
        "the client takes its watch events more slowly than they come, and the memory for waiting events is full"
    )]
    SlowReader,
    #[error(
        "the client sends its request or takes its answer too slowly, and other clients need that memory"
    )]
    HoldsMemory,
    #[error("the memory for watches is full, so the client must set its watches at another server")]
    NoHeadroomForWatches,
    #[error("a connect request of {0} bytes is too long")]
    LongConnectRequest(usize),
    /// The core answered a request that was not sent. That is a defect of the server, and ends this
    /// connection only.
    #[error("internal error: {0}")]
    Internal(String),
}
