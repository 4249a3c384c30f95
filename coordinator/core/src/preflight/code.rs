//! Codes of findings. A host's own failure keeps its code.

/// A host of the cluster file has no agent in the group.
pub const NOT_ENROLLED: &str = "LK8001";
pub const NO_ANSWER: &str = "LK8002";
pub const UNFINISHED: &str = "LK8003";
pub const FAILED: &str = "LK8004";
pub const ADVISORY: &str = "LK8005";
pub const UNHEALTHY: &str = "LK8006";
/// Agents reach different balancers under one name.
pub const SEVERAL_BALANCERS: &str = "LK8007";
/// A health check asks another host.
pub const FOREIGN_HEALTH: &str = "LK8008";
/// Sessions use a login that the lockout cannot stop.
pub const LOGIN_STAYS: &str = "LK8009";
/// A file or directory that a step needs is missing.
pub const MISSING: &str = "LK8010";
pub const TRIAL_FAILED: &str = "LK8011";
/// A copy of this machine would not cut its network.
pub const NO_ISOLATION: &str = "LK8012";
/// A person's certificate expires.
pub const EXPIRES: &str = "LK8013";
pub const ROLLOUT_ACTIVE: &str = "LK8014";
/// Sessions that can write come from no host of the cluster.
pub const UNKNOWN_CLIENT: &str = "LK5202";
/// The migration changes more on its own host than the other members can be sent.
pub const NOT_CARRIED: &str = "LK5312";
/// A pooler may deliver statements of the old release after the lockout.
pub const POOLER_QUEUES: &str = "LK8015";
pub const TRIAL_RUNS: &str = "LK8016";
/// In a trial, the migration removed all or most rows of a table.
pub const ROWS_LOST: &str = "LK8017";
/// A standby is not replicating.
pub const STANDBY_AWAY: &str = "LK8020";
/// The database is locked out although the rollout has ended.
pub const LOCKOUT_LEFT: &str = "LK8021";
/// A temporary login is left although the rollout has ended.
pub const LOGIN_LEFT: &str = "LK8022";
/// The primary lacks a migration or restore of a rollout that has ended.
pub const CHANGE_LOST: &str = "LK8023";
/// No problem: the database's primary and standbys.
pub const TOPOLOGY: &str = "LK8024";
/// The boot guard would refuse a member's next start.
pub const START_REFUSED: &str = "LK8025";
/// There is no single release and schema to accept.
pub const NOT_ACCEPTED: &str = "LK8026";
/// Nobody can see the free space of a disk that a trial writes to.
pub const SPACE_UNKNOWN: &str = "LK8029";
/// Members have different directories where they must share one.
pub const NOT_SHARED: &str = "LK8030";
/// No problem: rollouts have kept databases on the server.
pub const KEPT_DATABASES: &str = "LK8038";
/// No problem: another backup method would shorten the outage.
pub const FASTER_BACKUP: &str = "LK8039";
/// A unit or balancer of the running site is not in the cluster file.
pub const UNEXPLAINED: &str = "LK8040";
/// A command would get root, names no account, and names a path that another account can change.
pub const UNDECLARED_ROOT: &str = "LK8050";
