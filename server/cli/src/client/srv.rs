//! Finds the servers of a `dns-srv://` connect string (upstream `DnsSrvHostProvider`).

use hickory_resolver::Resolver;
use hickory_resolver::proto::rr::RData;
use tokio::runtime::Builder;

/// The targets of the SRV records of `name`, with their ports. As upstream, this ignores priorities and weights.
///
/// The name servers, search domains, timeouts and attempts are those of `/etc/resolv.conf`.
///
/// # Errors
/// The lookup failed, or no record names a server.
pub(super) fn lookup(name: &str) -> Result<Vec<(String, u16)>, String> {
    let failed = |cause: &dyn std::fmt::Display| format!("DNS SRV lookup failed for {name}: {cause}");
    let runtime = Builder::new_current_thread().enable_all().build().map_err(|error| failed(&error))?;
    let answer = runtime.block_on(async { Resolver::builder_tokio()?.build()?.srv_lookup(name).await });
    let answer = match answer {
        Ok(answer) => answer,
        Err(error) if error.is_no_records_found() => return Err(failed(&"that name has no SRV records")),
        Err(error) => return Err(failed(&error)),
    };

    let mut servers = Vec::new();
    for record in answer.answers() {
        // The target "." says that there is no such service.
        if let RData::SRV(srv) = &record.data
            && !srv.target.is_root()
            && srv.port > 0
        {
            servers.push((srv.target.to_ascii().trim_end_matches('.').to_owned(), srv.port));
        }
    }

    if servers.is_empty() {
        return Err(failed(&"no SRV record has a host and a port"));
    }
    Ok(servers)
}
