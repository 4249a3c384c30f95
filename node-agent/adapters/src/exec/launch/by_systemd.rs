//! A launch as a transient unit. This process waits for it and ends as it did; the command writes to its output.

use super::{Launch, modes::SCRATCH, streams::Streams};
use crate::{
    spawn::{self, UNIT_MARK, blocking, direct::LOOK_MARK, proc},
    systemd::{
        service::Service,
        transient::{self, Failed, Transient},
    },
};
use nix::sys::signal::{SigSet, Signal};
use std::{
    fs,
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt as _, PermissionsExt as _},
    path::Path,
    process::ExitCode,
};

/// Where the unit sees this program, if its user may be unable to reach the real place.
const PROGRAM: &str = "/run/lockkeeper-commands/lockkeeper";

/// systemd's own exit statuses, for settings that it could not apply.
const NOT_SET_UP: std::ops::RangeInclusive<u8> = 200..=245;

pub(super) fn run(launch: Launch, service: &Service) -> io::Result<ExitCode> {
    remove_leftovers();
    let private = format!("{SCRATCH}/{}", std::process::id());
    fs::create_dir_all(SCRATCH)?;
    fs::DirBuilder::new().mode(0o700).create(&private)?;
    let mark = std::env::var_os(LOOK_MARK).or_else(|| std::env::var_os(UNIT_MARK));
    let mark = mark.map_or(private.clone(), |mark| mark.to_string_lossy().into_owned());
    let ended = start(launch, service, &private, mark);
    let _gone_with_the_next_launch = fs::remove_dir_all(&private);
    ended
}

/// Those of launches that were killed.
fn remove_leftovers() {
    for entry in fs::read_dir(SCRATCH).into_iter().flatten().flatten() {
        let pid = entry.file_name().to_str().and_then(|name| name.parse().ok());
        if pid.is_some_and(|pid| pid == std::process::id() || proc::process(pid).is_none()) {
            let _tried_again_next_time = fs::remove_dir_all(entry.path());
            transient::collect_all();
        }
    }
}

fn start(mut launch: Launch, service: &Service, private: &str, mark: String) -> io::Result<ExitCode> {
    let (name, mut replaced) = (spawn::transient::name(&mark), launch.copy_files(private)?);
    if let Some(file) = launch.handed.clone() {
        // Only the unit sees the copy. Others see an empty file in its place.
        let name = Path::new(&file).file_name().unwrap_or_default().display().to_string();
        let (copy, seen) = (format!("{private}/handed"), format!("{SCRATCH}/{name}"));
        fs::copy(&file, &copy)?;
        fs::set_permissions(&copy, fs::Permissions::from_mode(0o644))?;
        fs::write(&seen, "")?;
        launch.hand_over(&seen);
        replaced.push((seen, copy));
    }
    let mut program = std::env::current_exe()?;
    // A service with a dynamic user has a /tmp of its own.
    let is_public = |path: &Path| path.metadata().is_ok_and(|found| found.permissions().mode() & 0o1001 == 1);
    if !program.ancestors().all(is_public) {
        fs::write(PROGRAM, "")?;
        replaced.push((PROGRAM.to_owned(), program.display().to_string()));
        program = PROGRAM.into();
    }
    let (argv, mut variables) = launch.command.call(&program).map_err(io::Error::other)?;
    variables.insert(UNIT_MARK.to_owned(), mark);
    let prepare = service.preparation_for(&launch.command.argv);
    let (mut arguments, files) =
        Transient { name: &name, service, prepare, variables, replaced: &replaced, private }.arguments();
    files.into_iter().try_for_each(|(path, content)| fs::write(path, content))?;
    if let Some(limit) = launch.limit {
        // Health checks are frequent, and would fill the journal.
        arguments.extend([
            format!("--property=TimeoutStartSec={}ms", limit.0),
            "--property=LogLevelMax=notice".to_owned(),
        ]);
    }

    // Whoever ends the job ends the unit's processes too. This one stays to clean up after them.
    SigSet::from(Signal::SIGTERM).thread_block()?;
    let streams = Streams::open()?;
    arguments.extend(streams.arguments());
    let started = blocking::clean(&["systemd-run"])?.args(arguments).arg("--").args(argv).output()?;
    streams.close();
    if started.status.success() {
        return Ok(ExitCode::SUCCESS);
    }
    let journal = format!("journalctl -u {name}");
    match transient::collect(&name)? {
        Failed::Status(status) if NOT_SET_UP.contains(&status) => {
            writeln!(
                io::stderr(),
                "lockkeeper: systemd may have failed to apply the settings of {}; see {journal}",
                service.name()
            )?;
            Ok(ExitCode::from(status))
        }
        Failed::Status(status) => Ok(ExitCode::from(status)),
        Failed::Signal(signal) => {
            writeln!(io::stderr(), "lockkeeper: the command was killed by signal {signal}")?;
            Ok(ExitCode::from(signal.saturating_add(128)))
        }
        Failed::Unfinished => Err(io::Error::other(format!(
            "systemd did not finish the command with the settings of {}; see {journal}: {}",
            service.name(),
            String::from_utf8_lossy(&started.stderr).lines().next().unwrap_or_default()
        ))),
    }
}
