//! The part of every template that depends on the release of the operator.
//!
//! The resource defines what is particular to an ensemble. The operator adds probes, hooks, mounts, defaults and the image of
//! zk-server. Members restart when the revision, a hash of both parts, changes.
//!
//! The status records the release of the last completed rollout as `IMAGE-HASH`. With that, a new operator can compute the revision
//! that its predecessor would give to the present resource. So it tells an edit of the resource from its own upgrade, and need not
//! restart the members of all ensembles at once.

use std::sync::LazyLock;

use serde_json::json;
use zk_crd::ZkEnsemble;

use super::fnv::Fnv;
use super::objects::rendered;
use super::server_image::ServerImage;
use super::transition::TransitionStage;
use crate::planner_memory::Ensemble;

/// The operator's part of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// The image of zk-server for resources that name none.
    pub image: ServerImage,
    /// A hash of everything else that the operator adds.
    pub(crate) template: String,
}

impl Release {
    /// The release of this operator with the default image.
    #[must_use]
    pub fn own() -> &'static Self {
        static OWN: LazyLock<Release> = LazyLock::new(|| Release {
            image: ServerImage::default(),
            template: hash_of_samples().unwrap_or_default(),
        });
        &OWN
    }

    /// The release of this operator with `image`.
    #[must_use]
    pub fn with(image: ServerImage) -> Self {
        Self { image, template: Self::own().template.clone() }
    }

    /// Reads a release from the text in a status.
    #[must_use]
    pub fn recorded(text: &str) -> Self {
        let (image, template) = text.rsplit_once('-').unwrap_or_default();
        Self { image: ServerImage::recorded(image), template: template.to_owned() }
    }
}

impl std::fmt::Display for Release {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.image.record(), self.template)
    }
}

/// Hashes what this operator renders for two sample ensembles. The samples are fixed, so the hash changes only with the code.
///
/// One sample has only defaults. The other uses the optional parts of the resource for which the operator renders something. Both
/// name an image, so that the version of the operator alone does not change the hash.
fn hash_of_samples() -> Option<String> {
    let minimal = json!({ "image": "image" });
    let full = json!({
        "observers": 1,
        "image": "image",
        "storage": { "log": { "size": "1Gi" } },
        "tls": { "client": { "secretName": "client" }, "quorum": { "secretName": "quorum" } },
        "auth": { "secretName": "auth" },
        "service": { "type": "NodePort" },
    });

    let mut hash = Fnv::default();
    for spec in [minimal, full] {
        let ensemble: ZkEnsemble = serde_json::from_value(json!({
            "apiVersion": "zkensemble.dev/v1alpha1",
            "kind": "ZkEnsemble",
            "metadata": { "name": "sample" },
            "spec": spec,
        }))
        .ok()?;
        for stage in TransitionStage::all() {
            let (pods, settings) = rendered(&Ensemble::from(&ensemble), stage);
            for pod in &pods {
                hash.value(pod);
            }
            hash.field(&settings);
        }
    }
    Some(hash.text())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, the next release of the operator restarts the members of every ensemble that names no version, a few
    /// ensembles at a time. Change the text if that is what you want.
    #[test]
    fn the_template_changes_on_purpose_only() {
        assert_eq!(Release::own().template, "c32a44bd69");
    }

    #[test]
    fn a_release_is_read_as_it_was_written() {
        let private = Release::with("my-host:5000/zk-server:1.0-rc.1".parse().expect("an image"));
        for release in [Release::own().clone(), Release::recorded("1.0-rc.1-0a"), private] {
            assert_eq!(Release::recorded(&release.to_string()), release);
        }
    }

    /// Operator 0.5.0 reads what follows the last `-` as the template, and the rest as an image, or as a tag of the default repository.
    #[test]
    fn the_text_has_the_form_that_0_5_0_reads() {
        let text = |image: &str| Release::with(image.parse().expect("an image")).to_string();
        let template = &Release::own().template;
        assert_eq!(text("ghcr.io/zkensemble/zk-server:1.0-rc.1"), format!("1.0-rc.1-{template}"));
        assert_eq!(text("my-host:5000/zk-server:1"), format!("my-host:5000/zk-server:1-{template}"));
    }
}
