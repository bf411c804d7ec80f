//! Connects to the store of a [`StoreSpec`].
//!
//! Without a key, the library asks the metadata service of the cloud. So each builder here gets a key, unless the resource
//! has `inheritFromIAMRole`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{Certificate, ClientOptions, ObjectStore, RetryConfig};
use serde_json::json;
use zk_crd::{Encryption, StoreSpec};
use zk_plan::agent::{SECRETS, VOLUME};

use crate::args::BackupsArgs;

/// The values of Secrets, by their fields.
type Secrets = BTreeMap<&'static str, String>;
/// A field, and what is wrong with it.
type InvalidField = (&'static str, String);

const FORMS: &str = "write s3://BUCKET/PATH, gs://BUCKET/PATH, https://ACCOUNT.blob.core.windows.net/CONTAINER/PATH, \
                     or /PATH together with volume";
const GOOGLE_KEY: &str = "googleCredentials.applicationCredentials";
/// What a command takes in place of each field. It reads the first name of each field that is a variable and is set.
const COMMAND_NAMES: [(&str, &str); 16] = [
    ("destinationPath", "--from"),
    ("serverName", "NAME"),
    ("uid", "--uid"),
    ("endpointURL", "--endpoint-url"),
    ("endpointCA", "--endpoint-ca"),
    ("s3Credentials", "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
    ("s3Credentials.accessKeyId", "AWS_ACCESS_KEY_ID"),
    ("s3Credentials.secretAccessKey", "AWS_SECRET_ACCESS_KEY"),
    ("s3Credentials.sessionToken", "AWS_SESSION_TOKEN"),
    ("s3Credentials.region", "AWS_REGION"),
    ("s3Credentials.region", "AWS_DEFAULT_REGION"),
    ("googleCredentials", "GOOGLE_APPLICATION_CREDENTIALS"),
    (GOOGLE_KEY, "GOOGLE_APPLICATION_CREDENTIALS"),
    ("azureCredentials", "AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN"),
    ("azureCredentials.storageKey", "AZURE_STORAGE_KEY"),
    ("azureCredentials.storageSasToken", "AZURE_STORAGE_SAS_TOKEN"),
];

pub(super) enum Origin {
    /// The store is the field `field` of a resource. The Secrets and the volume are below `root`.
    Pod {
        field: &'static str,
        root: PathBuf,
    },
    Command(Secrets),
}

/// A store, and the way to it.
pub(super) struct Access {
    pub(super) spec: StoreSpec,
    pub(super) origin: Origin,
    /// For snapshots, and for segments of the log.
    pub(super) encryption: [Encryption; 2],
}

pub(super) struct Connection {
    pub(super) data: Arc<dyn ObjectStore>,
    /// The same store, with the encryption for segments of the log.
    pub(super) log: Arc<dyn ObjectStore>,
    /// The path of `destinationPath` in it.
    pub(super) path: Path,
    /// Where a volume is mounted.
    pub(super) directory: Option<PathBuf>,
    secrets: Secrets,
}

impl Access {
    pub(super) fn of_pod(field: &'static str, spec: &StoreSpec, root: &std::path::Path) -> Self {
        Self {
            spec: spec.clone(),
            origin: Origin::Pod { field, root: root.into() },
            encryption: Default::default(),
        }
    }

    /// Takes the credentials from the variables that the tools of each cloud use.
    pub(super) fn of_command(args: &BackupsArgs) -> anyhow::Result<Self> {
        let from = args.from.as_deref().unwrap_or_default().trim();
        let mut spec = json!({ "destinationPath": from });
        if !from.contains("://") {
            let directory = std::fs::canonicalize(from)
                .with_context(|| format!("--from: {from} is no URL, and no directory"))?;
            spec = json!({ "destinationPath": directory.to_string_lossy(), "volume": { "claimName": "" } });
        }
        let variable = |name: &str| {
            std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
        };
        let own = serde_json::from_value::<StoreSpec>(spec.clone())?.credentials_field();
        spec[own] = json!({ "inheritFromIAMRole": args.inherit_from_iam_role });
        spec["endpointURL"] = args
            .endpoint_url
            .clone()
            .or_else(|| variable("AWS_ENDPOINT_URL").filter(|_| from.starts_with("s3:")))
            .into();
        let mut secrets = Secrets::new();
        let fields = COMMAND_NAMES
            .iter()
            .rev()
            .filter(|(field, _)| field.starts_with(&format!("{own}.")) && !args.inherit_from_iam_role);
        secrets.extend(fields.filter_map(|(field, name)| Some((*field, variable(name)?))));
        for (field, file) in [
            ("endpointCA", args.endpoint_ca.clone()),
            (GOOGLE_KEY, secrets.get(GOOGLE_KEY).map(PathBuf::from)),
        ] {
            if let Some(file) = file {
                secrets.insert(
                    field,
                    zk_text::file::read_secret(&file)
                        .with_context(|| format!("cannot read {}", file.display()))?,
                );
            }
        }
        Ok(Self {
            spec: serde_json::from_value(spec)?,
            origin: Origin::Command(secrets),
            encryption: Default::default(),
        })
    }

    /// A field of the store, as the user knows it.
    pub(super) fn name(&self, field: &str) -> String {
        match &self.origin {
            Origin::Pod { field: own, .. } => format!("{own}.{field}"),
            Origin::Command(_) => {
                COMMAND_NAMES.iter().find(|(own, _)| *own == field).map_or(field, |(_, name)| name).to_owned()
            }
        }
    }

    /// Reads the Secrets anew, and sends no request. Returns `old` if they are the same.
    pub(super) fn connect(&self, old: Option<Arc<Connection>>) -> Result<Arc<Connection>, String> {
        let connection = self.secrets().and_then(|secrets| match old.filter(|old| old.secrets == secrets) {
            Some(old) => Ok(old),
            None => self.open(secrets).map(Arc::new),
        });
        connection.map_err(|(field, why)| format!("{}: {why}", self.name(field)))
    }

    /// The values that no message may show. Empty if they cannot be read.
    pub(super) fn credentials(&self) -> Vec<String> {
        let all = self.secrets().unwrap_or_default().into_iter();
        let public = ["endpointCA", "s3Credentials.region"];
        all.filter(|(field, _)| !public.contains(field)).map(|(_, value)| value).collect()
    }

    fn secrets(&self) -> Result<Secrets, InvalidField> {
        let root = match &self.origin {
            Origin::Pod { root, .. } => root,
            Origin::Command(secrets) => return Ok(secrets.clone()),
        };
        let read = |(field, secret): (&'static str, zk_crd::SecretKey)| {
            let value = match zk_text::file::read_secret(root.join(SECRETS).join(field)) {
                Ok(text) => text.trim().to_owned(),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
                Err(error) => {
                    return Err((field, format!("{} of the Secret {}: {error}", secret.key, secret.name)));
                }
            };
            match value.is_empty() {
                true => Err((
                    field,
                    format!(
                        "there is no Secret {} with a value for {}: create it or correct the names",
                        secret.name, secret.key
                    ),
                )),
                false => Ok((field, value)),
            }
        };
        self.spec.secrets().into_iter().map(read).collect()
    }

    /// The file from which Google's credentials were read.
    fn google_file(&self) -> PathBuf {
        match &self.origin {
            Origin::Pod { root, .. } => root.join(SECRETS).join(GOOGLE_KEY),
            Origin::Command(_) => std::env::var(self.name(GOOGLE_KEY)).unwrap_or_default().trim().into(),
        }
    }

    fn open(&self, secrets: Secrets) -> Result<Connection, InvalidField> {
        // It fails only if it was done before.
        let _ = Arc::unwrap_or_clone(zk_probe::provider()).install_default();
        let (spec, wrong) = (&self.spec, || ("destinationPath", FORMS.to_owned()));
        let (scheme, rest) =
            spec.destination_path.trim().split_once("://").unwrap_or(("", spec.destination_path.trim()));
        let (host, mut path) = rest.split_once('/').unwrap_or((rest, ""));
        let (settings, mut directory, mut log) = (Settings::new(self, &secrets)?, None, None);
        if scheme != "s3" && self.encryption != <[Encryption; 2]>::default() {
            return Err((
                "data.encryption",
                "only s3:// takes it: remove data and wal, and set the default key of the bucket".to_owned(),
            ));
        }
        let unusable_store = |error: object_store::Error| ("destinationPath", error.to_string());
        let data: Arc<dyn ObjectStore> = match (scheme, host, &spec.volume) {
            ("", "", Some(_)) => {
                let root =
                    if let Origin::Pod { root, .. } = &self.origin { root.join(VOLUME) } else { "/".into() };
                let volume =
                    LocalFileSystem::new_with_prefix(directory.insert(root)).map_err(unusable_store)?;
                Arc::new(volume.with_fsync(true).with_automatic_cleanup(true))
            }
            _ if spec.volume.is_some() || !is_name(host) => return Err(wrong()),
            ("s3", ..) => {
                let build = |encryption| {
                    encrypted(settings.clone().s3(host)?, encryption)?.build().map_err(unusable_store)
                };
                let [for_data, for_log] = &self.encryption;
                if for_log != for_data {
                    log = Some(Arc::new(build(for_log)?) as Arc<dyn ObjectStore>);
                }
                Arc::new(build(for_data)?)
            }
            ("gs", ..) => Arc::new(
                settings.google(host, &self.google_file())?.build().map_err(|_| unusable(GOOGLE_KEY))?,
            ),
            ("https", ..) => {
                let container;
                (container, path) = path.split_once('/').unwrap_or((path, ""));
                let (account, _) =
                    host.split_once(".blob.").filter(|_| is_name(container)).ok_or_else(wrong)?;
                let builder = settings.azure(host)?.with_account(account).with_container_name(container);
                Arc::new(builder.build().map_err(|_| unusable("azureCredentials"))?)
            }
            _ => return Err(wrong()),
        };
        let path = Path::parse(path).map_err(|_| wrong())?;
        Ok(Connection { log: log.unwrap_or_else(|| data.clone()), data, path, directory, secrets })
    }
}

fn encrypted(builder: AmazonS3Builder, encryption: &Encryption) -> Result<AmazonS3Builder, InvalidField> {
    let Encryption { field, algorithm, key } = encryption;
    let named = |builder: AmazonS3Builder, name: &str| {
        "aws_server_side_encryption"
            .parse()
            .map(|key| builder.with_config(key, name))
            .map_err(|_| unusable(field))
    };
    match (algorithm.as_deref(), key) {
        (None, None) => Ok(builder),
        (Some(name), None) => named(builder, name),
        (Some("aws:kms"), Some(key)) => Ok(builder.with_sse_kms_encryption(key)),
        (_, Some(_)) => Err((field, "a named key needs the value aws:kms".to_owned())),
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

/// The message has no detail, which could be a part of the secret.
fn unusable(field: &'static str) -> InvalidField {
    (field, "the value has the wrong form: correct it".to_owned())
}

#[derive(Clone)]
struct Settings<'a> {
    spec: &'a StoreSpec,
    is_command: bool,
    secrets: &'a Secrets,
    endpoint: Option<&'a str>,
    client: ClientOptions,
    retry: RetryConfig,
}

impl<'a> Settings<'a> {
    fn new(access: &'a Access, secrets: &'a Secrets) -> Result<Self, InvalidField> {
        let (spec, is_command) = (&access.spec, matches!(access.origin, Origin::Command(_)));
        let endpoint = spec.endpoint_url.as_deref().map(|url| url.trim_end_matches('/'));
        if endpoint.is_some_and(|url| url.parse::<hyper::Uri>().is_err() || reqwest::Url::parse(url).is_err())
        {
            return Err(("endpointURL", "write https://HOST or https://HOST:PORT".to_owned()));
        }
        // The default limit for a whole request is too short for a large snapshot.
        let mut client = ClientOptions::new()
            .with_timeout(Duration::from_secs(3600))
            .with_read_timeout(Duration::from_secs(60))
            .with_allow_http(endpoint.is_some_and(|url| url.starts_with("http://")));
        if let Some(pem) = secrets.get("endpointCA") {
            let all = Certificate::from_pem_bundle(pem.as_bytes()).ok().filter(|all| !all.is_empty());
            client = all
                .ok_or_else(|| unusable("endpointCA"))?
                .into_iter()
                .fold(client, ClientOptions::with_root_certificate);
        }
        // The agent has retries of its own, between which it reports the cause.
        let retry =
            RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(20), ..RetryConfig::default() };
        Ok(Self { spec, is_command, secrets, endpoint, client, retry })
    }

    fn s3(self, bucket: &str) -> Result<AmazonS3Builder, InvalidField> {
        const FIELDS: [(&str, AmazonS3ConfigKey); 4] = [
            ("s3Credentials.accessKeyId", AmazonS3ConfigKey::AccessKeyId),
            ("s3Credentials.secretAccessKey", AmazonS3ConfigKey::SecretAccessKey),
            ("s3Credentials.sessionToken", AmazonS3ConfigKey::Token),
            ("s3Credentials.region", AmazonS3ConfigKey::Region),
        ];
        let inherits = self.spec.s3_credentials.as_ref().is_some_and(|own| own.inherit_from_iam_role);
        let has_key = FIELDS[..2].iter().all(|(field, _)| self.secrets.contains_key(field));
        self.exactly_one(has_key, inherits, "s3Credentials", "accessKeyId and secretAccessKey")?;
        let mut builder = if inherits { AmazonS3Builder::from_env() } else { AmazonS3Builder::new() };
        for (field, key) in FIELDS {
            let Some(value) = self.secrets.get(field) else { continue };
            // The library panics on a value that cannot stand in a header or a host name.
            if value.contains(char::is_control) || key == AmazonS3ConfigKey::Region && !is_name(value) {
                return Err(unusable(field));
            }
            builder = builder.with_config(key, value);
        }
        builder = self.endpoint.into_iter().fold(builder, AmazonS3Builder::with_endpoint);
        // A bucket with object lock accepts no upload without a checksum.
        Ok(builder
            .with_checksum_algorithm(Checksum::SHA256)
            .with_bucket_name(bucket)
            .with_client_options(self.client)
            .with_retry(self.retry))
    }

    fn google(self, bucket: &str, file: &std::path::Path) -> Result<GoogleCloudStorageBuilder, InvalidField> {
        let inherits = self.spec.google_credentials.as_ref().is_some_and(|own| own.inherit_from_iam_role);
        let key = self.secrets.get(GOOGLE_KEY);
        self.exactly_one(key.is_some(), inherits, "googleCredentials", "applicationCredentials")?;
        let is_login = |key: &str| {
            serde_json::from_str::<serde_json::Value>(key).is_ok_and(|key| key["type"] == "authorized_user")
        };
        let builder = match key {
            // The library reads the login of a user only from a file.
            Some(key) if is_login(key) => {
                GoogleCloudStorageBuilder::new().with_application_credentials(file.to_string_lossy())
            }
            Some(key) => GoogleCloudStorageBuilder::new().with_service_account_key(key),
            None => GoogleCloudStorageBuilder::new(),
        };
        let builder = self.endpoint.into_iter().fold(builder, GoogleCloudStorageBuilder::with_base_url);
        Ok(builder.with_bucket_name(bucket).with_client_options(self.client).with_retry(self.retry))
    }

    fn azure(self, host: &str) -> Result<MicrosoftAzureBuilder, InvalidField> {
        const FIELDS: [(&str, AzureConfigKey); 2] = [
            ("azureCredentials.storageKey", AzureConfigKey::AccessKey),
            ("azureCredentials.storageSasToken", AzureConfigKey::SasKey),
        ];
        let inherits = self.spec.azure_credentials.as_ref().is_some_and(|own| own.inherit_from_iam_role);
        let key = FIELDS.into_iter().find_map(|(field, key)| Some((key, self.secrets.get(field)?)));
        self.exactly_one(key.is_some(), inherits, "azureCredentials", "storageKey or storageSasToken")?;
        let builder = key.map_or_else(MicrosoftAzureBuilder::from_env, |(key, value)| {
            MicrosoftAzureBuilder::new().with_config(key, value)
        });
        let endpoint = self.endpoint.map_or_else(|| format!("https://{host}"), str::to_owned);
        Ok(builder.with_endpoint(endpoint).with_client_options(self.client).with_retry(self.retry))
    }

    fn exactly_one(
        &self,
        has_key: bool,
        inherits: bool,
        field: &'static str,
        key: &str,
    ) -> Result<(), InvalidField> {
        match (has_key == inherits, self.is_command) {
            (false, _) => Ok(()),
            (true, false) => Err((field, format!("set either {key}, or inheritFromIAMRole: true"))),
            (true, true) => Err((
                field,
                "set the credentials in the environment, or add --inherit-from-iam-role".to_owned(),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without these refusals, the library would ask a metadata service. `connect` itself sends no request.
    #[test]
    fn a_store_needs_a_valid_path_and_explicit_credentials() {
        let root = tempfile::tempdir().expect("a directory");
        let key = json!({ "accessKeyId": { "name": "s3", "key": "id" } });
        for (spec, expected) in [
            (json!({ "destinationPath": "s3://b/p" }), "s3Credentials: set either"),
            (
                json!({ "destinationPath": "gs://b", "s3Credentials": { "inheritFromIAMRole": true } }),
                "googleCredentials: set either",
            ),
            (
                json!({ "destinationPath": "https://a.blob.core.windows.net/c", "azureCredentials": {} }),
                "azureCredentials: set either",
            ),
            (
                json!({ "destinationPath": "s3://b", "s3Credentials": key }),
                "s3Credentials.accessKeyId: there is no Secret s3",
            ),
            (json!({ "destinationPath": "s3://b", "endpointURL": "http://host:port" }), "endpointURL: write"),
            (json!({ "destinationPath": "s3://" }), "destinationPath: write"),
            (json!({ "destinationPath": "/without/volume" }), "destinationPath: write"),
        ] {
            let access = Access::of_pod("spec", &serde_json::from_value(spec).expect("a spec"), root.path());
            let why = access.connect(None).err().expect(expected);
            assert!(why.starts_with(&format!("spec.{expected}")), "{why}");
        }
    }

    /// Fault: the file of `gcloud auth application-default login` had "the wrong form".
    #[test]
    fn the_login_of_a_google_user_is_accepted() {
        let root = tempfile::tempdir().expect("a directory");
        let key = json!({ "applicationCredentials": { "name": "gcs", "key": "file" } });
        let spec = json!({ "destinationPath": "gs://b", "googleCredentials": key });
        let access = Access::of_pod("spec", &serde_json::from_value(spec).expect("a spec"), root.path());
        std::fs::create_dir_all(root.path().join(SECRETS)).expect("a directory");
        let mut login = json!({ "type": "authorized_user", "client_id": "i", "client_secret": "s" });
        let connects = |login: &serde_json::Value| {
            std::fs::write(access.google_file(), login.to_string()).expect("a file");
            access.connect(None).is_ok()
        };
        assert!(!connects(&login), "it has no token");
        login["refresh_token"] = json!("t");
        assert!(connects(&login));
    }
}
