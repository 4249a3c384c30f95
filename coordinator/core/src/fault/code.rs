//! The codes of faults in cluster files, profiles and plans; each has a page in `deploy/errors/`.

use super::Severity;
use serde::{Serialize, Serializer};
use std::fmt;

macro_rules! codes {
    ($($(#[$doc:meta])* $variant:ident = $code:literal, $severity:ident;)*) => {
        /// Which rule was broken. `LK1xxx`: cluster and profile files. `LK2xxx`: plans and the linter.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FaultCode { $($(#[$doc])* $variant,)* }

        impl FaultCode {
            pub const ALL: &'static [FaultCode] = &[$(FaultCode::$variant,)*];

            /// The code as people see it.
            pub const fn as_str(self) -> &'static str {
                match self { $(FaultCode::$variant => $code,)* }
            }

            pub const fn severity(self) -> Severity {
                match self { $(FaultCode::$variant => Severity::$severity,)* }
            }
        }
    };
}

codes! {
    // The document: what any file may get wrong.
    Syntax = "LK1001", Error;
    DuplicateKey = "LK1002", Error;
    DuplicateMember = "LK1003", Error;
    /// The file is larger than any honest one.
    FileTooLarge = "LK1004", Error;
    WrongType = "LK1005", Error;
    MissingKey = "LK1006", Error;
    UnknownKey = "LK1007", Error;

    // Values.
    BadName = "LK1101", Error;
    BadVersion = "LK1102", Error;
    BadDuration = "LK1103", Error;
    BadAddress = "LK1104", Error;
    /// A word outside the list.
    BadWord = "LK1105", Error;
    OutOfRange = "LK1106", Error;
    /// A secret was written down instead of a reference to it.
    SecretValue = "LK1107", Error;
    BadSecretRef = "LK1108", Error;
    /// A placeholder nobody knows, or one that has no meaning at its place.
    BadPlaceholder = "LK1109", Error;
    /// A text that must say something is empty, or a path is not absolute.
    BadText = "LK1111", Error;
    BadTime = "LK1112", Error;
    UnknownZone = "LK1113", Error;

    // The cluster as a whole.
    DuplicateAddress = "LK1201", Error;
    /// A name that is not in the file.
    UnknownReference = "LK1202", Error;
    /// The capacity floor leaves nothing to upgrade.
    CapacityFloor = "LK1203", Error;
    EvenVoters = "LK1204", Error;
    /// More than five voters.
    TooManyVoters = "LK1205", Error;
    UnknownProfile = "LK1206", Error;
    /// The profile asks for a parameter that is not there.
    MissingParameter = "LK1207", Error;
    UnknownParameter = "LK1208", Error;
    /// A parameter of another type than the profile asks for.
    ParameterType = "LK1209", Error;
    /// A database server without an administrator's login.
    MissingAdmin = "LK1210", Error;
    /// A lockout method that the engine does not have.
    LockoutNotForEngine = "LK1211", Error;
    /// A database's instances do not fit its engine.
    BadInstances = "LK1212", Error;
    /// A login that the lockout would let through is shared.
    SharedLogin = "LK1213", Error;
    /// A lockout by logins, but the temporary login cannot be passed to the product.
    CredentialMissing = "LK1214", Error;
    /// Two members behind one server of a balancer.
    SharedServer = "LK1215", Error;
    /// No member has the role the profile's upgrader must have.
    NoUpgrader = "LK1216", Error;
    NoMembers = "LK1217", Error;
    /// Policies that contradict each other.
    PolicyConflict = "LK1218", Error;
    /// A profile was given that the cluster file does not name.
    OtherProfile = "LK1219", Error;

    // Worth knowing.
    /// Two voters on one host.
    VotersShareHost = "LK1310", Warning;
    /// A member behind no balancer although there are balancers.
    NotBalanced = "LK1311", Warning;
    /// One loss stops the group.
    OneVoter = "LK1312", Warning;
    /// A shared target with one possible executor.
    OneExecutor = "LK1313", Warning;
    /// A program with blanks in its name.
    ProgramWithBlanks = "LK1320", Warning;
    /// An address that leads every other host to itself.
    LoopbackAddress = "LK1321", Warning;
    /// A built-in profile or a script that earlier releases had.
    Removed = "LK1330", Error;

    // Profiles.
    UnknownStep = "LK1401", Error;
    ProfileFormat = "LK1402", Error;
    /// A run-time placeholder where only texts known beforehand may stand.
    RuntimePlaceholder = "LK1403", Error;
    /// A password in an argument list, where every process of the host can read it.
    PasswordInArguments = "LK1404", Error;
    UndeclaredParameter = "LK1405", Error;
    /// A ladder that leads nowhere.
    BadLadder = "LK1406", Error;
    /// A step that does not fit its target or lacks what it needs.
    BadStep = "LK1407", Error;
    /// A step only the planner may place.
    ReservedStep = "LK1408", Error;
    DuplicateName = "LK1409", Error;
    /// Stages that leave out what every offline upgrade must do.
    IncompleteProfile = "LK1410", Error;

    // Plans.
    /// All members and databases are where they shall be.
    NothingToDo = "LK2001", Warning;
    /// The target is below what is installed.
    Downgrade = "LK2002", Error;
    /// No way up the profile's ladder.
    OffLadder = "LK2003", Error;
    /// More than one hop.
    ManyHops = "LK2004", Error;
    /// Members stand at different versions.
    MixedVersions = "LK2005", Error;
    MemberNotObserved = "LK2006", Error;
    DatabaseNotObserved = "LK2007", Error;
    /// An agent that cannot do what the plan needs of it.
    ActionNotAnnounced = "LK2008", Error;
    /// Staged releases differ between members.
    ReleasesDiffer = "LK2009", Error;
    /// Nobody may act on a shared target.
    NoExecutor = "LK2010", Error;
    /// Nobody may upgrade a database.
    NobodyMayUpgrade = "LK2011", Error;
    /// A text of the profile could not be filled in.
    Unfilled = "LK2012", Error;
    /// A text for the elected upgrader differs between the members that may be elected.
    DependsOnElection = "LK2013", Error;
    PlanTooLarge = "LK2014", Error;
    /// Fewer than two possible executors are in order.
    FewExecutors = "LK2015", Warning;
    /// One loss stops the rollout.
    OneLossStops = "LK2016", Warning;
    /// The forecast does not fit into the maintenance window.
    WindowShort = "LK2017", Warning;
    /// A rolling plan between versions that may not have one schema.
    RollingSchema = "LK2018", Error;
    /// A rolling plan for members that cannot be missed.
    RollingCapacity = "LK2019", Error;
    /// The loss of an upgrader shall be answered by a restore, and nothing could say that it brought the database back.
    RegrantUnjudged = "LK2024", Error;
    /// A database is upgraded already, and an ordinary plan would upgrade it again.
    SchemaFinished = "LK2040", Error;
    /// Whether a schema is finished cannot be said.
    AdoptUnjudged = "LK2041", Error;
    /// A half-upgraded database cannot be adopted.
    AdoptTouched = "LK2042", Error;
    /// What the schema reads after the upgrade is true before it already.
    SchemaLeftOver = "LK2043", Error;
    /// A plan file is not what Lockkeeper wrote (`plan-altered`).
    PlanAltered = "LK2020", Error;
    PlanFormat = "LK2021", Error;
    /// A plan file that is no plan.
    PlanUnreadable = "LK2022", Error;
    /// The world is no longer as the plan says (`stale plan`).
    StalePlan = "LK2023", Error;
    /// The current cluster file and profile do not lead to this plan.
    PlanNotDerived = "LK2030", Error;
    /// Nothing tells which release a member runs.
    ReleaseUnknown = "LK2031", Warning;
    /// The profile leaves the database open to the old release for a time.
    LockoutGap = "LK2032", Warning;
    /// Some failures cannot be rolled back automatically.
    RollbackLimited = "LK2033", Warning;
    /// The upgrade or its rollback has manual steps.
    NeedsPerson = "LK2034", Warning;
    TimingsUnreadable = "LK2025", Error;
    /// Timings of another profile, version or strategy.
    TimingsOther = "LK2026", Error;
    /// An engine that was never tried on a real server.
    EngineUnproven = "LK2027", Warning;
    /// A maintenance window that is held against mere estimates.
    WindowGuessed = "LK2028", Warning;
    /// A first start that the profile wants to stay in service, and that cannot.
    CannotStay = "LK2029", Warning;
    /// Names of versions that do not tell which one is newer.
    OrderUnsure = "LK2060", Warning;
    /// The query for the schema's version answers nothing.
    SchemaUnread = "LK2062", Error;
    /// Another tool's lock was left in a database, and its next migration would break on it.
    LockLeft = "LK2063", Error;
    /// Something that the plan needs and that is not ready now.
    InTheWay = "LK2068", Warning;
    /// Something that would stop the rollout with users out.
    WouldStop = "LK2069", Error;
    /// An upgrade that cannot be tried on a copy of its database.
    TrialImpossible = "LK2070", Error;
    /// An upgrade that must have been tried on a copy before it begins.
    NotTried = "LK2071", Error;
    /// Sites of Windows whose application pools nobody stops.
    SitesWithoutPools = "LK2072", Warning;
    /// The profile's migration needs a sysadmin login, and the cluster file does not consent.
    SysadminNeeded = "LK2080", Error;
    /// A migration runs as sysadmin.
    SysadminMigration = "LK2081", Warning;
    /// A schema version is expected, and no query reads it.
    AfterWithoutQuery = "LK2082", Error;
    /// An HTTPS health check would first meet its certificate after the migration.
    CertificateUntried = "LK2083", Error;
    /// One agent both migrates a database and manages its lockout.
    SoleAgent = "LK2084", Warning;
    /// A host that is rebooted also runs a database server or a balancer.
    RebootsShared = "LK2073", Warning;
    /// What rollouts left is still needed.
    CleanUpTooEarly = "LK2050", Error;
    /// Something that a rollout left and no clean-up removes.
    CleanUpLeaves = "LK2051", Warning;

    // The linter's laws.
    /// Numbers are not 1, 2, 3 … or an edge leads nowhere or round.
    LawOrder = "LK2101", Error;
    /// A member is stopped before it is drained.
    LawDrainBeforeStop = "LK2102", Error;
    /// A database is modified while a member may still write.
    LawStopBeforeDatabase = "LK2103", Error;
    /// A database is upgraded without a backup that was verified.
    LawBackupBeforeUpgrade = "LK2104", Error;
    /// A migration attempt begins before the lockout.
    LawLockoutBeforeGrant = "LK2105", Error;
    /// A migration attempt's steps are incomplete or out of order.
    LawGrantWhole = "LK2106", Error;
    /// Not exactly one point of no return for a database.
    LawOneUpgrade = "LK2107", Error;
    /// The migrating node manages its own lockout.
    LawExecutorNotMigrating = "LK2108", Error;
    /// A temporary change is not reverted by the upgrade.
    LawRevertedForward = "LK2109", Error;
    /// A temporary change has no step that reverts it in a rollback.
    LawRevertedOnUndo = "LK2110", Error;
    /// Members may start at the same time, or the first is not the upgrader.
    LawSerialStart = "LK2111", Error;
    /// A member is admitted before its health check.
    LawProofBeforeAdmit = "LK2112", Error;
    LawNoSecret = "LK2113", Error;
    LawNoPasswordArgument = "LK2114", Error;
    /// An undo that belongs to a step after the point of no return.
    LawUndoBeforeNoReturn = "LK2115", Error;
    /// A lockout by logins without a way to deliver the temporary login.
    LawCredentialDelivered = "LK2116", Error;
    /// A shared target has no executor or only one.
    LawTwoExecutors = "LK2117", Error;
    /// A member starts before the database is unlocked or its release is switched.
    LawOpenBeforeStart = "LK2118", Error;
    /// A member is left out of a part of the way.
    LawNobodyForgotten = "LK2119", Error;
    /// A deadline that is no limit.
    LawDeadlines = "LK2120", Error;
    /// Users are put out before everything is staged.
    LawStagedBeforeOutage = "LK2121", Error;
    /// A rolling plan has more than one member out, too few in, or something to do at a database.
    LawRolling = "LK2122", Error;
    /// Users get no maintenance answer although there is one, or keep it too long.
    LawAnswered = "LK2123", Error;
    /// Shared files are copied while somebody may write, or after the database was upgraded.
    LawFilesWithSet = "LK2124", Error;
    /// A setting is changed too late, or shared ones come back too early.
    LawSettingsHeld = "LK2125", Error;
    /// A first start that stays in service is not replaced by the service, or keeps its login.
    LawStayEnds = "LK2126", Error;
    /// The rollback after the point of no return is incomplete.
    LawRestoreWhole = "LK2130", Error;
    /// The rollback after the point of no return has the wrong order.
    LawRestoreOrder = "LK2131", Error;
    /// A plan restores and goes on by itself without an approval, or without a schema that tells whether it may.
    LawRegrantChecked = "LK2132", Error;
    /// An adopted plan upgrades, backs up or restores.
    LawAdoptedNoUpgrade = "LK2140", Error;
    /// An adopted plan relies on a schema that is not checked first.
    LawAdoptedChecked = "LK2141", Error;
    /// An adopted plan lets an old release run against the new schema.
    LawAdoptedOldOut = "LK2142", Error;
    /// An adopted plan leaves a member out of a part of the way.
    LawAdoptedWhole = "LK2143", Error;
    /// A plan that removes what rollouts left does something else besides.
    LawCleanUp = "LK2150", Error;
}

impl fmt::Display for FaultCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl Serialize for FaultCode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}
