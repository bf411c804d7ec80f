//! Opens connections to members, each to another one than the last.

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{error, info};

use crate::config::HostPort;
use crate::config::client::ClientTlsConfig;
use crate::net::dial::resolve;
use crate::net::stream::Stream;
use crate::tls::TlsClient;

/// The address of a pod that has ended does not answer at all.
const CONNECT_LIMIT: Duration = Duration::from_millis(500);
const RELOAD_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Members {
    names: Vec<HostPort>,
    tls: Option<Mutex<TlsClient>>,
    /// The address of the proxy itself.
    own: SocketAddr,
}

impl Members {
    /// # Errors
    /// A file for TLS cannot be used.
    pub(super) fn new(
        names: Vec<HostPort>,
        config: Option<ClientTlsConfig>,
        own: SocketAddr,
    ) -> anyhow::Result<Arc<Self>> {
        let hasher = RandomState::new();
        let seen = config.as_ref().map(|config| TlsClient::fingerprint(config, &hasher));
        let tls = config.as_ref().map(TlsClient::load).transpose()?.map(Mutex::new);
        let members = Arc::new(Self { names, tls, own });
        if let Some((config, seen)) = config.zip(seen) {
            tokio::spawn(members.clone().follow_files(config, hasher, seen));
        }
        Ok(members)
    }

    /// A random turn to begin with, so that connections spread over the members.
    pub(super) fn first_turn() -> u64 {
        RandomState::new().hash_one(()) >> 1
    }

    pub(super) fn name(&self, turn: u64) -> &HostPort {
        &self.names[(turn % self.names.len() as u64) as usize]
    }

    /// Turns go through the names, and each round takes the next address of each name.
    pub(super) async fn dial(&self, turn: u64) -> io::Result<Stream> {
        let name = self.name(turn);
        let mut found = resolve(name).await?;
        found.sort_unstable();
        let address = found[(turn / self.names.len() as u64 % found.len() as u64) as usize];
        let is_local =
            address.ip() == self.own.ip() || self.own.ip().is_unspecified() && address.ip().is_loopback();
        if is_local && address.port() == self.own.port() {
            return Err(io::Error::other("that is the address of this proxy (--listen)"));
        }
        let connected = timeout(CONNECT_LIMIT, TcpStream::connect(address)).await;
        let socket = connected.map_err(|_| io::Error::other(format!("{address} does not answer")))??;
        socket.set_nodelay(true)?;
        match self.tls.as_ref().map(|tls| tls.lock().clone()) {
            Some(tls) => tls.connect_async(socket, &name.host).await.map(Stream::from),
            None => Ok(socket.into()),
        }
    }

    /// Reloads the files whenever they change. Does not return.
    async fn follow_files(self: Arc<Self>, config: ClientTlsConfig, hasher: RandomState, mut seen: u64) {
        loop {
            sleep(RELOAD_EVERY).await;
            let (config, hasher) = (config.clone(), hasher.clone());
            let look = move || {
                let found = TlsClient::fingerprint(&config, &hasher);
                (found != seen).then(|| (found, TlsClient::load(&config)))
            };
            let Ok(Some((found, loaded))) = spawn_blocking(look).await else { continue };
            seen = found;
            match loaded {
                Ok(loaded) => {
                    self.tls.iter().for_each(|tls| *tls.lock() = loaded.clone());
                    info!("the changed certificates are in force");
                }
                Err(failure) => {
                    error!(error = format!("{failure:#}"), "changed files are not used, the old ones stay")
                }
            }
        }
    }
}
