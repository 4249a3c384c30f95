//! Every code a failure of the host can carry, each with a page in `deploy/errors/`.
//!
//! Processes are LK50xx, services LK51xx, files and probes LK53xx, secrets and templates LK54xx, balancers LK55xx, isolation
//! LK56xx; LK52xx are
//! the databases' own (`refusal`). A number is never reused.

use lockkeeper_agent::host::Failure;

#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    strum::Display,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
pub enum HostCode {
    #[strum(serialize = "LK5001")]
    UnitDied,
    #[strum(serialize = "LK5002")]
    CommandFailed,
    #[strum(serialize = "LK5003")]
    CommandTimedOut,
    #[strum(serialize = "LK5004")]
    CommandNotStarted,
    /// A unit was ended because its agent was lost.
    #[strum(serialize = "LK5005")]
    AgentLost,
    #[strum(serialize = "LK5006")]
    UnitKilled,
    /// A process or group is still there after SIGKILL.
    #[strum(serialize = "LK5007")]
    NotGone,
    /// A command could not be kept apart from production.
    #[strum(serialize = "LK5012")]
    NotApart,
    /// A trial would take more room than there is.
    #[strum(serialize = "LK5013")]
    TrialRoom,
    #[strum(serialize = "LK5008")]
    Spool,
    /// A stored file of this host does not read back.
    #[strum(serialize = "LK5009")]
    SpoolDamaged,
    /// The service is in a state that the plan does not expect.
    #[strum(serialize = "LK5101")]
    ServiceState,
    /// The service's status command answered neither running nor stopped.
    #[strum(serialize = "LK5102")]
    ServiceUnknown,
    #[strum(serialize = "LK5103")]
    ServiceNotStarted,
    /// A site, pool, service or program is not on this server, or not ours alone.
    #[strum(serialize = "LK5104")]
    PartUnknown,
    /// A port or a directory that the new release needs is somebody else's.
    #[strum(serialize = "LK5105")]
    PlaceTaken,
    /// The installation media do not give the build that a server had.
    #[strum(serialize = "LK5106")]
    InstalledBuild,
    #[strum(serialize = "LK5501")]
    BalancerUnreachable,
    #[strum(serialize = "LK5502")]
    BalancerRefused,
    #[strum(serialize = "LK5503")]
    BalancerAnswer,
    #[strum(serialize = "LK5504")]
    BalancerNoServer,
    /// What was set at the balancer did not read back.
    #[strum(serialize = "LK5505")]
    BalancerReadBack,
    /// An upstream of nginx is not set up for Lockkeeper.
    #[strum(serialize = "LK5510")]
    NginxSetup,
    #[strum(serialize = "LK5511")]
    NginxTest,
    #[strum(serialize = "LK5512")]
    NginxReload,
    /// A member's health URL does not answer.
    #[strum(serialize = "LK5513")]
    HealthUrl,
    /// No balancer checks a member's health URL.
    #[strum(serialize = "LK5514")]
    HealthUnchecked,
    #[strum(serialize = "LK5515")]
    HoldSetup,
    /// The host was paused for so long that acting on would be acting late.
    #[strum(serialize = "LK5506")]
    ActingLate,
    /// A captured value is not one this host writes.
    #[strum(serialize = "LK5507")]
    CapturedValue,
    #[strum(serialize = "LK5301")]
    Files,
    #[strum(serialize = "LK5302")]
    ReleaseOccupied,
    #[strum(serialize = "LK5303")]
    ReleaseDiffers,
    /// A copy that is made while users work would fill their disk.
    #[strum(serialize = "LK5305")]
    NoRoom,
    /// What the old release would go back to was changed since.
    #[strum(serialize = "LK5306")]
    OldChanged,
    /// A package, image or installation cannot be prepared.
    #[strum(serialize = "LK5307")]
    NotStaged,
    /// The installed release is incomplete, or cannot be replaced.
    #[strum(serialize = "LK5308")]
    NotInstalled,
    /// The site and the release have changed the same file.
    #[strum(serialize = "LK5309")]
    FilesConflict,
    /// The release in use holds paths that the new one lacks.
    #[strum(serialize = "LK5310")]
    FilesLeft,
    /// A declared data path is not in the installation.
    #[strum(serialize = "LK5311")]
    DataMissing,
    /// What the migration has written on its own host cannot be brought to this one.
    #[strum(serialize = "LK5312")]
    FilesNotCarried,
    /// A schema that is relied on does not read what the new version brings.
    #[strum(serialize = "LK5353")]
    SchemaNotFinished,
    #[strum(serialize = "LK5351")]
    ProbeFailed,
    #[strum(serialize = "LK5352")]
    ProbeInvalid,
    /// A log says what it must not say.
    #[strum(serialize = "LK5354")]
    LogForbidden,
    /// A setting's command does not say what it is.
    #[strum(serialize = "LK5355")]
    SettingUnread,
    /// What was changed to make room for an installer was changed again by somebody else.
    #[strum(serialize = "LK5356")]
    SettingStrayed,
    /// A page that worked with the old release fails with the new one.
    #[strum(serialize = "LK5357")]
    PageBroken,
    /// A command that should have gone on serving until it was ready ended before.
    #[strum(serialize = "LK5010")]
    EndedEarly,
    /// Something else is being installed, so an installer did nothing.
    #[strum(serialize = "LK5011")]
    Busy,
    #[strum(serialize = "LK5401")]
    SecretUnresolved,
    /// A secret's file may be read by others.
    #[strum(serialize = "LK5402")]
    SecretExposed,
    #[strum(serialize = "LK5403")]
    PlaceholderUnknown,
    /// A secret would have ended up in an argument list.
    #[strum(serialize = "LK5404")]
    PlaceholderExposed,
    #[strum(serialize = "LK5405")]
    TargetMissing,
    /// `nft` or `ss` refused what isolation needs.
    #[strum(serialize = "LK5601")]
    IsolationRefused,
    /// The rules in the kernel are not those that were put there.
    #[strum(serialize = "LK5602")]
    IsolationReadBack,
    #[strum(serialize = "LK5603")]
    IsolationLeak,
    /// What proves isolation cannot be seen.
    #[strum(serialize = "LK5604")]
    IsolationBlind,
}

impl HostCode {
    /// The code as people read it, and the name of its page.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    pub fn failure(self, text: impl Into<String>) -> Failure {
        Failure::new(self.as_str(), &text.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{collections::BTreeSet, path::Path};
    use strum::VariantArray as _;

    #[test]
    fn every_code_is_listed_once_and_has_a_page_of_its_own() {
        let pages = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/errors");
        let codes: BTreeSet<&str> = HostCode::VARIANTS.iter().map(|code| code.as_str()).collect();
        assert_eq!(codes.len(), HostCode::VARIANTS.len(), "two codes share a number");
        for code in &codes {
            let page = pages.join(format!("{code}.md"));
            let text = std::fs::read_to_string(&page).unwrap_or_else(|e| panic!("{}: {e}", page.display()));
            assert!(text.starts_with(&format!("# {code}")), "{} must begin with its code", page.display());
        }
        for entry in std::fs::read_dir(&pages).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            if let Some(code) =
                name.strip_suffix(".md").filter(|c| c.starts_with("LK5") && !c.starts_with("LK52"))
            {
                assert!(codes.contains(code), "{name} has no HostCode");
            }
        }
    }

    #[test]
    fn the_agent_knows_what_is_tried_again() {
        assert_eq!(HostCode::Busy.as_str(), lockkeeper_agent::host::BUSY);
        assert_eq!(HostCode::FilesNotCarried.as_str(), lockkeeper_core::preflight::code::NOT_CARRIED);
    }
}
