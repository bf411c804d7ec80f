//! Finds the PVCs of `spec.bootstrap.volumes`, and chooses the one whose data to keep.
//!
//! They are the volumes of a stopped ZooKeeper that a chart or another operator ran. An agent reads each.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use zk_crd::{OldVolumesSpec, Preset};
use zk_member_api::Zxid;

use crate::agent::{LOG_VOLUME, OldVolume, VOLUME};

/// The most PVCs that are accepted, because each needs the pod of an agent.
const CLAIMS_MAX: usize = 32;

/// How a chart or an operator lays out the volumes of a member.
struct PresetLayout {
    /// The PVC with the data, and the directory in it.
    data_claim: &'static str,
    data_dir: &'static str,
    /// The PVC with the logs, if they can have their own.
    log_claim: Option<&'static str>,
    /// The user that owns the files.
    owner: i64,
}

const fn layout(preset: Preset) -> PresetLayout {
    let plain = PresetLayout { data_claim: "data", data_dir: ".", log_claim: None, owner: 1000 };
    match preset {
        Preset::Bitnami => {
            PresetLayout { data_dir: "data", log_claim: Some("data-log"), owner: 1001, ..plain }
        }
        Preset::Strimzi => PresetLayout { data_dir: "data", owner: 1001, ..plain },
        Preset::Pravega | Preset::Stackable => plain,
        Preset::Official | Preset::Hosts => PresetLayout { log_claim: Some("datalog"), ..plain },
        Preset::Confluent => PresetLayout { data_claim: "datadir", log_claim: Some("datalogdir"), ..plain },
    }
}

/// The volumes of the old members among `claims`, the names of all PVCs of the namespace.
///
/// # Errors
/// The field, the cause and the remedy.
pub fn find(spec: &OldVolumesSpec, claims: &BTreeSet<String>) -> Result<Vec<OldVolume>, String> {
    let PresetLayout { data_claim, data_dir, log_claim, owner } = layout(spec.preset);
    let prefix = format!("{}-{}-", spec.data_claim.as_deref().unwrap_or(data_claim), spec.name);
    let data_dir = spec.data_dir.as_deref().unwrap_or(data_dir);
    let volume = |claim: &String| {
        let number =
            claim.strip_prefix(&prefix)?.parse().ok().filter(|number| !spec.skip.contains(number))?;
        let log_claim =
            spec.log_claim.as_deref().or(log_claim).map(|log| format!("{log}-{}-{number}", spec.name));
        let log_claim = log_claim.filter(|name| spec.log_claim.is_some() || claims.contains(name));
        let (log_volume, log_dir) = if log_claim.is_some() { (LOG_VOLUME, ".") } else { (VOLUME, data_dir) };
        let log_dir = format!("{log_volume}/{}", spec.log_dir.as_deref().unwrap_or(log_dir));
        Some(OldVolume {
            number,
            claim: claim.clone(),
            log_claim,
            data_dir: format!("{VOLUME}/{data_dir}"),
            log_dir,
            owner,
        })
    };
    let found: Vec<OldVolume> = claims.iter().filter_map(volume).collect();
    if (1..=CLAIMS_MAX).contains(&found.len()) {
        return Ok(found);
    }
    Err(format!(
        "spec.bootstrap.volumes: this namespace has {} PVCs called {prefix}N: correct name, preset or dataClaim",
        found.len()
    ))
}

/// Checks that `pod` has none of the old volumes. An old member that runs may still write.
///
/// # Errors
/// The field, the cause and the remedy.
pub fn check_unused(volumes: &[OldVolume], pod: &Pod) -> Result<(), String> {
    let mounted = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    let mut used = mounted.filter_map(|volume| Some(&volume.persistent_volume_claim.as_ref()?.claim_name));
    let Some(claim) = used.find(|claim| volumes.iter().any(|volume| volume.claim == **claim)) else {
        return Ok(());
    };
    let pod = pod.metadata.name.as_deref().unwrap_or_default();
    Err(format!("spec.bootstrap.volumes: pod {pod} uses the PVC {claim}: scale the old ensemble to 0"))
}

/// The current epoch and the last zxid on a volume, or why an agent cannot read them. None while it reads.
pub type VolumeReading = Result<Option<(u32, Zxid)>, String>;

/// The volume whose member would win an election among all. None until all are read.
///
/// # Errors
/// A volume cannot be read. It may have the newest data.
pub fn newest<V>(read: Vec<(V, VolumeReading)>) -> Result<Option<V>, String> {
    let mut positions = Vec::new();
    let mut is_reading = false;
    for (volume, reading) in read {
        match reading? {
            Some(position) => positions.push((position, volume)),
            None => is_reading = true,
        }
    }
    if is_reading {
        return Ok(None);
    }

    match positions.into_iter().max_by_key(|(position, _)| *position) {
        Some((_, volume)) => Ok(Some(volume)),
        None => Err("there is no old volume".to_owned()),
    }
}
