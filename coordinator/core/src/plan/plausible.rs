//! Values of a cluster file that can be filled in and still cannot be right, or hardly: `cluster check` tells them
//! beforehand.

use super::{
    Step,
    action::{Action, CommandSpec, Probe, ServiceAction, ServiceSpec, WindowsService},
};
use crate::{
    fault::{Fault, FaultCode},
    path::{allowed, is_absolute, is_windows},
};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// What an HTTP server may answer with.
const STATUS: RangeInclusive<u16> = 100..=599;

/// The services that the web server of Windows itself consists of.
const WEB_SERVER: [&str; 2] = ["W3SVC", "WAS"];

/// What was found, each once however many members it is for.
#[derive(Default)]
struct Doubts {
    seen: BTreeSet<(FaultCode, String)>,
    faults: Vec<Fault>,
}

/// What cannot be right in these steps.
pub(super) fn doubts<'s>(steps: impl Iterator<Item = &'s Step>) -> Vec<Fault> {
    let mut doubts = Doubts::default();
    for step in steps {
        doubts.action(&step.action);
    }
    doubts.faults
}

/// Most of them are below `C:\Program Files`. Whoever put arguments behind one has its ending in the middle.
fn is_windows_program(text: &str) -> bool {
    let small = text.to_ascii_lowercase();
    let endings = [".exe", ".cmd", ".bat"];
    is_windows(text)
        && endings.iter().any(|ending| small.ends_with(ending))
        && !endings.iter().any(|ending| small.contains(&format!("{ending} ")))
}

impl Doubts {
    fn say(&mut self, fault: Fault) {
        if self.seen.insert((fault.code, fault.found.clone())) {
            self.faults.push(fault);
        }
    }

    fn action(&mut self, action: &Action) {
        match action {
            Action::StageRelease(stage) => {
                self.path("the release's directory", &stage.directory);
                self.path("the release's source", &stage.source);
                if let Some(assembly) = &stage.assembly {
                    self.path("the directory of additions", &assembly.additions);
                }
            }
            Action::SwitchRelease(switch) => self.path("the link to the release in use", &switch.link),
            Action::CopyFiles(copy) => {
                self.path("the directory of the old files", &copy.from);
                self.path("the directory of the new files", &copy.to);
            }
            Action::StopService(ServiceAction { service, .. })
            | Action::StartService(ServiceAction { service, .. }) => match service {
                ServiceSpec::Process { command, .. } => self.command(command),
                ServiceSpec::Command { start, stop, status, .. } => {
                    [start, stop, status].into_iter().for_each(|command| self.command(command));
                }
                ServiceSpec::Windows(service) => self.windows(service),
                ServiceSpec::Systemd { .. } | ServiceSpec::Compose { .. } => {}
            },
            Action::UpgradeDatabase(upgrade) => {
                self.command(&upgrade.command);
                upgrade.until.iter().for_each(|until| self.probes(&until.probes));
            }
            Action::Run(run) => {
                self.command(&run.command);
                self.probes(&run.done);
                run.until.iter().for_each(|until| self.probes(&until.probes));
            }
            Action::ChangeSetting(setting)
            | Action::RestoreSetting(setting)
            | Action::KeepSetting(setting) => {
                self.command(&setting.read);
                self.command(&setting.write);
            }
            Action::WaitForJobs(member) => {
                member.jobs.iter().flat_map(|jobs| jobs.commands()).for_each(|command| self.command(command));
            }
            Action::Prove(prove) => self.probes(&prove.probes),
            _ => {}
        }
    }

    fn path(&mut self, what: &str, path: &str) {
        // A placeholder at its beginning is filled in by the host.
        if !path.is_empty() && !is_absolute(path) && !path.starts_with('{') {
            self.say(
                Fault::new(FaultCode::BadText, format!("{what} is not an absolute path"))
                    .found(format!("{path:?}"))
                    .allowed(allowed(path)),
            );
        }
    }

    fn windows(&mut self, service: &WindowsService) {
        let web_server = |name: &&String| WEB_SERVER.iter().any(|own| own.eq_ignore_ascii_case(name));
        if let Some(name) = service.services.iter().find(web_server)
            && !(service.sites.is_empty() && service.pools.is_empty())
        {
            // While it is stopped nobody can say what state a site is in.
            self.say(
                Fault::new(
                    FaultCode::BadText,
                    "the web server cannot be stopped together with its own sites",
                )
                .found(format!("{name:?} among the services"))
                .help("list either the sites and pools, or the service"),
            );
        }
        if !service.sites.is_empty() && service.pools.is_empty() {
            self.say(
                Fault::new(FaultCode::SitesWithoutPools, "the pools of these sites are not named")
                    .found(service.sites.join(", "))
                    .help(
                        "list them under `pools`: a stopped site takes no requests, but its processes keep running",
                    ),
            );
        }
    }

    fn command(&mut self, command: &CommandSpec) {
        self.path("a command's working directory", &command.dir);
        if let Some(program) = command.argv.first()
            && program.contains(char::is_whitespace)
            && !command.shell
            && !is_windows_program(program)
        {
            self.say(
                Fault::new(FaultCode::ProgramWithBlanks, "a program has blanks in its name")
                    .found(format!("{program:?}"))
                    .help("make each argument a separate string: [\"PROGRAM\", \"ARGUMENT\"]"),
            );
        }
    }

    fn probes(&mut self, probes: &[Probe]) {
        for probe in probes {
            match probe {
                Probe::Http { status, .. } if !STATUS.contains(status) => self.say(
                    Fault::new(FaultCode::OutOfRange, "not a valid HTTP status")
                        .found(status.to_string())
                        .allowed(format!("{} to {}", STATUS.start(), STATUS.end())),
                ),
                Probe::Command { command, .. } => self.command(command),
                _ => {}
            }
        }
    }
}
