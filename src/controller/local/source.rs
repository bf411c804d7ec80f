//! The file that describes the ensemble, and the user's edits.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use zk_crd::strict::{ReadError, Violation};
use zk_crd::{ZkEnsemble, strict};
use zk_text::file::{GARBLED, is_garbled};

use super::validate::validate;

/// The file, its last text, and the last valid ensemble.
pub(super) struct ManifestFile {
    path: PathBuf,
    /// The text from which `ensemble` was read, or the last text that was refused.
    settled: FileText,
    /// A new text that was seen once. An editor may be writing the file, an incomplete file can be valid, and during a
    /// rename the file may be missing. So a change counts only if two reads in a row return the same.
    fresh: Option<FileText>,
    ensemble: ZkEnsemble,
}

/// The text of the file, or the reason why it cannot be read.
type FileText = Result<String, String>;

fn poll_text(path: &Path) -> FileText {
    zk_text::file::read(path).map_err(|error| format!("{} cannot be read: {error}", path.display()))
}

/// The valid ensemble in `text`, which replaces `old` if there is one.
fn read(text: &str, old: Option<&ZkEnsemble>) -> anyhow::Result<ZkEnsemble> {
    let ensemble = strict::read(text)?;

    // A comment may be in any encoding, and the resource has no comments any more.
    if is_garbled(&serde_json::to_string(&ensemble)?) {
        let has_garbled_value = |line: &str| is_garbled(line) && !line.trim_start().starts_with('#');
        let line = text.lines().position(has_garbled_value).unwrap_or_default() + 1;
        anyhow::bail!("line {line} {GARBLED}");
    }

    let violations = validate(&ensemble, old);
    anyhow::ensure!(violations.is_empty(), ReadError::Invalid(violations));

    let spec = &ensemble.spec;
    let only_on_kubernetes = [
        ("spec.backup", spec.backup.is_some()),
        ("spec.bootstrap", spec.bootstrap.is_some()),
        ("spec.secretSessionPasswords", spec.secret_session_passwords),
    ];
    let refusal = |field: &str| Violation {
        field: field.to_owned(),
        message: "works only on Kubernetes: remove it for local mode".to_owned(),
    };
    let refused: Vec<Violation> = only_on_kubernetes
        .into_iter()
        .filter(|(_, is_set)| *is_set)
        .map(|(field, _)| refusal(field))
        .collect();
    anyhow::ensure!(refused.is_empty(), ReadError::Invalid(refused));
    Ok(ensemble)
}

/// The result of an edit.
pub(super) enum ManifestEdit {
    Accepted,
    Refused(String),
}

impl ManifestFile {
    /// Reads the file for the first time.
    pub(super) fn open(path: &Path) -> anyhow::Result<Self> {
        let text = zk_text::file::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        let mut ensemble =
            read(&text, None).with_context(|| format!("{} is not a valid ensemble", path.display()))?;
        ensemble.metadata.generation = Some(1);
        Ok(Self { path: path.to_owned(), settled: Ok(text), fresh: None, ensemble })
    }

    /// The last accepted ensemble.
    pub(super) fn ensemble(&self) -> &ZkEnsemble {
        &self.ensemble
    }

    /// The same, so that the status can be changed.
    pub(super) fn ensemble_mut(&mut self) -> &mut ZkEnsemble {
        &mut self.ensemble
    }

    /// The file's path.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the file again. It reports each edit once, whether or not it was accepted. It also reports once if the
    /// file cannot be read. The ensemble does not change then.
    pub(super) fn poll(&mut self) -> Option<ManifestEdit> {
        let found = poll_text(&self.path);
        if found == self.settled {
            self.fresh = None;
            return None;
        }
        if self.fresh.as_ref() != Some(&found) {
            self.fresh = Some(found);
            return None;
        }
        self.fresh = None;
        let edit = match &found {
            Ok(text) => self.take(text),
            Err(why) => ManifestEdit::Refused(why.clone()),
        };
        self.settled = found;
        Some(edit)
    }

    fn take(&mut self, text: &str) -> ManifestEdit {
        let mut new = match read(text, Some(&self.ensemble)) {
            Ok(new) => new,
            Err(error) => return ManifestEdit::Refused(error.to_string()),
        };
        // As in the API server, the generation counts changes of the spec.
        let generation = self.ensemble.metadata.generation.unwrap_or_default();
        new.metadata.generation = Some(generation + i64::from(new.spec != self.ensemble.spec));
        new.status = self.ensemble.status.take();
        self.ensemble = new;
        ManifestEdit::Accepted
    }
}
