//! Finds the processes of the release that a switch has replaced: [`lockkeeper_core::rollout::old_processes`].

use crate::{
    files::blocking,
    release::{directories::link, record},
    spawn::{
        KILL_GRACE, UNIT_MARK,
        end::end_one,
        proc::{self, ProcessIdentity},
        spool::{read_optional, write_json},
    },
    steps::Steps,
};
use lockkeeper_agent::host::{Blocked, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::{RolloutId, StepId},
    plan::{Action, StepValue, action::SwitchRelease},
    rollout::{
        Word,
        old_processes::{OLD_PROCESSES, ProcessFacts, ended_after},
    },
    step::release::{NOTE, ReleaseKind},
};
use lockkeeper_platform::fs::file_id;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

const RECORD: &str = "old-processes.json";
/// Beside it: the files of the replaced packages, which may be hundreds of thousands.
const PACKAGE_FILES: &str = "old-package-files";
const STILL_RUNS: &str = "the replaced release still runs, so the database stays locked";
const POLL: Duration = Duration::from_millis(200);

/// So many are named; the others are counted.
const NAMED: usize = 3;

/// What one switch has replaced. It lasts through the step's attempts.
#[derive(Clone, Serialize, Deserialize)]
struct Replaced {
    step: (RolloutId, StepId),
    /// Whatever runs from here is old, whenever it was started.
    directory: Option<PathBuf>,
    /// These paths lead to the new release after the switch, as do those in [`PACKAGE_FILES`].
    shared: BTreeSet<PathBuf>,
    /// Who ran from them when the switch had ended; none: it has not.
    before: Option<Vec<ProcessIdentity>>,
    /// A first start of the new release stays in service, so the rollout's own commands do not count.
    spares_commands: bool,
    /// Those that had to be ended, for people.
    ended: String,
}

fn switch_of(work: &Work) -> Option<&SwitchRelease> {
    let Action::SwitchRelease(step) = &work.action else { return None };
    (cfg!(unix) && work.inputs.contains_key(OLD_PROCESSES)).then_some(step)
}

/// The files that the release's packages have now. Blocks.
fn package_files(step: &SwitchRelease) -> Vec<String> {
    let paths = step.release.as_deref().map(crate::release::package_files).unwrap_or_default();
    paths.into_iter().filter(|path| Path::new(path).is_file()).collect()
}

fn replaced_by(step: &SwitchRelease, at: (RolloutId, StepId), wanted: Option<&str>) -> Replaced {
    let (mut directory, real) = (None, |path: &Path| fs::canonicalize(path).ok());
    let shared = match step.release.as_ref().map(|release| &release.kind) {
        None => {
            let (path, new) = (Path::new(&step.link), wanted.unwrap_or(&step.directory));
            directory = real(path).filter(|old| Some(old) != real(&link::place(path, new)).as_ref());
            directory.iter().map(|_| path.to_owned()).collect()
        }
        Some(ReleaseKind::InPlace(tree)) => {
            real(tree.path.as_ref()).into_iter().chain([PathBuf::from(&tree.path)]).collect()
        }
        // The container of an image has stopped with its unit.
        Some(ReleaseKind::Deb(_) | ReleaseKind::Rpm(_) | ReleaseKind::Image(_)) => BTreeSet::new(),
    };
    Replaced { step: at, directory, shared, before: None, spares_commands: false, ended: String::new() }
}

fn seen(pid: u32) -> ProcessFacts {
    let plain = |path: &str| path.trim_end_matches(" (deleted)").to_owned();
    let link =
        |name| plain(&fs::read_link(format!("/proc/{pid}/{name}")).unwrap_or_default().to_string_lossy());
    let maps =
        String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/maps")).unwrap_or_default()).into_owned();
    let code = maps.lines().filter(|line| line.split(' ').nth(1).is_some_and(|rights| rights.contains('x')));
    let mapped = code.filter_map(|line| line.find('/').map(|at| plain(&line[at..]))).collect();
    ProcessFacts { program: link("exe"), mapped, argv: proc::argv(pid), directory: link("cwd") }
}

/// The processes that run code from these places, each with its description.
fn running(places: &BTreeSet<PathBuf>, spares_commands: bool) -> io::Result<Vec<(ProcessIdentity, String)>> {
    if places.is_empty() {
        return Ok(Vec::new());
    }
    let place_of =
        |path: &str| Path::new(path).ancestors().find(|above| places.contains(*above)).map(Path::to_owned);
    let of_rollout = |pid: u32| {
        let variables = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        variables.split(|byte| *byte == 0).any(|variable| variable.starts_with(UNIT_MARK.as_bytes()))
    };
    let processes = proc::all()?.into_iter();
    let found = processes.filter(|process| process.pid != std::process::id()).filter_map(|process| {
        let (pid, seen) = (process.pid, seen(process.pid));
        // In a container or a sandbox the same path is another file.
        let is_same = |place: PathBuf| {
            file_id(format!("/proc/{pid}/root{}", place.display()).as_ref()).ok() == file_id(&place).ok()
        };
        let path = seen.code_in(|path| place_of(path).is_some_and(is_same))?;
        // Its name alone: arguments may hold secrets.
        let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
        (!(spares_commands && of_rollout(pid)))
            .then_some((proc::identity(pid).ok()?, format!("{} (pid {pid}) in {path}", name.trim())))
    });
    Ok(found.collect())
}

impl Replaced {
    /// Only after the switch. Blocks.
    fn alive(
        &mut self,
        package_files: impl FnOnce() -> Vec<String>,
    ) -> io::Result<Vec<(ProcessIdentity, String)>> {
        let mut places = BTreeSet::new();
        if self.before.as_ref().is_none_or(|before| before.iter().any(ProcessIdentity::lives)) {
            places = package_files().into_iter().map(PathBuf::from).chain(self.shared.clone()).collect();
        }
        let mut shared = running(&places, self.spares_commands)?;
        let before =
            self.before.get_or_insert_with(|| shared.iter().map(|(process, _)| process.clone()).collect());
        shared.retain(|(process, _)| before.contains(process));
        let mut all = running(&self.directory.iter().cloned().collect(), false)?;
        shared.retain(|(process, _)| all.iter().all(|(other, _)| other != process));
        all.extend(shared);
        Ok(all)
    }
}

fn names(processes: &[(ProcessIdentity, String)]) -> String {
    let named = processes.iter().take(NAMED).map(|(_, told)| told.clone());
    let more = (processes.len() > NAMED).then(|| format!("and {} more", processes.len() - NAMED));
    named.chain(more).collect::<Vec<_>>().join(", ")
}

impl Steps {
    fn replaced(&self, work: &Work) -> Result<Option<Replaced>, Failure> {
        if switch_of(work).is_none() {
            return Ok(None);
        }
        let record = read_optional::<Replaced>(&self.settings.of_service(RECORD))?;
        Ok(record.filter(|record| record.step == (work.rollout, work.step)))
    }

    /// Notes what this step is about to replace, if it is a switch during a lockout.
    pub(crate) async fn note_replaced(&self, work: &Work) -> Result<(), Failure> {
        let Some(step) = switch_of(work).cloned() else { return Ok(()) };
        if self.replaced(work)?.is_some() {
            return Ok(());
        }
        let (at, wanted) = ((work.rollout, work.step), work.captured.clone());
        let list = self.settings.of_service(PACKAGE_FILES);
        let record = blocking(move || {
            if let Err(error) = record::write(&list, &package_files(&step)) {
                tracing::warn!(%error, "cannot save the list of replaced files");
                let _may_be_missing = fs::remove_file(&list);
            }
            Ok(replaced_by(&step, at, wanted.as_deref()))
        })
        .await?;
        let spares_commands = work
            .targets
            .databases
            .keys()
            .any(|database| work.inputs.contains_key(&StepValue::StayPlanned.of(database)));
        Ok(write_json(&self.settings.of_service(RECORD), &Replaced { spares_commands, ..record })?)
    }

    async fn old_processes(&self, work: &Work) -> Result<Vec<(ProcessIdentity, String)>, Failure> {
        let (Some(mut record), Some(step)) = (self.replaced(work)?, switch_of(work).cloned()) else {
            return Ok(Vec::new());
        };
        let (file, list) = (self.settings.of_service(RECORD), self.settings.of_service(PACKAGE_FILES));
        // Without the saved list, the new packages have most of the same paths.
        let files = move || record::read(&list).ok().flatten().unwrap_or_else(|| package_files(&step));
        blocking(move || {
            let is_first = record.before.is_none();
            let alive = record.alive(files).map_err(crate::files::failed("reading", Path::new("/proc")))?;
            if is_first {
                write_json(&file, &record)?;
            }
            Ok(alive)
        })
        .await
    }

    /// After a switch: ends them if the plan says so.
    pub(crate) async fn end_old_processes(&self, work: &Work) -> Result<(), Failure> {
        let Some(wait) = ended_after(&work.inputs) else { return Ok(()) };
        let _some_go_on = tokio::time::timeout(wait.into(), async {
            while self.old_processes(work).await.is_ok_and(|alive| !alive.is_empty()) {
                tokio::time::sleep(POLL).await;
            }
        })
        .await;
        let alive = self.old_processes(work).await?;
        let Some(record) = self.replaced(work)?.filter(|_| !alive.is_empty()) else { return Ok(()) };
        let ended = format!("{NOTE}ended after {wait}, as the plan says: {}\n", names(&alive));
        write_json(&self.settings.of_service(RECORD), &Replaced { ended, ..record })?;
        futures::future::join_all(alive.iter().map(|(process, _)| end_one(process, KILL_GRACE))).await;
        Ok(())
    }

    /// A switch is not done while one of them lives.
    pub(crate) async fn without_old_processes(
        &self,
        work: &Work,
        switched: impl Future<Output = Result<Postcheck, Failure>>,
    ) -> Result<Postcheck, Failure> {
        let waiting = async || {
            let alive = self.old_processes(work).await?;
            let why = format!("{STILL_RUNS}: {}; wait for these processes, or kill them", names(&alive));
            Ok::<_, Failure>((!alive.is_empty()).then_some(Postcheck::NotYet(why)))
        };
        // In case the record was damaged since the switch began.
        self.note_replaced(work).await?;
        // The switch has been verified before, and that may run the version command.
        if self.replaced(work)?.is_some_and(|record| record.before.is_some())
            && let Some(not_yet) = waiting().await?
        {
            return Ok(not_yet);
        }
        let mut done = match switched.await? {
            Postcheck::Proven(done) => done,
            other => return Ok(other),
        };
        if let Some(not_yet) = waiting().await? {
            return Ok(not_yet);
        }
        done.evidence.insert_str(0, &self.replaced(work)?.map(|record| record.ended).unwrap_or_default());
        Ok(Postcheck::Proven(done))
    }

    /// The same for an attempt that finds the switch done.
    pub(crate) async fn blocked_by_old_processes(
        &self,
        work: &Work,
        seen: Precheck,
    ) -> Result<Precheck, Failure> {
        let alive = if matches!(seen, Precheck::AlreadyDone(_)) {
            self.old_processes(work).await?
        } else {
            Vec::new()
        };
        Ok(if alive.is_empty() {
            seen
        } else {
            Precheck::Blocked(Blocked {
                code: Word::ByHand.into(),
                text: format!("{STILL_RUNS}: {}", names(&alive)),
                remedy: "wait until these processes end, or kill them; the rollout then goes on".to_owned(),
            })
        })
    }
}
