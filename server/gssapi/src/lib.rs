//! Kerberos (GSS-API, RFC 2743) through the MIT library of the machine. The library is loaded when it is first
//! needed, so neither the build of a program with this crate nor a program without Kerberos logins requires it.
//!
//! All `unsafe` code of the project is in this crate. Each object of the library belongs to one value of this crate,
//! which frees it.

mod error;
mod ffi;

use std::ffi::{CStr, CString, c_int};
use std::fmt;
use std::ptr;
use std::sync::Arc;

pub use error::Error;
use ffi::{Buffer, Functions, Handle, KeyValue, KeyValues, Oid, OidSet, Usage};

/// Texts of one status that are read, at most.
const STATUS_TEXTS: usize = 8;
/// Longest name of a keytab in bytes, with `FILE:` and the terminating 0.
const KEYTAB_NAME_MAX: usize = 4096 + 8;

/// The loaded library.
#[derive(Clone)]
pub struct Kerberos(Arc<Functions>);

impl fmt::Debug for Kerberos {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Kerberos")
    }
}

impl Kerberos {
    /// # Errors
    /// The library is missing or too old.
    pub fn load() -> Result<Self, Error> {
        Functions::load().map(Arc::new).map(Self)
    }

    /// The default realm of `krb5.conf`.
    pub fn default_realm(&self) -> Option<String> {
        self.ask(|context| {
            let mut realm = ptr::null_mut();
            // SAFETY: the context is alive, and the function writes to the argument.
            if unsafe { (self.0.krb5_get_default_realm)(context, &raw mut realm) } != 0 {
                return None;
            }
            // SAFETY: on success the result is a string that ends with 0.
            let text = unsafe { CStr::from_ptr(realm) }.to_string_lossy().into_owned();
            // SAFETY: the string belongs to this context, and is not used after this.
            unsafe { (self.0.krb5_free_default_realm)(context, realm) };
            Some(text)
        })
    }

    /// The realm of the services of a host, if `krb5.conf` has it (`domain_realm`).
    pub fn realm_of(&self, host: &str) -> Option<String> {
        let host = CString::new(host).ok()?;
        self.ask(|context| {
            let mut realms = ptr::null_mut();
            // SAFETY: the context is alive, `host` ends with 0, and the function writes to the last argument.
            if unsafe { (self.0.krb5_get_host_realm)(context, host.as_ptr(), &raw mut realms) } != 0 {
                return None;
            }
            // SAFETY: on success the result is a list of at least one string, and null follows the last.
            let first = unsafe { *realms };
            // SAFETY: each string ends with 0.
            let realm = unsafe { CStr::from_ptr(first) }.to_string_lossy().into_owned();
            // SAFETY: the list belongs to this context, and is not used after this.
            unsafe { (self.0.krb5_free_host_realm)(context, realms) };
            // An empty realm means that the KDC must be asked.
            Some(realm).filter(|realm| !realm.is_empty())
        })
    }

    /// The default keytab of the machine: `KRB5_KTNAME`, or the one of `krb5.conf`.
    fn default_keytab(&self) -> Option<String> {
        self.ask(|context| {
            let mut name = [0_u8; KEYTAB_NAME_MAX];
            // SAFETY: the context is alive, and the function writes no more than the given length.
            let failed = unsafe {
                (self.0.krb5_kt_default_name)(context, name.as_mut_ptr().cast(), KEYTAB_NAME_MAX as c_int)
            };
            let name = CStr::from_bytes_until_nul(&name).ok()?;
            (failed == 0).then(|| name.to_string_lossy().into_owned())
        })
    }

    /// Reads one of the settings of the library.
    fn ask(&self, question: impl FnOnce(Handle) -> Option<String>) -> Option<String> {
        let mut context = ptr::null_mut();
        // SAFETY: the function writes to the argument.
        if unsafe { (self.0.krb5_init_context)(&raw mut context) } != 0 {
            return None;
        }
        let answer = question(context);
        // SAFETY: no value of this context is used after this.
        unsafe { (self.0.krb5_free_context)(context) };
        answer
    }

    /// Loads the keys of `principal` from `keytab`, or from the default one of the machine.
    ///
    /// # Errors
    /// The keytab has no such keys.
    pub fn acceptor(&self, principal: &str, keytab: Option<&str>) -> Result<Acceptor, Error> {
        let store = keytab.map(|path| entry(c"keytab", path)).transpose()?;
        self.credential(Some(principal), Usage::Accept, store.as_slice()).map(Arc::new).map(Acceptor)
    }

    /// Prepares a login to the principal `service` with the tickets of `account`. Contacts no other host before the
    /// first step.
    pub fn initiator(&self, account: Account, service: &str) -> Initiator {
        Initiator {
            context: SecurityContext { kerberos: self.clone(), handle: ptr::null_mut() },
            credential: None,
            account,
            service: service.to_owned(),
        }
    }

    /// Makes sure that `account` has tickets. Blocks, because the KDC may be asked for them.
    ///
    /// # Errors
    /// There are no tickets, and none can be obtained.
    pub fn log_in(&self, account: &Account) -> Result<(), Error> {
        self.tickets(account).map(drop)
    }

    /// Loads tickets from the first source that has some. Tickets obtained with keys are cached in memory, for all
    /// logins of one principal.
    fn tickets(&self, account: &Account) -> Result<Credential, Error> {
        let mut failure = Error::Failed("no tickets are asked for".to_owned());
        for source in &account.tickets {
            match self.tickets_from(source, account.principal.as_deref()) {
                Ok(credential) => return Ok(credential),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    fn tickets_from(&self, source: &Tickets, principal: Option<&str>) -> Result<Credential, Error> {
        let store: Vec<_> = match source {
            Tickets::Cache(file) => {
                file.iter().map(|file| entry(c"ccache", file)).collect::<Result<_, _>>()?
            }
            Tickets::Keytab(file) => {
                // By default the library uses another keytab for clients than Java does.
                let file = file.clone().or_else(|| self.default_keytab()).unwrap_or_default();
                let cache = format!("MEMORY:{}", principal.unwrap_or(&file));
                vec![entry(c"client_keytab", &file)?, entry(c"ccache", &cache)?]
            }
        };
        self.credential(principal, Usage::Initiate, &store)
    }

    fn credential(
        &self,
        principal: Option<&str>,
        usage: Usage,
        store: &[(&'static CStr, CString)],
    ) -> Result<Credential, Error> {
        let name = principal.map(|principal| self.import(principal)).transpose()?;
        let elements: Vec<KeyValue> =
            store.iter().map(|(key, value)| KeyValue { key: key.as_ptr(), value: value.as_ptr() }).collect();
        let store = KeyValues { count: elements.len() as u32, elements: elements.as_ptr() };
        let mechanism = Oid::mechanism();
        let mechanisms = OidSet { count: 1, elements: &raw const mechanism };
        let (mut minor, mut handle, mut seconds_left) = (0, ptr::null_mut(), 0);
        // Asking for the lifetime makes the library obtain the tickets now. Keys have no lifetime.
        let lifetime = match usage {
            Usage::Initiate => &raw mut seconds_left,
            Usage::Accept => ptr::null_mut(),
        };
        // SAFETY: all arguments are created above and live longer than the call, or are null where the function
        // allows that.
        let major = unsafe {
            (self.0.gss_acquire_cred_from)(
                &raw mut minor,
                name.as_ref().map_or(ptr::null_mut(), |name| name.handle),
                0,
                &raw const mechanisms,
                usage as c_int,
                if elements.is_empty() { ptr::null() } else { &raw const store },
                &raw mut handle,
                ptr::null_mut(),
                lifetime,
            )
        };
        self.check(major, minor)?;
        let credential = Credential { kerberos: self.clone(), handle };
        match usage {
            // The library returns expired tickets without an error.
            Usage::Initiate if seconds_left == 0 => Err(Error::Failed("the tickets have expired".to_owned())),
            _ => Ok(credential),
        }
    }

    fn import(&self, principal: &str) -> Result<Name<'_>, Error> {
        let (mut minor, mut name) = (0, Name { kerberos: self, handle: ptr::null_mut() });
        let (text, kind) = (Buffer::of(principal.as_bytes()), Oid::principal());
        // SAFETY: as in `credential`.
        let major = unsafe {
            (self.0.gss_import_name)(&raw mut minor, &raw const text, &raw const kind, &raw mut name.handle)
        };
        self.check(major, minor).map(|()| name)
    }

    fn check(&self, major: u32, minor: u32) -> Result<(), Error> {
        if matches!(major, ffi::COMPLETE | ffi::CONTINUE_NEEDED) {
            return Ok(());
        }
        let texts = [major, minor].into_iter().zip(ffi::STATUS_KINDS);
        let texts: Vec<String> = texts.flat_map(|(status, kind)| self.texts(status, kind)).collect();
        Err(Error::Failed(texts.join(": ")))
    }

    fn texts(&self, status: u32, kind: c_int) -> Vec<String> {
        let (mut texts, mut more) = (Vec::new(), 0);
        while status != 0 && texts.len() < STATUS_TEXTS {
            let (mut minor, mut text) = (0, Output::new(self));
            let mechanism = Oid::mechanism();
            // SAFETY: as in `credential`.
            let major = unsafe {
                (self.0.gss_display_status)(
                    &raw mut minor,
                    status,
                    kind,
                    &raw const mechanism,
                    &raw mut more,
                    &raw mut text.buffer,
                )
            };
            if major != ffi::COMPLETE {
                break;
            }
            texts.push(String::from_utf8_lossy(text.bytes()).into_owned());
            if more == 0 {
                break;
            }
        }
        texts
    }
}

/// One setting for credentials.
fn entry(key: &'static CStr, value: &str) -> Result<(&'static CStr, CString), Error> {
    CString::new(value).map(|value| (key, value)).map_err(|_| Error::Name("the path of keys or tickets"))
}

/// Bytes that the library allocated.
struct Output<'a> {
    kerberos: &'a Kerberos,
    buffer: Buffer,
}

impl<'a> Output<'a> {
    const fn new(kerberos: &'a Kerberos) -> Self {
        Self { kerberos, buffer: Buffer::EMPTY }
    }

    const fn bytes(&self) -> &[u8] {
        if self.buffer.value.is_null() {
            return &[];
        }
        // SAFETY: the library wrote both fields, and frees the memory only when `self` is dropped.
        unsafe { std::slice::from_raw_parts(self.buffer.value.cast(), self.buffer.length) }
    }
}

impl Drop for Output<'_> {
    fn drop(&mut self) {
        // SAFETY: the buffer is empty or belongs to this library, and is not used after this.
        unsafe { (self.kerberos.0.gss_release_buffer)(&mut 0, &raw mut self.buffer) };
    }
}

struct Name<'a> {
    kerberos: &'a Kerberos,
    handle: Handle,
}

impl Name<'_> {
    fn text(&self) -> Result<String, Error> {
        let (mut minor, mut text) = (0, Output::new(self.kerberos));
        // SAFETY: as in `Kerberos::credential`.
        let major = unsafe {
            (self.kerberos.0.gss_display_name)(
                &raw mut minor,
                self.handle,
                &raw mut text.buffer,
                ptr::null_mut(),
            )
        };
        self.kerberos.check(major, minor)?;
        String::from_utf8(text.bytes().to_vec()).map_err(|_| Error::Name("the client's principal"))
    }
}

impl Drop for Name<'_> {
    fn drop(&mut self) {
        // SAFETY: the value is null or belongs to this library, and is not used after this.
        unsafe { (self.kerberos.0.gss_release_name)(&mut 0, &raw mut self.handle) };
    }
}

struct Credential {
    kerberos: Kerberos,
    handle: Handle,
}

// SAFETY: the library locks a credential while it uses it, so threads may share one.
unsafe impl Send for Credential {}
// SAFETY: as above.
unsafe impl Sync for Credential {}

impl Drop for Credential {
    fn drop(&mut self) {
        // SAFETY: every context that uses the credential holds a reference to it, so none is left.
        unsafe { (self.kerberos.0.gss_release_cred)(&mut 0, &raw mut self.handle) };
    }
}

/// The context of a login, on either side. Null until the first token.
struct SecurityContext {
    kerberos: Kerberos,
    handle: Handle,
}

// SAFETY: a context is not bound to a thread.
unsafe impl Send for SecurityContext {}
// SAFETY: all calls of the library with a context need `&mut`.
unsafe impl Sync for SecurityContext {}

impl SecurityContext {
    fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let (mut minor, mut wrapped, message) = (0, Output::new(&self.kerberos), Buffer::of(message));
        // SAFETY: as in `Kerberos::credential`. The function returns an error for a null context.
        let major = unsafe {
            (self.kerberos.0.gss_wrap)(
                &raw mut minor,
                self.handle,
                0,
                0,
                &raw const message,
                ptr::null_mut(),
                &raw mut wrapped.buffer,
            )
        };
        self.kerberos.check(major, minor).map(|()| wrapped.bytes().to_vec())
    }

    fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let (mut minor, mut plain, message) = (0, Output::new(&self.kerberos), Buffer::of(message));
        // SAFETY: as in `wrap`.
        let major = unsafe {
            (self.kerberos.0.gss_unwrap)(
                &raw mut minor,
                self.handle,
                &raw const message,
                &raw mut plain.buffer,
                ptr::null_mut(),
                ptr::null_mut(),
            )
        };
        self.kerberos.check(major, minor).map(|()| plain.bytes().to_vec())
    }
}

impl Drop for SecurityContext {
    fn drop(&mut self) {
        // SAFETY: the value is null or belongs to this library, and is not used after this.
        unsafe { (self.kerberos.0.gss_delete_sec_context)(&mut 0, &raw mut self.handle, ptr::null_mut()) };
    }
}

/// A service that clients may log in to.
#[derive(Clone)]
pub struct Acceptor(Arc<Credential>);

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Acceptor")
    }
}

impl Acceptor {
    /// Begins the login of one client.
    pub fn context(&self) -> Context {
        let kerberos = self.0.kerberos.clone();
        Context { context: SecurityContext { kerberos, handle: ptr::null_mut() }, service: self.0.clone() }
    }
}

/// The server's side of the login of one client.
pub struct Context {
    context: SecurityContext,
    service: Arc<Credential>,
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Context")
    }
}

/// The result of a token of the other side.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Step {
    /// The answer for the other side, unless it is empty.
    pub answer: Vec<u8>,
    /// The principal of the other side, `name@REALM`, once it is authenticated.
    pub peer: Option<String>,
}

impl Context {
    /// Handles the next token of the client.
    ///
    /// # Errors
    /// The token is not valid, or the client is anonymous.
    pub fn step(&mut self, token: &[u8]) -> Result<Step, Error> {
        let kerberos = &self.service.kerberos;
        let mut client = Name { kerberos, handle: ptr::null_mut() };
        let (mut minor, mut flags, mut answer) = (0, 0, Output::new(kerberos));
        let token = Buffer::of(token);
        // SAFETY: as in `Kerberos::credential`. The context is null or the result of an earlier call, as the function
        // requires.
        let major = unsafe {
            (kerberos.0.gss_accept_sec_context)(
                &raw mut minor,
                &raw mut self.context.handle,
                self.service.handle,
                &raw const token,
                ptr::null(),
                &raw mut client.handle,
                ptr::null_mut(),
                &raw mut answer.buffer,
                &raw mut flags,
                ptr::null_mut(),
                ptr::null_mut(),
            )
        };
        kerberos.check(major, minor)?;
        if flags & ffi::FLAG_ANONYMOUS != 0 {
            return Err(Error::Failed("the client is anonymous".to_owned()));
        }
        let peer = (major == ffi::COMPLETE).then(|| client.text()).transpose()?;
        Ok(Step { answer: answer.bytes().to_vec(), peer })
    }

    /// Signs `message` for the client.
    ///
    /// # Errors
    /// The login is not complete.
    pub fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.context.wrap(message)
    }

    /// Verifies a signed message of the client.
    ///
    /// # Errors
    /// The signature is wrong.
    pub fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.context.unwrap(message)
    }
}

/// The account of a login.
#[derive(Clone, Debug)]
pub struct Account {
    /// `None` for the owner of the tickets or keys.
    pub principal: Option<String>,
    /// The sources of tickets, tried in this order.
    pub tickets: Vec<Tickets>,
}

#[derive(Clone, Debug)]
pub enum Tickets {
    /// Tickets from the KDC, with the keys in this file or in the default keytab of the machine.
    Keytab(Option<String>),
    /// Existing tickets from `kinit`, in this cache or in the default one of the user.
    Cache(Option<String>),
}

/// The client's side of a login to a service.
pub struct Initiator {
    context: SecurityContext,
    credential: Option<Credential>,
    account: Account,
    service: String,
}

impl fmt::Debug for Initiator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Initiator({:?} to {})", self.account, self.service)
    }
}

impl Initiator {
    /// Handles the next token of the service; there is none at first. Blocks, because the KDC may be asked for
    /// tickets.
    ///
    /// # Errors
    /// There are no tickets, or the service cannot prove its identity.
    pub fn step(&mut self, token: &[u8]) -> Result<Step, Error> {
        let kerberos = self.context.kerberos.clone();
        let credential = match self.credential.take() {
            Some(credential) => credential,
            None => kerberos.tickets(&self.account)?,
        };
        let service = kerberos.import(&self.service)?;
        let (mut minor, mut answer, token) = (0, Output::new(&kerberos), Buffer::of(token));
        let mechanism = Oid::mechanism();
        // SAFETY: as in `Context::step`.
        let major = unsafe {
            (kerberos.0.gss_init_sec_context)(
                &raw mut minor,
                credential.handle,
                &raw mut self.context.handle,
                service.handle,
                &raw const mechanism,
                ffi::FLAG_MUTUAL | ffi::FLAG_INTEGRITY,
                0,
                ptr::null(),
                &raw const token,
                ptr::null_mut(),
                &raw mut answer.buffer,
                ptr::null_mut(),
                ptr::null_mut(),
            )
        };
        self.credential = Some(credential);
        kerberos.check(major, minor)?;
        let peer = (major == ffi::COMPLETE).then(|| self.service.clone());
        Ok(Step { answer: answer.bytes().to_vec(), peer })
    }

    /// Signs `message` for the service.
    ///
    /// # Errors
    /// The login is not complete.
    pub fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.context.wrap(message)
    }

    /// Verifies a signed message of the service.
    ///
    /// # Errors
    /// The signature is wrong.
    pub fn unwrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.context.unwrap(message)
    }
}
