//! SASL logins, both as the server and as the client, with the keys and tickets that the login configuration names.

use std::sync::Arc;

use anyhow::Context as _;
use zk_core::sasl::gssapi::{GssapiClient, GssapiServer, GssapiStep, SecurityContext};
use zk_core::sasl::{
    Credentials, DigestClient, DigestServer, SaslClient, SaslError, SaslServer, Service, Users,
};
use zk_gssapi::{Acceptor, Account, Context, Error, Initiator, Kerberos};

use crate::config::principal::PrincipalNames;
use crate::config::sasl::{ClientLoginMethod, KerberosConfig, LoginConfig, QuorumSasl, nonce};

/// The server side of SASL: how clients or members log in to this server.
#[derive(Clone, Debug)]
pub enum SaslLogin {
    Digest(Service, Arc<Users>),
    Kerberos(KerberosService),
}

/// The Kerberos service that clients get tickets for.
#[derive(Clone, Debug)]
pub struct KerberosService {
    acceptor: Acceptor,
    names: Option<Arc<PrincipalNames>>,
    default_realm: Arc<str>,
}

impl SaslLogin {
    /// Reads the keys. Loads the Kerberos library only if the configuration needs it.
    ///
    /// # Errors
    /// The Kerberos library is missing, or has no key for the principal.
    pub fn load(config: &LoginConfig, service: Service) -> anyhow::Result<Self> {
        let KerberosConfig { principal, keytab, names } = match config {
            LoginConfig::Digest(users) => return Ok(Self::Digest(service, Users::new(users.clone()))),
            LoginConfig::Kerberos(config) => config,
        };
        let load = || {
            let kerberos = Kerberos::load()?;
            let acceptor = kerberos.acceptor(principal, keytab.as_deref())?;
            Ok::<_, Error>((acceptor, kerberos.default_realm().unwrap_or_default().into()))
        };
        let file = keytab.as_deref().unwrap_or("the machine's own keytab");
        let (acceptor, default_realm) =
            load().with_context(|| format!("Kerberos for {principal} with {file}"))?;
        Ok(Self::Kerberos(KerberosService { acceptor, names: names.clone().map(Arc::new), default_realm }))
    }

    /// The server's side for one login.
    pub fn server(&self) -> SaslServer {
        match self {
            Self::Digest(service, users) => {
                SaslServer::Digest(DigestServer::new(*service, users.clone(), nonce()))
            }
            Self::Kerberos(service) => SaslServer::Gssapi(GssapiServer::new(Box::new(ServerContext {
                context: service.acceptor.context(),
                service: service.clone(),
            }))),
        }
    }
}

/// SASL between members, as the server and as the client (`quorum.auth.*`).
#[derive(Clone, Debug)]
pub struct MemberLogin {
    pub server: SaslLogin,
    /// Connections that do not log in are closed.
    pub required: bool,
    /// `None`: this member does not log in to others.
    pub learner: Option<ClientLogin>,
}

impl MemberLogin {
    /// # Errors
    /// As [`SaslLogin::load`].
    pub fn load(config: &QuorumSasl) -> anyhow::Result<Self> {
        let learner =
            config.learner.as_ref().map(|proof| ClientLogin::load(proof, Service::Quorum)).transpose()?;
        let server = SaslLogin::load(&config.server, Service::Quorum)?;
        Ok(Self { server, required: config.server_required, learner })
    }
}

/// The client side of SASL: how this program logs in to a server.
#[derive(Clone, Debug)]
pub enum ClientLogin {
    Digest(Service, Arc<Credentials>),
    Kerberos {
        kerberos: Kerberos,
        account: Account,
        /// As [`ClientLoginMethod`] has it.
        service: String,
    },
}

impl ClientLogin {
    /// # Errors
    /// The Kerberos library is needed and missing.
    pub fn load(config: &ClientLoginMethod, service: Service) -> anyhow::Result<Self> {
        Ok(match config.clone() {
            ClientLoginMethod::Digest(login) => Self::Digest(service, login),
            ClientLoginMethod::Kerberos { account, service } => {
                Self::Kerberos { kerberos: Kerberos::load()?, account, service }
            }
        })
    }

    /// Checks that there are tickets to log in with. May wait for the KDC.
    ///
    /// # Errors
    /// There are no tickets.
    pub fn check(&self) -> Result<(), SaslError> {
        match self {
            Self::Digest(..) => Ok(()),
            Self::Kerberos { kerberos, account, .. } => kerberos.log_in(account).map_err(failed),
        }
    }

    /// The client's side for one login at `host`. Its steps may wait for the KDC.
    pub fn client(&self, host: &str) -> SaslClient {
        match self {
            Self::Digest(service, login) => {
                SaslClient::Digest(DigestClient::new(*service, login.clone(), nonce()))
            }
            Self::Kerberos { kerberos, account, service } => {
                let service = expected(service, host, |host| {
                    let own =
                        || account.principal.as_ref()?.split_once('@').map(|(_, realm)| realm.to_owned());
                    kerberos.realm_of(host).or_else(own)
                });
                let initiator = kerberos.initiator(account.clone(), &service);
                SaslClient::Gssapi(GssapiClient::new(Box::new(ClientContext(initiator))))
            }
        }
    }
}

/// The principal that the server at `host` must have. If `service` names no realm, `realm` may know the realm of the
/// host.
fn expected(service: &str, host: &str, realm: impl FnOnce(&str) -> Option<String>) -> String {
    let (name, named) = match service.split_once('@') {
        Some((name, realm)) => (name, Some(realm.to_owned())),
        None => (service, None),
    };
    let (name, host) = match name.split_once('/') {
        Some((name, "_HOST")) => (name, host.to_lowercase()),
        Some((name, host)) => (name, host.to_owned()),
        None => return service.to_owned(),
    };
    match named.or_else(|| realm(&host)) {
        Some(realm) => format!("{name}/{host}@{realm}"),
        None => format!("{name}/{host}"),
    }
}

fn failed(error: impl ToString) -> SaslError {
    SaslError::Kerberos(error.to_string())
}

/// The server's side of one Kerberos login. The library reads its keytab and its replay cache, two small local files.
#[derive(Debug)]
struct ServerContext {
    context: Context,
    service: KerberosService,
}

impl SecurityContext for ServerContext {
    fn step(&mut self, token: &[u8]) -> Result<GssapiStep, SaslError> {
        let zk_gssapi::Step { answer, peer } = self.context.step(token).map_err(failed)?;
        let KerberosService { names, default_realm, .. } = &self.service;
        let name = |principal: String| match names {
            Some(names) => names.name(&principal, default_realm).map_err(failed),
            None => Ok(principal),
        };
        Ok(GssapiStep { answer, peer: peer.map(name).transpose()?.map(Into::into) })
    }

    fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, SaslError> {
        self.context.wrap(message).map_err(failed)
    }

    fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, SaslError> {
        self.context.unwrap(message).map_err(failed)
    }
}

/// The client's side of one Kerberos login.
#[derive(Debug)]
struct ClientContext(Initiator);

impl SecurityContext for ClientContext {
    fn step(&mut self, token: &[u8]) -> Result<GssapiStep, SaslError> {
        let zk_gssapi::Step { answer, peer } = self.0.step(token).map_err(failed)?;
        Ok(GssapiStep { answer, peer: peer.map(Into::into) })
    }

    fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, SaslError> {
        self.0.wrap(message).map_err(failed)
    }

    fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, SaslError> {
        self.0.unwrap(message).map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::expected;

    #[test]
    fn the_service_of_the_host_that_is_dialled_is_expected() {
        let realm = |host: &str| host.ends_with(".svc").then(|| "REALM".to_owned());
        for (service, principal) in [
            ("zkquorum/_HOST", "zkquorum/zoo-2.svc@REALM"),
            ("zkquorum/localhost", "zkquorum/localhost"),
            ("zkquorum/x@OTHER", "zkquorum/x@OTHER"),
            ("zookeeper/_HOST@OTHER", "zookeeper/zoo-2.svc@OTHER"),
            ("zookeeper", "zookeeper"),
        ] {
            assert_eq!(expected(service, "Zoo-2.svc", realm), principal);
        }
    }
}
