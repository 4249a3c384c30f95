//! The causes that rejections carry. `rollout::cause` words them for people.

use super::sentences::{joined, sentences};
use crate::{
    ids::{
        ActorName, BalancerName, CredentialId, DatabaseName, Generation, Incarnation, MemberName, NodeId,
        RolloutId, StepId,
    },
    plan::{ActionKind, SharedTarget, Target},
    rollout::trust::RollOverStage,
    version::Version,
};

sentences! {
    pub enum Cause {
        // The group and its members.
        NotInitialised = "the group is not initialised";
        AlreadyInitialised = "the group was initialised already";
        TokenMissing = "a token is needed";
        TokenUnknown = "unknown";
        TokenUsed = "already used";
        TokenExpired = "expired";
        TokenOfOtherMember = "made for another member";
        NodeIdUsed { id: NodeId } = "node id {id} is not above all earlier ones";
        AddressUsed { address: String, member: MemberName } = "address {address} by {member}";
        StillLeaving { member: MemberName } = "{member} is still being removed";
        IncarnationUsed { incarnation: Incarnation, member: MemberName } = "incarnation {incarnation} of {member}";
        GenerationUsed { new: Generation, current: Generation } = "generation {new} is not above {current}";
        LastNode = "it is the last one";
        OnlyVoter = "it is the only voter; add-voter another one first";
        Leaving = "it is being removed";
        MigratesIn { database: DatabaseName, rollout: RolloutId } = "it holds the grant of {database} in rollout {rollout}";
        RunsStep { step: StepId, rollout: RolloutId } = "step {step} of rollout {rollout} is assigned to it";
        MustRunStep { step: StepId, rollout: RolloutId } = "step {step} of rollout {rollout} is its own";

        // People and certificates.
        Credential { id: CredentialId } = "{id}";
        CredentialOf { id: CredentialId, name: String } = "{id} belongs to {name}";
        Operator { name: ActorName } = "operator {name}";
        OperatorName { name: ActorName } = "operator {name}; choose another name";
        NoIssuingCertificate = "no issuing certificate";
        RotationRunning { by: String } = "one is under way, begun by {by}";
        NoRotation = "none is under way";
        AuthoritiesTrusted { count: usize } = "{count} authorities are trusted now";
        RootTrusted = "this root is trusted already; make a new one";
        RotationAt { stage: RollOverStage } = "it stands at {}", stage.as_str();
        RotationWaitsFor { stage: RollOverStage, members: Vec<MemberName> }
            = "it stands at {}; not through: {}", stage.as_str(), joined(members, ", ");
        StageIncomplete { member: MemberName, stage: RollOverStage } = "{member} is not through {} yet", stage.as_str();
        OldRootInUse = "certificates under the old root may still be in use";

        // Limits.
        ReasonBytes { max: usize } = "a reason has at most {max} bytes";
        SchemaBytes { max: usize } = "a schema version has at most {max} bytes";
        CapturedBytes { max: usize } = "captured values have at most {max} bytes";
        SkippedBytes { max: usize } = "{max} bytes of skipped findings";
        TextBytes { max: usize } = "{max} bytes of text";
        Outputs = "outputs of a step";
        Amendments { max: usize } = "{max} amended plans";
        ApprovedPlans { max: usize } = "{max} approved plans that were not applied";
        Addresses { max: usize } = "{max} addresses";
        Standbys { max: usize } = "a database has at most {max} standbys";
        JoinTokens { max: usize } = "{max} open join tokens";
        Operators { max: usize } = "{max} operators";
        Voters { max: usize } = "{max} voters";
        Authorities { max: usize } = "{max} authorities";
        Links { max: usize } = "{max} unexpired links of one person";
        Credentials { max: usize } = "{max} certificates and links";
        TrialRunning = "only a trial that has ended is kept";

        // Plans.
        WrongHash = "its content does not have its hash";
        StepMisplaced { step: StepId, place: usize } = "step {step} stands at place {place}";
        StepOutOfOrder { step: StepId, after: StepId } = "step {step} cannot come after step {after}";
        NoRestoreSteps = "it holds no way back after the point of no return";
        OtherCluster = "it was made for another cluster";
        AlreadyApplied = "it was carried out already";
        NotSubmitted = "it is not waiting for approval";
        NoClusterFile = "no cluster file is in force";
        ClusterFileChanged { now: u64, then: u64 } = "cluster file version {now} is in force, it rests on {then}";
        ExclusionsChanged { then: Vec<MemberName>, now: Vec<MemberName> }
            = "it leaves out {}, and excluded is {}", names(then), names(now);
        NotEnrolled { member: MemberName } = "{member} is not enrolled";
        Rejoined { member: MemberName, incarnation: Incarnation }
            = "{member} was enrolled anew (incarnation {incarnation})";

        // Clean-ups.
        RolloutActive { rollout: RolloutId, status: String } = "rollout {rollout} is {status}";
        MayHaveOldRelease { member: MemberName } = "{member} is excluded, and may have the old release still";
        NoRollout = "no rollout is recorded";
        MixedReleases { rollout: RolloutId, status: String }
            = "rollout {rollout} is {status}, and has left members with different releases";
        LastNotCompleted { rollout: RolloutId, status: String } = "rollout {rollout}, the last one, is {status}";
        NotLeftBehind { step: StepId } = "step {step} removes what this log does not name as left";

        // Amended plans.
        AmendedRolloutEnded = "the rollout whose plan it amends is over";
        AmendsRollback = "it goes back";
        RollbackNotHalted = "a rollback can be amended only when it has halted";
        NotPaused { status: String } = "it is {status}; pause it first";
        StepRunning { step: StepId } = "step {step} is under way, its outcome comes first";
        NotLockedOutOf { member: MemberName, database: DatabaseName } = "{member} is not proven out of {database} yet";
        RestoringWithOldAgents { database: DatabaseName }
            = "the set of {database} is being put back, and older agents are there";
        DoneStepChanged { step: StepId, kind: ActionKind, target: Target }
            = "step {step} ({kind} {target}) is done, and would do something else";
        OtherRoute { from: Version, to: Version } = "it leads from {from} to {to} another way";
        MemberChanged { member: MemberName } = "{member} is not what it was when the plan was made";
        DatabaseChanged { database: DatabaseName } = "{database} is another database than when the plan was made";
        OtherSubject = "it is about another cluster, profile, member or database";
        StepCountChanged { now: usize, then: usize } = "it has {now} steps, and had {then}";
        StepChanged { step: StepId, then: String, now: String }
            = "step {step} was {then}, and is {now} or waits for others";

        // Who may run a step.
        Excluded = "it is excluded";
        NotAnnounced { kind: ActionKind } = "its agent did not announce {kind}";
        OtherMembersStep = "it is another member's own step";
        NotExecutor = "it is not the target's executor";
        NotNamedExecutor = "the plan does not name it as an executor of this target";
        NotNamedMigrator = "the plan does not name it as an upgrader";
        Migrates = "it holds the grant";
        DoesNotMigrate = "it does not hold the grant";
        Migrated = "it held the grant whose work is taken back";
        ManagesLockout = "it is the executor of this database's door";
        OtherSuccessor { member: MemberName } = "the take-over named {member}";

        // Exclusions.
        AlreadyExcluded { by: String, reason: String } = "it is excluded already, by {by}: {reason}";
        BalancerUnused = "this rollout has nothing to do at it";
        NotInRollout = "this rollout does not wait for it";
        LastMember = "it is the last member that is left";
        BelowFloor { left: usize, floor: u32 }
            = "{left} would be left, an operator alone may go down to {floor}; an admin may go further";
        MustBeLockedOut { database: DatabaseName } = "it holds the grant of {database}, and is proven out of it first";
        MemberStepRunning { step: StepId, kind: ActionKind, target: Target }
            = "step {step} ({kind} {target}) is under way, its outcome comes first";
        NoOtherExecutor { target: SharedTarget } = "nobody else can do what is left to do at {target}";
        StoresNeededBackup { database: DatabaseName }
            = "the backup set of {database} lies on it, and the way back needs it";
        StoresOnlyBackup { database: DatabaseName }
            = "the backup set of {database} lies on it, and without it nothing leads back; an admin may decide that";
        StillServes { balancer: BalancerName } = "{balancer} sends users to it, and no step that is left takes it out";

        // Another migration attempt.
        RollingBack = "the rollout goes back";
        NotMigratedByPlan = "the plan does not upgrade it";
        MigrationNotStarted = "it has had no upgrader";
        MigrationRunning = "its upgrade is under way";
        MigrationDone = "its upgrade is done; `lockkeeper resume` goes on";
        StillMigrating { member: MemberName } = "{member} holds its grant";
        NotLockedOut { member: MemberName } = "{member} is not proven out yet";
        NoRestoreStep = "the plan holds no restore of it";
        RestoredTogether { other: DatabaseName } = "only a rollback restores {other} with it";
        NoSchemaVersion = "nothing could tell that it is untouched again";
        LockoutLifted = "a failover lifted its lockout, so clients may have written since the backup";
        OtherWrites = "another login may have written to it since the backup";
        StartedSinceBackup = "members were started since its set was taken";
        OperatorDecides = "the plan leaves it to a person";
        OtherHalt = "the rollout was not halted by the loss of its upgrader";
        MigratorNotLost = "its upgrader was not lost";
        Restoring = "its set is being put back";
        MigratorsLost { count: u32 } = "{count} upgraders were lost one after another";
        MayBeModified = "it was not judged untouched";
        SuccessorNotNamed { member: MemberName } = "{member} is not among the plan's upgraders";
        SuccessorExcluded { member: MemberName } = "{member} is excluded";
        SuccessorManagesLockout { member: MemberName } = "{member} is the only one that can work its door";

        // Rollbacks of a rollout that has ended.
        NoUpgrade = "the log knows of no upgrade";
        Superseded { rollout: RolloutId } = "rollout {rollout} has come after it";
        OtherVersion { rollout: RolloutId, from: Version, wanted: Version }
            = "rollout {rollout} leads back to {from}, not to {wanted}";
        MadeFinal { rollout: RolloutId } = "the clean-up {rollout} has accepted the last upgrade";
        Adopted { rollout: RolloutId }
            = "rollout {rollout} adopted a database that was already migrated, and has no backup";
        NoRollbackSteps { rollout: RolloutId, from: Version }
            = "the plan of rollout {rollout} has no steps that lead back to {from}";
        LaterBackup { rollout: RolloutId, from: Version }
            = "the members have {from}, and no earlier upgrade can be rolled back, because rollout {rollout} has taken a later backup";
        AlreadyRolledBack { rollout: RolloutId, status: String, from: Version }
            = "rollout {rollout} is {status} already, and the members have {from}";
        ExcludedSince { member: MemberName }
            = "{member} was excluded after the upgrade; include it, and exclude it again once the rollback has begun";
        MembersChanged { member: MemberName } = "{member} was added, included or removed after the upgrade";
        TargetsChanged = "the cluster file names other databases or balancers than at the upgrade";
    }
}

pub(crate) fn names(members: &[MemberName]) -> String {
    if members.is_empty() { "nobody".to_owned() } else { joined(members, " ") }
}
