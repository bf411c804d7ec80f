//! The text that local mode prints when the ensemble serves: its addresses, and commands to try.

use std::path::Path;

use zk_crd::ZkEnsemble;
use zk_plan::{AUTHORITY, Address, Layout, Objects, SUPER_PASSWORD_FILE, client_secret};

/// The command for the command line client. It is in the directory of this program, or in a directory of `$PATH`.
fn shell() -> String {
    let beside = std::env::current_exe().map(|program| program.with_file_name("zk-cli"));
    let Some(beside) = beside.ok().filter(|program| program.exists()) else { return "zk-cli".to_owned() };
    let here = std::env::current_dir().unwrap_or_default();
    beside.strip_prefix(here).unwrap_or(&beside).display().to_string()
}

/// The text, which has several lines.
pub(super) fn text(ensemble: &ZkEnsemble, file: &Path, layout: &Layout, objects: &Objects) -> String {
    let addresses: Vec<&Address> = objects.members.iter().map(|member| &member.address).collect();
    let join = |one: fn(&Address) -> String, by: &str| {
        addresses.iter().map(|address| one(address)).collect::<Vec<_>>().join(by)
    };
    let clients = join(|at| format!("{}:{}", at.host, at.client_port), ",");
    let admins = join(|at| format!("http://{}:{}/commands", at.host, at.admin_port), "\n               ");
    let mut secure = String::new();
    if let Some(secret) = client_secret(ensemble) {
        let servers = join(|at| format!("{}:{}", at.host, at.secure_port), ",");
        let directory = layout.secret_directory(&secret).unwrap_or_default();
        secure = format!("\n    with TLS   {servers}\n    CA         {directory}/{AUTHORITY}");
    }
    let (mut login, mut kazoo_login) = (String::new(), String::new());
    if ensemble.spec.auth.as_ref().is_some_and(|auth| auth.required) {
        let password = layout.token_file().unwrap_or_default();
        login = format!(" -Dzookeeper.{SUPER_PASSWORD_FILE}={password}");
        kazoo_login = format!(", auth_data=[('digest', 'super:' + open('{password}').read().strip())]");
    }
    let first = addresses.first().copied();
    let (client, admin) = first.map_or((0, 0), |at| (at.client_port, at.admin_port));
    let root = match layout {
        Layout::Machine { root, .. } => root.as_str(),
        Layout::Cluster { .. } => "",
    };
    format!(
        "ready: {name} serves with {count} members
    connect    {clients}{secure}
    admin      {admins}
    logs       {root}/{name}-ID/server.log
    try
      {shell} -server {clients}{login}
      python3 -c \"from kazoo.client import KazooClient as K; k = K('{clients}'{kazoo_login}); k.start(); print(k.get_children('/'))\"
      curl -s http://127.0.0.1:{admin}/commands/member
      echo srvr | nc 127.0.0.1 {client}
    then edit {file} (spec.replicas, a config key, the image, the annotation
    zkensemble.dev/restartedAt) and watch the members follow. Ctrl-C drains and stops everything.",
        shell = shell(),
        name = ensemble.name(),
        count = addresses.len(),
        file = file.display(),
    )
}
