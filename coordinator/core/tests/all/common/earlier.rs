//! Cluster files as agents of earlier releases can store them.

use lockkeeper_core::cluster::{BackupMethod, ClusterSpec, OnFailure};

/// Without `auto` as a backup method, which a group of the first feature level refuses.
pub fn with_dumps(mut spec: ClusterSpec) -> ClusterSpec {
    for database in
        spec.databases.values_mut().filter(|database| database.backup_method == BackupMethod::Auto)
    {
        database.backup_method = BackupMethod::Dump;
    }
    spec
}

/// What 0.5.0 made of the keys that `text` lacks.
pub fn stored_by_0_5(text: &str) -> ClusterSpec {
    let (mut spec, has) = (super::cluster(text), |key: &str| text.lines().any(|line| line.starts_with(key)));
    spec.accounts.service_by_default = false;
    spec.balancers.values_mut().for_each(|balancer| balancer.hold_if_prepared = false);
    let policy = &mut spec.policy;
    policy.on_failure = if has("on_failure") { policy.on_failure } else { OnFailure::Halt };
    policy.auto_outage &= has("longest_outage");
    policy.prefer_rolling &= has("prefer_rolling");
    policy.settle_in_service &= has("settle_in_service");
    if has("backup_method") { spec } else { with_dumps(spec) }
}
