//! Keeps [the operator's CA](crate::own_ca) in a directory that stands for its Secret.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use anyhow::Context as _;
use k8s_openapi::jiff::SignedDuration;
use zk_plan::{
    AUTHORITY, CaRequest, Certificate, CertificateFault, Ensemble, Layout, SecretContents, Timestamp,
    own_secret_name,
};

use super::directory::replace;
use crate::own_ca::{CaRecord, Moment, RECORD, UserAuthorities, name_fault};

/// A member looks at its files every 2 s.
const DELAY: SignedDuration = SignedDuration::from_secs(5);

/// The record that was written last. It brings back a deleted directory.
#[derive(Default)]
pub(super) struct LocalCa(Option<CaRecord>);

impl LocalCa {
    /// Writes what is missing or due, and returns the state for the planner.
    pub(super) fn keep(&mut self, ensemble: &Ensemble, layout: &Layout) -> SecretContents {
        let mut contents = SecretContents::default();
        let Some(request) = CaRequest::of(ensemble, layout) else { return contents };

        let (secret, now) = (own_secret_name(ensemble.name()), Timestamp::now());
        let failure = self.write(&secret, &request, layout, now).err().map(|error| format!("{error:#}"));
        let fault = failure.or_else(|| name_fault(&request)).map(CertificateFault::NotIssued);

        contents.certificates.insert(secret, Certificate { fault, ..Certificate::default() });
        contents.own_ca = self.0.as_ref().map(|record| record.state(now)).unwrap_or_default();
        contents
    }

    fn write(
        &mut self,
        secret: &str,
        request: &CaRequest,
        layout: &Layout,
        now: Timestamp,
    ) -> anyhow::Result<()> {
        let directory_of = |secret: &str| PathBuf::from(layout.secret_directory(secret).unwrap_or_default());
        let directory = directory_of(secret);
        let stored = match fs::read(directory.join(RECORD)) {
            Ok(file) => CaRecord::read(&file, request),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => {
                return Err(error).context(format!("cannot read {}", directory.join(RECORD).display()));
            }
        };

        let mut of_user = UserAuthorities::new();
        for name in &request.trusted_secrets {
            if let Ok(file) = zk_text::file::read_bytes(directory_of(name).join(AUTHORITY)) {
                of_user.insert(name.clone(), file);
            }
        }

        let moment = Moment { now, delay: DELAY };
        let record = stored.or_else(|| Some(self.0.clone()?.restored(moment)));
        let next = CaRecord::next(record, request, &of_user, moment)?;

        // Only this user may read the keys.
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&directory);
        created.with_context(|| format!("cannot create {}", directory.display()))?;
        for (name, text) in next.files() {
            let path = directory.join(name);
            if !fs::read(&path).is_ok_and(|present| present == text.as_bytes()) {
                replace(&path, &text)?;
            }
        }
        self.0 = Some(next);
        Ok(())
    }
}
