//! Evaluates what steps need of this host: for the preflight checks, and again when the step begins.

use super::machine;
use crate::{HostCode, files::squashed::reach, migration::login_file, release::directories::link, spawn};
use lockkeeper_agent::host::{Failure, Proof, Work};
use lockkeeper_core::{
    observe::Requirement,
    preflight::code,
    step::{Action, HostCondition, action::ServiceSpec, endpoint},
};
use std::{net::ToSocketAddrs as _, path::Path};

/// What was seen. Blocks.
fn evaluate(condition: &HostCondition) -> Result<String, Failure> {
    let unmet = |code: &str, text: String| Failure::new(code, &text);
    match condition {
        HostCondition::Program(path) => spawn::startable(path)
            .map(|()| format!("{path} can be started"))
            .map_err(|why| HostCode::CommandNotStarted.failure(why)),
        HostCondition::Directory(path) | HostCondition::File(path) => {
            match reach(path.as_ref(), || std::fs::metadata(path)) {
                Ok(found) if found.is_file() && matches!(condition, HostCondition::Directory(_)) => {
                    Err(unmet(code::MISSING, format!("{path} is no directory")))
                }
                Ok(_) => Ok(format!("{path} is there")),
                Err(error) => Err(unmet(code::MISSING, format!("{path}: {error}"))),
            }
        }
        HostCondition::Link(path) => link::target(Path::new(path)).map(|_| format!("{path} can be switched")),
        HostCondition::Release(release) => crate::release::check(release)
            .map(|()| format!("nothing is known against staging {}", release.version)),
        HostCondition::LoginTemplate(path) => login_file::try_out(path),
        HostCondition::OwnAddress(addresses) => {
            let mut resolved =
                addresses.iter().flat_map(|address| endpoint(address).to_socket_addrs()).flatten();
            let own = resolved.find(|address| machine::is_own(address.ip().to_canonical()));
            own.map(|own| format!("{own} is this host")).ok_or_else(|| {
                unmet(
                    code::FOREIGN_HEALTH,
                    format!(
                        "its health check asks another host: {}; write {{member.host}} there",
                        addresses.join(", ")
                    ),
                )
            })
        }
    }
}

/// Blocks.
pub(super) fn proof(need: Requirement) -> Proof {
    let what = match need.condition {
        HostCondition::Program(_) => "program",
        HostCondition::Directory(_) => "directory",
        HostCondition::File(_) => "file",
        HostCondition::Link(_) => "link",
        HostCondition::LoginTemplate(_) => "template",
        HostCondition::OwnAddress(_) => "address",
        HostCondition::Release(_) => "files",
    };
    crate::steps::proof(&need.subject, &format!("{what} of {}", need.step), evaluate(&need.condition))
}

/// Fails with the first precondition that keeps the step from beginning.
pub(crate) async fn require(work: &Work) -> Result<(), Failure> {
    let conditions = work.action.start_conditions(work.captured.is_some());
    let met =
        crate::files::blocking(move || conditions.iter().try_for_each(|need| evaluate(need).map(drop))).await;
    met.map_err(|unmet| match &work.action {
        // Such a service has one code, whatever keeps it from starting.
        Action::StartService(step) if matches!(step.service, ServiceSpec::Process { .. }) => {
            HostCode::ServiceNotStarted.failure(unmet.message())
        }
        _ => unmet,
    })
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn each_condition_is_met_or_has_its_code() {
        use HostCondition::{Directory, File, Link, OwnAddress, Program};
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name).display().to_string();
        std::fs::write(path("file"), "").unwrap();
        std::os::unix::fs::symlink(path(""), path("link")).unwrap();
        for (met, unmet, code) in [
            (Program("sh".into()), Program("/bin/sh -c".into()), HostCode::CommandNotStarted.as_str()),
            (Directory(path("link")), Directory(path("file")), code::MISSING),
            (File(path("file")), File(path("gone")), code::MISSING),
            (Link(path("link")), Link(path("")), HostCode::ReleaseOccupied.as_str()),
            (
                OwnAddress(vec!["http://localhost/up".into()]),
                OwnAddress(vec!["http://203.0.113.9:80/up".into()]),
                code::FOREIGN_HEALTH,
            ),
        ] {
            evaluate(&met).unwrap();
            assert_eq!(evaluate(&unmet).unwrap_err().code, code);
        }
    }
}
