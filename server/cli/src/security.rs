//! The TLS and SASL settings and `jute.maxbuffer`, from the same properties and files as the client of upstream.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use zk_core::sasl::Service;
use zk_server::config::client::load;
use zk_server::config::sasl::{ClientLoginConfig, ClientLoginMethod};
use zk_server::login::ClientLogin;
use zk_server::tls::TlsClient;

use crate::client::{LoginSettings, Security};
use crate::options::Properties;
use crate::output::complain;

/// Reads the files that the properties name.
///
/// # Errors
/// All faults, one a line.
pub(crate) fn read(properties: Properties) -> Result<Security, String> {
    let read = load(properties.file, properties.defines)
        .map_err(|faults| faults.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))?;
    for warning in &read.login_warnings {
        complain(&format!("Warning: {warning}"));
    }

    let tls = read.tls.as_ref().map(TlsClient::load).transpose();
    let tls = tls.map_err(|error| format!("zookeeper.{error:#}"))?;
    let login = read.login.map(|login| read_login(&login, read.krb5_config)).transpose()?;
    Ok(Security { tls, login, super_login: read.super_login, max_buffer: read.max_buffer })
}

fn read_login(config: &ClientLoginConfig, krb5_config: Option<String>) -> Result<LoginSettings, String> {
    if let (ClientLoginMethod::Kerberos { .. }, Some(file)) = (&config.proof, krb5_config) {
        return Err(begin_again(&file));
    }
    let proof = ClientLogin::load(&config.proof, Service::Client).map_err(|error| format!("{error:#}"))?;
    Ok(LoginSettings { proof, canonicalize: config.canonicalize })
}

/// Starts this program again with `KRB5_CONFIG`, which tells the Kerberos library its `krb5.conf`. A program cannot
/// safely change its own environment. Returns only if that fails, and why.
fn begin_again(krb5_config: &str) -> String {
    let error = match std::env::current_exe() {
        Ok(program) => {
            Command::new(program).args(std::env::args_os().skip(1)).env("KRB5_CONFIG", krb5_config).exec()
        }
        Err(error) => error,
    };
    format!("java.security.krb5.conf: KRB5_CONFIG={krb5_config} cannot be set: {error}")
}
