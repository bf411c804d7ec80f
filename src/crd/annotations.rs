//! The annotations with which users make requests.

/// Annotation that makes the operator restart all members, one by one, when its value changes.
pub const RESTARTED_AT: &str = "zkensemble.dev/restartedAt";
/// The annotation that `kubectl rollout restart` writes. It has the same effect as [`RESTARTED_AT`].
pub const KUBECTL_RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";
/// Annotation that stops all steps of the operator for this ensemble while its value is `"true"`.
pub const PAUSE: &str = "zkensemble.dev/pause";
/// Annotation with `status.lostWrites.committed`. It ends the condition and the alert for that loss.
pub const ACKNOWLEDGE: &str = "zkensemble.dev/acknowledge-loss";
/// Annotation with a revision. A supervised rollout to that revision may restart the leader.
pub const APPROVE: &str = "zkensemble.dev/approve-rollout";
/// Annotation with a JSON list of member ids, such as `[2]`. These members take no part until they are removed from the
/// list.
pub const FENCE: &str = "zkensemble.dev/fence";
/// Annotation `ID@TIME` that asks once to replace a member's data with the leader's. The time is the present one,
/// in RFC 3339.
pub const RESYNC: &str = "zkensemble.dev/resync";
/// Annotation `ID@TIME` that asks once for a new volume for a member whose volume is lost. The time is the present one,
/// in RFC 3339. The request expires an hour after that time.
pub const REPLACE: &str = "zkensemble.dev/replace";
/// Annotation `ID@TIME` that asks once to give a healthy member a new volume on another node. It expires as [`REPLACE`].
pub const MOVE: &str = "zkensemble.dev/move";
/// Annotation `ID@TIME` that asks once to make a voter the leader. It expires as [`REPLACE`].
pub const LEAD: &str = "zkensemble.dev/lead";
/// Annotation that makes the operator replace its CA for this ensemble when its value changes.
pub const REPLACE_CA: &str = "zkensemble.dev/replace-ca";
/// Annotation that turns off the dry runs of pods while its value is `"true"`.
pub const SKIP_DRY_RUN: &str = "zkensemble.dev/skip-dry-run";
/// Annotation `SURVIVING-ID@EXPIRY` that allows an ensemble that lost its majority to continue with one member's data,
/// until the given time in RFC 3339.
pub const RECOVER: &str = "zkensemble.dev/recover";
/// Annotation with the resource's `creationTimestamp`. It says that no existing PersistentVolume has data for this ensemble, which
/// an operator that may not list them cannot find out. A re-created resource has another time, so it inherits no such statement.
pub const ASSUME_NEW_VOLUMES: &str = "zkensemble.dev/assume-new-volumes";
/// Annotation that asks for a snapshot in `spec.backup` when its value changes.
pub const BACKUP: &str = "zkensemble.dev/backup";
/// Annotation that asks for a replay of every backup when its value changes.
pub const DRILL: &str = "zkensemble.dev/drill";
/// Annotation with the same effect as `spec.bootstrap.promote` while its value is `"true"`.
pub const PROMOTE: &str = "zkensemble.dev/promote";
