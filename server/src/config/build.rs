//! Builds [`Config`] from the properties of all sources, and decides the id of this server and the members
//! with which it starts.
//!
//! A wrong value does not end the reading, unless `dataDir` is missing: each `read_*` function records the
//! error in [`Settings`] and goes on, so that a user sees the other errors too. [`load`] never returns a
//! configuration with an error.

use std::path::{Path, PathBuf};
use std::time::Duration;

use zk_core::config::{
    Configurations, EpochSpan, HostPort, Membership, OnUnusable, PeerConfig, Rules, SyncLimits, Timing,
};
use zk_core::intake::IntakeLimits;
use zk_jute::ServerId;
use zk_store::{Compression, FileDisk, MemberFiles};

use super::client_ports::{OwnLine, check_client_ports, read_plain_address, read_secure_address};
use super::ensemble::{
    belongs_to_another_server, check_membership, is_distributed, read_ensemble_ids, read_members, read_my_id,
};
use super::environment::Sources;
use super::home::Home;
use super::java_paths::check_java_spelling;
use super::memory::{MemorySettings, read_memory};
use super::metrics::read_metrics;
use super::pauses::read_pauses;
use super::properties::{self, Property, PropertyOrigin};
use super::reloadable::{Live, read_reloadable};
use super::rules::{check_id, read_node_types, read_rules};
use super::sasl::read_sasl;
use super::settings::{AdminConfig, ClientPortConfig, Config, NetConfig, StorageConfig};
use super::source::{Diagnostic, Settings, read_text};
use super::throttle::read_throttle;
use super::tls::{admin_lacks_store, read_protection};
use super::tls_side::Side;
use super::{follow, members, written_list};

/// `electionPortBindRetry` unless it is set.
const DEFAULT_BIND_RETRIES: i64 = 3;
/// Largest `jute.maxbuffer` that is used, bytes: lengths are added up below 2^31.
const BUFFER_MAX: i64 = i32::MAX as i64 / 4;

/// `snapshot.compression.method`.
const COMPRESSIONS: [(&str, Compression); 2] = [("gz", Compression::Gzip), ("snappy", Compression::Snappy)];

/// The setting that tools need to read files: whether `emulate353TTLNodes` is on together with
/// `extendedTypesEnabled`, by `-D` or the environment.
///
/// # Errors
/// A value that is neither true nor false.
pub fn knows_old_ttls(sources: &Sources) -> Result<bool, Vec<Diagnostic>> {
    let mut settings =
        Settings::without_key_checks(PropertyOrigin::whole("-D"), sources.properties_outside_the_file());
    let (_, old_ttls) = read_node_types(&mut settings);
    if settings.errors.is_empty() { Ok(old_ttls) } else { Err(settings.errors) }
}

/// Properties that only clients use: the principal that a client expects of its server, and the version of
/// its library. The flags of a JVM may contain them on a server too.
fn is_for_clients(key: &str) -> bool {
    matches!(key, "zookeeper.server.principal" | "zookeeper.server.realm" | "zookeeper.version")
}

/// A valid configuration with its warnings.
#[derive(Debug)]
pub struct LoadedConfig {
    pub config: Config,
    pub warnings: Vec<Diagnostic>,
}

/// Reads and checks the whole configuration. Returns all errors at once, each with its place.
pub fn load(sources: &Sources) -> Result<LoadedConfig, Vec<Diagnostic>> {
    load_text(sources, &text_of(sources)?)
}

/// As [`load`], with `text` as the file.
pub(super) fn load_text(sources: &Sources, text: &str) -> Result<LoadedConfig, Vec<Diagnostic>> {
    let mut all = properties_with(sources, text);
    let overlay = follow::split_off(&mut all);

    let build_checked = |all: Vec<Property>| {
        let mut settings = settings_of(sources, all);
        match build(&mut settings, sources, text.to_owned()) {
            Some(config) if settings.errors.is_empty() => {
                Ok(LoadedConfig { config, warnings: settings.warnings })
            }
            _ => Err(settings.errors),
        }
    };

    // The member's own configuration decides whether the `follow.*` settings apply. If they do, it is built
    // again.
    let mut loaded = build_checked(all.clone())?;
    if let Some(following) = follow::apply(&loaded.config, &mut all, overlay)? {
        // The record of the member's own list is needed after the promotion.
        let written_list = loaded.config.storage.written_list;
        loaded = build_checked(all)?;
        loaded.config.storage.written_list = written_list;
        loaded.config.following = Some(following);
    }
    Ok(loaded)
}

/// As [`load`], for a command that only connects to a client port. Its user may lack the flags of the server,
/// or the right to read `myid` and secrets.
///
/// # Errors
/// All errors, if they leave no client port.
pub fn load_for_client_port(sources: &Sources) -> Result<Config, Vec<Diagnostic>> {
    let (mut settings, initial_text) = settings_without_follow(sources)?;
    let Some(mut config) = build(&mut settings, sources, initial_text) else { return Err(settings.errors) };

    if config.ensemble.is_some() && config.storage.my_id.is_none() {
        // Without the id, the address of a server line may be that of another member.
        config.client.address = read_plain_address(&mut settings, None);
        config.protection.secure_client_port = read_secure_address(&mut settings, None);
    }

    let has_port = config.client.address.is_some() || config.protection.secure_client_port.is_some();
    if has_port || settings.errors.is_empty() { Ok(config) } else { Err(settings.errors) }
}

/// The value of one key as it is written. Other keys may be wrong, and `myid` may be missing.
///
/// # Errors
/// The file cannot be read, or the value cannot be decoded.
pub fn written_value(sources: &Sources, key: &str) -> Result<Option<String>, Vec<Diagnostic>> {
    let (mut settings, _) = settings_without_follow(sources)?;
    settings.errors.clear();
    settings.refuse_garbled(key);
    if settings.errors.is_empty() { Ok(settings.text(key)) } else { Err(settings.errors) }
}

/// The settings without `follow.*`, and the text of the file.
fn settings_without_follow(sources: &Sources) -> Result<(Settings, String), Vec<Diagnostic>> {
    let initial_text = text_of(sources)?;
    let mut all = properties_with(sources, &initial_text);
    follow::split_off(&mut all);
    Ok((settings_of(sources, all), initial_text))
}

pub(super) fn file_name(sources: &Sources) -> String {
    sources.file.as_ref().map_or_else(|| "without --config".to_owned(), |file| file.display().to_string())
}

/// The text of the file.
pub(super) fn text_of(sources: &Sources) -> Result<String, Vec<Diagnostic>> {
    sources.file.as_deref().map_or(Ok(String::new()), read_text)
}

/// The properties of all sources, with `text` as the file.
pub(super) fn properties_with(sources: &Sources, text: &str) -> Vec<Property> {
    let mut all = sources.properties_outside_the_file();
    all.retain(|property| !is_for_clients(&property.key));
    all.extend(properties::parse(&file_name(sources), text));
    all
}

pub(super) fn settings_of(sources: &Sources, all: Vec<Property>) -> Settings {
    let file = PropertyOrigin::whole(&file_name(sources));
    let lines: Vec<Property> =
        all.iter().filter(|property| property.origin.source == file.source).cloned().collect();

    let mut settings = Settings::new(file, all);
    sources.warn_of_differences(&lines, &mut settings);
    settings.java_properties = sources.java_properties();
    sources.report_hidden(&mut settings);
    sources.report_misspelled_flags(&mut settings);
    sources.warn_of_unused(&mut settings);
    settings
}

/// `None` only together with an error in `settings`. Errors and warnings are recorded in the order of the
/// calls here.
fn build(settings: &mut Settings, sources: &Sources, initial_text: String) -> Option<Config> {
    let tick_ms = settings.number("tickTime").unsigned_abs();
    let mut storage = read_storage(settings)?;

    let members_in_file =
        read_members(settings).map(|members| Home::moved(members, sources.namespace.as_deref()));
    let member_files = read_member_files(settings, sources, &storage.data_dir);

    // With `data.unusable=wait`, the data of another server must not prevent the start. That data may be of
    // another ensemble, so this member ignores the `myid` and the lists of members in it.
    let waits_if_unusable = read_on_unusable(settings) == OnUnusable::Wait;
    let has_foreign_data =
        waits_if_unusable && sources.my_id.is_some_and(|id| belongs_to_another_server(&storage.data_dir, id));
    let own_files = if has_foreign_data {
        member_files.as_ref().and_then(|files| files.without_data_dir())
    } else {
        member_files.clone()
    };

    // The lists that a reconfiguration has stored may replace the members in the file. The operator gives
    // each pod both of these settings, which shows that no person has written the file.
    let is_from_operator = waits_if_unusable && settings.raw("dynamicConfigFile").is_some();
    let mut members = members_in_file.clone().map(Configurations::only);
    let choice = own_files
        .map(|files| written_list::choose(settings, &files, &mut members, is_from_operator))
        .unwrap_or_default();
    storage.written_list = choice.written;
    let committed = members.as_ref().map(|members| &*members.committed);
    let standalone_enabled = settings.flag("standaloneEnabled");
    let distributed = is_distributed(settings, committed, standalone_enabled);

    // Only a standalone server may lack an id. It then uses 1, as upstream does in its session ids.
    let configured_id = if has_foreign_data {
        sources.my_id
    } else {
        read_my_id(settings, &storage.data_dir, sources.my_id, distributed)
    };
    let my_id = configured_id.unwrap_or(ServerId(1));

    // A copied volume lists the pods of the original ensemble, which this member must not dial.
    let home = members_in_file.as_ref().and_then(Home::of);
    let copy_with_own_hosts = committed.and_then(|members| home.as_ref()?.adopt(members, my_id));

    // A member that no reconfiguration has added yet has its line only in the file.
    let committed_line =
        copy_with_own_hosts.as_ref().or(committed).and_then(|members| members.line(my_id).cloned());
    let line_in_file = members_in_file.as_ref().and_then(|members| members.line(my_id).cloned());
    if distributed
        && configured_id.is_some()
        && let Some(members) = committed
    {
        check_membership(settings, members, my_id, line_in_file.is_some());
    }
    let own_line = committed_line.or(line_in_file);

    let is_reconfigured = members_in_file.as_ref() != committed;
    let own = own_line.as_ref().map(|line| OwnLine { line, is_reconfigured });
    let client = read_client(settings, own);
    let secure_address = read_secure_address(settings, own);

    storage.my_id = configured_id;
    storage.members_version = committed.map_or(0, |members| members.version);
    storage.line_with_ports.clone_from(&own_line);

    // A standalone server may have a server line too, but it belongs to no ensemble.
    let (members, own_line, member_files) =
        if distributed { (members, own_line, member_files) } else { (None, None, None) };
    storage.member_files = member_files;
    let ensemble = members
        .as_ref()
        .map(|members| copy_with_own_hosts.unwrap_or_else(|| Membership::clone(&members.committed)));

    let (init_limit, sync_limit) = read_init_and_sync_limits(settings, distributed);
    let net = read_net(settings, tick_ms, init_limit);

    let mut tls = settings.tls_sides(secure_address.is_some());
    let protection = read_protection(settings, secure_address, distributed);
    tls.quorum |= protection.admin_offer.as_ref().is_some_and(|offer| offer.side == Side::Quorum);
    settings.warn_of_unused_tls_keys(tls, protection.client_after_reconfig.is_some());
    sources.warn_of_tls_flags(settings, tls);
    check_client_ports(settings, client.address.as_ref(), protection.secure_client_port.as_ref());

    let memory = read_memory(settings);
    let mut rules = read_rules(settings, &client, tls);
    rules.x509 |= protection.client_after_reconfig.is_some();
    let peer = read_peer(settings, tick_ms, (init_limit, sync_limit), members, my_id, rules, memory);
    super::rules::check_confinement(settings, &peer.rules, sources.namespace.is_some());
    check_id(settings, my_id, &peer.rules);

    storage.asks_voters = ensemble.as_ref().is_some_and(|all| all.voters().any(|id| id != my_id));
    storage.heals = storage.asks_voters && peer.on_unusable != OnUnusable::Exit;

    // There is only one algorithm, so the value is only checked.
    settings.choice("electionAlg", &[("3", 3)]);

    Some(Config {
        file: sources.file.clone(),
        my_id,
        ensemble,
        own_line,
        home,
        auto_session_secret: settings.flag("autoSessionSecret"),
        following: None,
        overruled: choice.overruled,
        peer,
        memory,
        storage,
        client,
        net,
        protection,
        sasl: read_sasl(settings, distributed),
        super_password_file: settings.text(super::SUPER_PASSWORD_FILE).map(PathBuf::from),
        admin: read_admin(settings),
        metrics: read_metrics(settings),
        pauses: read_pauses(settings),
        live: Live::new(read_reloadable(settings, tick_ms, &initial_text)),
        initial_text,
    })
}

/// Where a reconfiguration stores the members. `None` without a configuration file, or without
/// `reconfigEnabled`.
fn read_member_files(
    settings: &mut Settings,
    sources: &Sources,
    data_dir: &Path,
) -> Option<MemberFiles<FileDisk>> {
    let file = sources.file.as_ref()?;
    if !settings.flag("reconfigEnabled") {
        return None;
    }
    Some(members::files(file, data_dir))
}

fn read_storage(settings: &mut Settings) -> Option<StorageConfig> {
    let Some(data_dir) = settings.text("dataDir").map(PathBuf::from) else {
        settings.missing("dataDir", "a directory for snapshots and myid");
        return None;
    };
    check_java_spelling(settings, "dataDir");
    check_java_spelling(settings, "dataLogDir");

    let log_limit_kib = settings.number_or_off("txnLogSizeLimitInKb");
    let force_sync = !settings.disables_protection("forceSync", "no");
    if !force_sync {
        let text = "forceSync=no: acknowledged writes can be lost in a crash of the machine".to_owned();
        settings.warn(settings.place("forceSync"), text);
    }

    let max_buffer = read_max_buffer(settings);
    let extra_bytes =
        settings.number_if_set("jute.maxbuffer.extrasize").map_or(max_buffer.max(1024), usize_or_max);
    let (disk_low, disk_critical) = read_disk_limits(settings);
    let self_check_ms = settings.number_or_off("selfCheck.intervalMs");

    Some(StorageConfig {
        data_log_dir: settings.text("dataLogDir").map_or_else(|| data_dir.clone(), PathBuf::from),
        data_dir,
        create_dirs: settings.flag("datadir.autocreate"),
        db_autocreate: settings.flag("db.autocreate"),
        trust_empty_snapshot: settings.flag("snapshot.trust.empty"),
        prealloc_bytes: settings.number_or_off("preAllocSize") * 1024,
        log_size_limit: (log_limit_kib > 0).then(|| log_limit_kib * 1024),
        force_sync,
        fsync_warning: Duration::from_millis(settings.number("fsync.warningthresholdms").unsigned_abs()),
        max_record: max_buffer.saturating_add(extra_bytes),
        digest_enabled: settings.flag("digest.enabled"),
        compression: read_compression(settings),
        last_processed: settings.flag("serializeLastProcessedZxid.enabled"),
        my_id: None,
        asks_voters: false,
        heals: false,
        member_files: None,
        members_version: 0,
        written_list: None,
        line_with_ports: None,
        disk_low,
        disk_critical,
        restore_id: read_restore_id(settings),
        self_check_interval: (self_check_ms > 0).then(|| Duration::from_millis(self_check_ms)),
    })
}

/// The id becomes part of the name of a directory.
fn read_restore_id(settings: &mut Settings) -> Option<String> {
    const KEY: &str = "data.restoreId";
    let id = settings.text(KEY).filter(|id| !id.is_empty())?;
    if id.len() > 63 || !id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        settings.error(
            settings.place(KEY),
            format!("invalid value {id:?} for {KEY}: expected at most 63 letters, digits and '-'"),
        );
    }
    Some(id)
}

/// As upstream, an unknown method means no compression.
fn read_compression(settings: &mut Settings) -> Compression {
    const KEY: &str = "snapshot.compression.method";
    let Some(method) = settings.text(KEY) else { return Compression::None };
    let found = COMPRESSIONS.iter().find(|(name, _)| method.eq_ignore_ascii_case(name));
    if found.is_none() {
        settings.warn(
            settings.place(KEY),
            format!("{KEY}: {method:?} is neither gz nor snappy; no compression is used"),
        );
    }
    found.map_or(Compression::None, |(_, compression)| *compression)
}

fn read_on_unusable(settings: &mut Settings) -> OnUnusable {
    let choices = [("resync", OnUnusable::Resync), ("wait", OnUnusable::Wait), ("exit", OnUnusable::Exit)];
    settings.choice("data.unusable", &choices)
}

/// The limits for low and for critical free space; 0 disables a limit.
fn read_disk_limits(settings: &mut Settings) -> (Option<u64>, Option<u64>) {
    let mut bytes = |key: &str| settings.number_if_set(key).map(i64::unsigned_abs);
    let (low, critical) = (bytes("disk.lowBytes"), bytes("disk.criticalBytes"));
    if let (Some(low), Some(critical)) = (low, critical)
        && low < critical
    {
        let text = format!("disk.lowBytes {low} is less than disk.criticalBytes {critical}");
        settings.error(settings.place("disk.lowBytes"), text);
    }
    (low, critical)
}

fn read_max_buffer(settings: &mut Settings) -> usize {
    let asked = settings.number("jute.maxbuffer");
    if asked > BUFFER_MAX {
        let place = settings.place("jute.maxbuffer");
        settings.warn(place, format!("jute.maxbuffer={asked} is too high: {BUFFER_MAX} is used"));
    }
    usize_or_max(asked.min(BUFFER_MAX))
}

fn read_client(settings: &mut Settings, own: Option<OwnLine<'_>>) -> ClientPortConfig {
    let address = read_plain_address(settings, own);
    let backlog = settings.number("clientPortListenBacklog");
    ClientPortConfig {
        address,
        backlog: u32::try_from(backlog).ok(),
        max_buffer: read_max_buffer(settings),
        zone: settings.text("keeper.availabilityZone").unwrap_or_default(),
        outstanding_limit: usize_or_max(settings.number("globalOutstandingLimit")),
        sessionless_timeout: settings.number("nio.sessionlessCnxnTimeout").unsigned_abs(),
        throttle: read_throttle(settings),
        keep_alive: settings.flag("clientTcpKeepAlive"),
    }
}

/// `initLimit` and `syncLimit`, in ticks. Only an ensemble must set them.
fn read_init_and_sync_limits(settings: &mut Settings, distributed: bool) -> (u64, u64) {
    let mut limit = |key, standalone| {
        if distributed {
            settings.required(key)
        } else {
            settings.number_if_set(key).map_or(standalone, i64::unsigned_abs)
        }
    };
    (limit("initLimit", 10), limit("syncLimit", 5))
}

fn read_net(settings: &mut Settings, tick_ms: u64, init_limit: u64) -> NetConfig {
    let retries = read_bind_retries(settings);
    let connect_ticks = settings.number_or_off("connectToLearnerMasterLimit");
    let connect_ticks = if connect_ticks == 0 { init_limit } else { connect_ticks };

    NetConfig {
        listen_on_all_ips: settings.flag("quorumListenOnAllIPs"),
        bind_retries: u32::try_from(retries).ok().filter(|retries| *retries > 0),
        election_connect_timeout: Duration::from_millis(settings.number("cnxTimeout").unsigned_abs()),
        learner_connect_limit: Duration::from_millis(connect_ticks.saturating_mul(tick_ms)),
        observer_master_port: read_observer_master_port(settings),
        multi_address: settings.flag("multiAddress.enabled"),
        keep_alive: settings.flag("tcpKeepAlive"),
    }
}

fn read_observer_master_port(settings: &mut Settings) -> Option<u16> {
    let port = settings.number_or_off("observerMasterPort");
    u16::try_from(port).ok().filter(|port| *port > 0)
}

/// As upstream, 0 means no limit, and a negative number means the default.
fn read_bind_retries(settings: &mut Settings) -> i64 {
    let retries = settings.number("electionPortBindRetry");
    if retries >= 0 {
        return retries;
    }
    let place = settings.place("electionPortBindRetry");
    settings
        .warn(place, format!("electionPortBindRetry={retries} is below 0: {DEFAULT_BIND_RETRIES} is used"));
    DEFAULT_BIND_RETRIES
}

fn read_peer(
    settings: &mut Settings,
    tick_ms: u64,
    (init_limit, sync_limit): (u64, u64),
    membership: Option<Configurations>,
    my_id: ServerId,
    rules: Rules,
    memory: MemorySettings,
) -> PeerConfig {
    let snap_kib = settings.number("snapSizeLimitInKb");

    // Voters tell only each other about a new leader, so an observer has to ask. Upstream's interval grows to
    // a minute, and an ensemble may wait that long after an outage.
    let observes = membership.as_ref().is_some_and(|members| !members.committed.is_voter(my_id));
    let default_election_max_ms = if observes { 400 } else { 500 };

    PeerConfig {
        my_id,
        membership,
        ensemble_ids: read_ensemble_ids(settings),
        tick_ms,
        init_limit,
        sync_limit,
        timing: Timing::of(tick_ms, sync_limit),
        commit_log_count: usize_or_max(settings.number("commitLogCount")),
        log_sync_factor: settings.decimal("snapshotSizeFactor"),
        sync_limits: read_sync_limits(settings),
        snap_count: settings.number("snapCount").unsigned_abs(),
        snap_size_limit: if snap_kib > 0 { snap_kib.unsigned_abs() * 1024 } else { u64::MAX },
        snapshots_by_cost: settings.raw("snapCount").or(settings.raw("snapSizeLimitInKb")).is_none(),
        election_min_ms: settings.number("fastleader.minNotificationInterval").unsigned_abs(),
        election_max_ms: settings
            .number_if_set("fastleader.maxNotificationInterval")
            .map_or(default_election_max_ms, i64::unsigned_abs),
        election_finalize_ms: 200,
        epoch_wait_ms: u64::try_from(settings.number("leader.maxTimeToWaitForEpoch")).ok(),
        leader_serves: !settings.disables_protection("leaderServes", "no"),
        hold_connections: settings.flag("holdConnections"),
        observer_master: read_observer_master_port(settings).is_some(),
        on_unusable: read_on_unusable(settings),
        epoch_span: EpochSpan::default(),
        memory: memory.budget(),
        intake: IntakeLimits::default(),
        seed: rand_seed(my_id),
        rules,
    }
}

fn read_sync_limits(settings: &mut Settings) -> SyncLimits {
    let mut read = |key| usize_or_max(settings.number(key));
    SyncLimits {
        snapshots: read("leader.maxConcurrentSnapSyncs"),
        diffs: read("leader.maxConcurrentDiffSyncs"),
    }
}

/// The seed of the core's random numbers. It differs between members and between starts. Its quality does not
/// matter.
fn rand_seed(my_id: ServerId) -> u64 {
    let time = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::from(time.subsec_nanos()) ^ (my_id.0.unsigned_abs() << 40) ^ u64::from(std::process::id())
}

/// Warns if the token file cannot be decoded, because the server then refuses each admin action over HTTP. A
/// missing file gets no warning: the server reads the file at each request, so it may appear later.
fn read_token_file(settings: &mut Settings) -> Option<PathBuf> {
    let file = PathBuf::from(settings.text("admin.actsTokenFile")?);
    if let Err(error) = zk_text::file::read_secret(&file)
        && error.kind() == std::io::ErrorKind::InvalidData
    {
        let text =
            format!("admin.actsTokenFile: no request is accepted, because in {} {error}", file.display());
        settings.warn(settings.place("admin.actsTokenFile"), text);
    }
    Some(file)
}

fn read_admin(settings: &mut Settings) -> AdminConfig {
    let port = settings.number("admin.serverPort");
    AdminConfig {
        enabled: settings.flag("admin.enableServer") && !admin_lacks_store(settings),
        is_asked_for: ["admin.enableServer", "admin.actsTokenFile"]
            .iter()
            .any(|key| settings.raw(key).is_some()),
        forwarded_for: settings.flag("IPAuthenticationProvider.usexforwardedfor"),
        address: HostPort {
            host: settings.text_or_default("admin.serverAddress"),
            port: u16::try_from(port).unwrap_or(8080),
        },
        command_url: settings.text_or_default("admin.commandURL"),
        acts_token_file: read_token_file(settings),
        idle_timeout: Duration::from_millis(settings.number("admin.idleTimeout").unsigned_abs()),
        snapshot_enabled: settings.flag_if_set("admin.snapshot.enabled"),
        restore_enabled: settings.flag_if_set("admin.restore.enabled"),
        restore_keeps_sessions: settings.choice("admin.restore.sessions", &[("end", false), ("keep", true)]),
        transfer_interval: Duration::from_millis(
            settings.number("admin.rateLimiterIntervalInMS").unsigned_abs(),
        ),
    }
}

fn usize_or_max(value: i64) -> usize {
    usize::try_from(value).unwrap_or(usize::MAX)
}
