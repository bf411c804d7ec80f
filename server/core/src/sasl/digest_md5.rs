//! SASL with DIGEST-MD5 (RFC 2831), as Java's `DigestMD5Server` and `DigestMD5Client` speak it: authentication only, one realm
//! and one use of each nonce. MD5 is part of the mechanism. An ensemble that needs more than passwords known to both sides
//! uses TLS or Kerberos.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use md5::{Digest as _, Md5};
use parking_lot::RwLock;
use subtle::ConstantTimeEq as _;

use super::exchange::{SaslAnswer, SaslError};

/// Passwords by the user's name.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Credentials(pub BTreeMap<String, String>);

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// The users that a server accepts now. All its exchanges share them, and so see a change.
#[derive(Debug)]
pub struct Users {
    credentials: RwLock<Arc<Credentials>>,
    /// Changes with the credentials, so that a connection need not look into them for each request.
    version: AtomicU64,
}

impl Users {
    pub fn new(credentials: Arc<Credentials>) -> Arc<Self> {
        Arc::new(Self { credentials: RwLock::new(credentials), version: AtomicU64::new(0) })
    }

    pub fn get(&self) -> Arc<Credentials> {
        self.credentials.read().clone()
    }

    pub fn replace(&self, credentials: Arc<Credentials>) {
        *self.credentials.write() = credentials;
        self.version.fetch_add(1, Ordering::Release);
    }

    fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }
}

/// What both sides take the server for. Fixed upstream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Service {
    /// For clients.
    Client,
    /// Among members.
    Quorum,
}

impl Service {
    const fn realm(self) -> &'static str {
        match self {
            Self::Client => "zk-sasl-md5",
            Self::Quorum => "zk-quorum-sasl-md5",
        }
    }

    fn uri(self) -> String {
        let protocol = match self {
            Self::Client => "zookeeper",
            Self::Quorum => "zookeeper-quorum",
        };
        format!("{protocol}/{}", self.realm())
    }
}

/// The server's side of one exchange.
#[derive(Debug)]
pub struct DigestServer {
    service: Service,
    users: Arc<Users>,
    nonce: String,
    stage: DigestStage,
    login: Option<Login>,
}

/// What the client has proven.
#[derive(Debug)]
struct Login {
    user: Arc<str>,
    /// The last credentials that are known to have its password, and their version.
    credentials: Arc<Credentials>,
    version: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum DigestStage {
    First,
    Second,
    Over,
}

impl DigestServer {
    /// `nonce` must be new and hard to guess: 16 random bytes or more, as text without quotes.
    pub const fn new(service: Service, users: Arc<Users>, nonce: String) -> Self {
        Self { service, users, nonce, stage: DigestStage::First, login: None }
    }

    /// The user that has logged in, if it has been removed since, or has got another password.
    pub fn revoked_user(&mut self) -> Option<Arc<str>> {
        let login = self.login.as_mut()?;
        let version = self.users.version();
        if version == login.version {
            return None;
        }

        let present = self.users.get();
        if present.0.get(&*login.user) != login.credentials.0.get(&*login.user) {
            return Some(login.user.clone());
        }
        login.credentials = present;
        login.version = version;
        None
    }

    /// Takes the client's next token.
    ///
    /// # Errors
    /// The client is not who it says, or says nothing that makes sense. The exchange is over then.
    pub fn evaluate(&mut self, token: &[u8]) -> Result<SaslAnswer, SaslError> {
        match std::mem::replace(&mut self.stage, DigestStage::Over) {
            DigestStage::First if token.is_empty() => {
                self.stage = DigestStage::Second;
                let (realm, nonce) = (self.service.realm(), &self.nonce);
                let challenge =
                    format!("realm=\"{realm}\",nonce=\"{nonce}\",charset=utf-8,algorithm=md5-sess");
                Ok(SaslAnswer::Challenge(challenge.into_bytes()))
            }
            DigestStage::Second => self.check(&Fields::parse(token)?),
            DigestStage::First | DigestStage::Over => Err(SaslError::OutOfTurn),
        }
    }

    fn check(&mut self, said: &Fields) -> Result<SaslAnswer, SaslError> {
        let must_be = |key: &'static str, expected: &str| match said.get(key) {
            Ok(found) if found.eq_ignore_ascii_case(expected) => Ok(()),
            Ok(_) => Err(SaslError::Mismatch(key)),
            Err(error) => Err(error),
        };
        must_be("realm", self.service.realm())?;
        must_be("digest-uri", &self.service.uri())?;
        must_be("nc", FIRST_USE)?;
        if said.get("nonce")? != self.nonce {
            return Err(SaslError::Mismatch("nonce"));
        }
        if said.get("qop").is_ok_and(|qop| qop != "auth") {
            return Err(SaslError::Mismatch("qop"));
        }

        // The version comes first, so that a change between the two readings causes another check.
        let version = self.users.version();
        let credentials = self.users.get();
        let user = said.get("username")?;
        let denied = || SaslError::Denied(user.to_owned());
        let password = credentials.0.get(user).ok_or_else(denied)?;
        let proof = Proof {
            user,
            password,
            realm: said.get("realm")?,
            nonce: &self.nonce,
            cnonce: said.get("cnonce")?,
            authzid: said.get("authzid").ok(),
            uri: said.get("digest-uri")?,
        };
        if !bool::from(proof.of(Side::Client).as_bytes().ct_eq(said.get("response")?.as_bytes())) {
            return Err(denied());
        }

        let token = format!("rspauth={}", proof.of(Side::Server)).into_bytes();
        self.login = Some(Login { user: user.into(), credentials, version });
        Ok(SaslAnswer::Done { token, user: user.into() })
    }
}

/// The client's side of one exchange.
#[derive(Debug)]
pub struct DigestClient {
    service: Service,
    credentials: Arc<Credentials>,
    cnonce: String,
    /// What the server has to answer in the end.
    expected: Option<String>,
}

impl DigestClient {
    /// Uses the first of `credentials`; `cnonce` as the nonce of [`DigestServer::new`].
    pub const fn new(service: Service, credentials: Arc<Credentials>, cnonce: String) -> Self {
        Self { service, credentials, cnonce, expected: None }
    }

    /// True if the server has the proof that it asked for.
    pub const fn has_responded(&self) -> bool {
        self.expected.is_some()
    }

    /// Answers the server's challenge.
    ///
    /// # Errors
    /// It asks for something else than this mechanism, or there are no credentials.
    pub fn respond(&mut self, challenge: &[u8]) -> Result<String, SaslError> {
        let asked = Fields::parse(challenge)?;
        let (user, password) = self.credentials.0.first_key_value().ok_or(SaslError::OutOfTurn)?;
        if asked.get("qop").is_ok_and(|offered| offered.split(',').all(|qop| qop.trim() != "auth")) {
            return Err(SaslError::Mismatch("qop"));
        }
        let (realm, nonce) = (asked.get("realm").unwrap_or_default(), asked.get("nonce")?);
        let uri = self.service.uri();
        let proof = Proof { user, password, realm, nonce, cnonce: &self.cnonce, authzid: None, uri: &uri };
        self.expected = Some(proof.of(Side::Server));
        let response = proof.of(Side::Client);
        let quoted = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"");
        Ok(format!(
            "charset=utf-8,username=\"{}\",realm=\"{}\",nonce=\"{}\",nc={FIRST_USE},cnonce=\"{}\",\
             digest-uri=\"{uri}\",maxbuf=65536,response={response},qop=auth",
            quoted(user),
            quoted(realm),
            quoted(nonce),
            self.cnonce,
        ))
    }

    /// Checks that the server knows the password too.
    ///
    /// # Errors
    /// It does not.
    pub fn finish(&self, token: &[u8]) -> Result<(), SaslError> {
        let said = Fields::parse(token)?;
        let expected = self.expected.as_deref().ok_or(SaslError::OutOfTurn)?;
        let right = expected.as_bytes().ct_eq(said.get("rspauth")?.as_bytes());
        if bool::from(right) { Ok(()) } else { Err(SaslError::Mismatch("rspauth")) }
    }
}

/// The only use of a nonce.
const FIRST_USE: &str = "00000001";

/// Whose proof.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Client,
    Server,
}

/// Everything that goes into the digests.
struct Proof<'a> {
    user: &'a str,
    password: &'a str,
    realm: &'a str,
    nonce: &'a str,
    cnonce: &'a str,
    authzid: Option<&'a str>,
    uri: &'a str,
}

impl Proof<'_> {
    fn of(&self, side: Side) -> String {
        let secret = [self.user, self.realm, self.password].map(octets).join(&b':');
        let mut session = Md5::digest(secret).to_vec();
        for part in [Some(self.nonce), Some(self.cnonce), self.authzid].into_iter().flatten() {
            session.push(b':');
            session.extend_from_slice(part.as_bytes());
        }
        let method = if side == Side::Client { "AUTHENTICATE" } else { "" };
        let (session, asked) = (hex(&session), hex(format!("{method}:{}", self.uri).as_bytes()));
        hex(format!("{session}:{}:{FIRST_USE}:{}:auth:{asked}", self.nonce, self.cnonce).as_bytes())
    }
}

/// Text is hashed in ISO 8859-1 if it can be written in it.
fn octets(text: &str) -> Vec<u8> {
    text.chars()
        .map(|c| u8::try_from(c).ok())
        .collect::<Option<_>>()
        .unwrap_or_else(|| text.as_bytes().to_vec())
}

fn hex(bytes: &[u8]) -> String {
    Md5::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// `key=value` and `key="value"` between commas.
struct Fields(BTreeMap<String, String>);

impl Fields {
    fn parse(token: &[u8]) -> Result<Self, SaslError> {
        let text = std::str::from_utf8(token).map_err(|_| SaslError::Malformed("it is not UTF-8"))?;
        let mut fields = BTreeMap::new();
        let mut rest = text.trim_start_matches([' ', ',']);
        while !rest.is_empty() {
            let (key, after) = rest.split_once('=').ok_or(SaslError::Malformed("a key without a value"))?;
            let (value, after) = value(after)?;
            if fields.insert(key.trim().to_ascii_lowercase(), value).is_some() {
                return Err(SaslError::Malformed("a key comes twice"));
            }
            rest = after.trim_start_matches([' ', ',']);
        }
        Ok(Self(fields))
    }

    fn get(&self, key: &'static str) -> Result<&str, SaslError> {
        self.0.get(key).map(String::as_str).ok_or(SaslError::Malformed(key))
    }
}

/// Takes one value and gives what is behind it.
fn value(text: &str) -> Result<(String, &str), SaslError> {
    let Some(quoted) = text.strip_prefix('"') else {
        let end = text.find(',').unwrap_or(text.len());
        return Ok((text[..end].trim().to_owned(), &text[end..]));
    };
    let mut value = String::new();
    let mut chars = quoted.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => return Ok((value, &quoted[at + 1..])),
            '\\' => value.extend(chars.next().map(|(_, escaped)| escaped)),
            _ => value.push(c),
        }
    }
    Err(SaslError::Malformed("a quote has no end"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials(user: &str, password: &str) -> Arc<Credentials> {
        Arc::new(Credentials([(user.to_owned(), password.to_owned())].into()))
    }

    /// The exchange of RFC 2831, section 4, with its own names.
    #[test]
    fn digests_are_those_of_the_standard() {
        let proof = Proof {
            user: "chris",
            password: "secret",
            realm: "elwood.innosoft.com",
            nonce: "OA6MG9tEQGm2hh",
            cnonce: "OA6MHXh6VqTrRk",
            authzid: None,
            uri: "imap/elwood.innosoft.com",
        };
        assert_eq!(proof.of(Side::Client), "d388dad90d4bbd760a152321f2143af7");
        assert_eq!(proof.of(Side::Server), "ea40f60335c427b5527b84dbabcdfffd");
    }

    fn exchange(client: &Arc<Credentials>, server: &Arc<Credentials>) -> Result<Arc<str>, SaslError> {
        let mut asked = DigestServer::new(Service::Quorum, Users::new(server.clone()), "n\\once".to_owned());
        let mut asking = DigestClient::new(Service::Quorum, client.clone(), "cnonce".to_owned());
        let SaslAnswer::Challenge(challenge) = asked.evaluate(b"")? else { panic!("done too early") };
        let challenge = String::from_utf8(challenge).expect("text").replace('\\', "\\\\");
        let response = asking.respond(challenge.as_bytes())?;
        let SaslAnswer::Done { token, user } = asked.evaluate(response.as_bytes())? else { panic!("no end") };
        asking.finish(&token)?;
        assert_eq!(asked.evaluate(response.as_bytes()), Err(SaslError::OutOfTurn), "a nonce is used once");
        Ok(user)
    }

    #[test]
    fn both_sides_must_know_the_password() {
        for (user, password) in [("bob", "secret"), ("mü\"ller", "pä,ss"), ("боб", "пароль")] {
            let right = credentials(user, password);
            assert_eq!(exchange(&right, &right).as_deref(), Ok(user));
            for wrong in [credentials(user, "wrong"), credentials("other", password), Arc::default()] {
                assert_eq!(exchange(&right, &wrong), Err(SaslError::Denied(user.to_owned())));
            }
        }
    }

    /// Upstream's CVE-2026-100252.
    #[test]
    fn a_client_that_names_another_authorization_id_keeps_its_own_identity() {
        let service = Service::Client;
        let (realm, uri) = (service.realm(), service.uri());
        let mut server = DigestServer::new(service, Users::new(credentials("bob", "secret")), "n".to_owned());
        assert!(matches!(server.evaluate(b""), Ok(SaslAnswer::Challenge(_))));

        let proof = Proof {
            user: "bob",
            password: "secret",
            realm,
            nonce: "n",
            cnonce: "c",
            authzid: Some("super"),
            uri: &uri,
        };
        let response = format!(
            r#"username="bob",realm="{realm}",nonce="n",nc={FIRST_USE},cnonce="c",digest-uri="{uri}",authzid="super",response={}"#,
            proof.of(Side::Client)
        );
        assert!(
            matches!(server.evaluate(response.as_bytes()), Ok(SaslAnswer::Done { user, .. }) if &*user == "bob")
        );
    }

    #[test]
    fn nonsense_is_an_error_and_ends_the_exchange() {
        let all = credentials("bob", "secret");
        for token in ["", "=", "realm", "realm=\"x", "a=1,a=2", "realm=zk-sasl-md5", "\u{ff}"] {
            let mut server = DigestServer::new(Service::Client, Users::new(all.clone()), "nonce".to_owned());
            assert!(matches!(server.evaluate(b""), Ok(SaslAnswer::Challenge(_))));
            assert!(server.evaluate(token.as_bytes()).is_err(), "{token}");
            assert_eq!(server.evaluate(b""), Err(SaslError::OutOfTurn));
        }
    }
}
