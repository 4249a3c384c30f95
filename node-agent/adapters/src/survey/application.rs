//! The application's unit as it runs: its account, command, variables and processes.

use super::{files, package};
use crate::{
    exec::launch::{Identity, account::identity},
    mountinfo,
    spawn::{census::Running, proc},
    systemd::{
        Properties,
        environment::{Environment, assignments},
        inventory,
        service::Service,
    },
};
use lockkeeper_discover::{Installation, Subject, Survey, Unit};
use nix::unistd::{Uid, User};
use std::{collections::BTreeSet, fs, time::Duration};

/// Its files may be on a share that hangs.
const FILES_WITHIN: Duration = Duration::from_secs(120);
const MOUNTS: &str = "/proc/self/mountinfo";
pub(super) const NOBODY: u32 = 65534;
/// These name the account or the host, and would be taken for parts of a database login.
const OF_SYSTEM: [&str; 4] = ["USER", "LOGNAME", "USERNAME", "HOSTNAME"];

/// A unit without `User=` may have changed its user by itself. One whose user is not known gets nobody's rights.
pub(super) fn account(shown: &Properties, own: &[&Running]) -> Identity {
    let number = |name| shown.text(name).parse::<u32>().ok().filter(|number| *number != u32::MAX);
    let by_name = || match shown.text("User") {
        "" => 0,
        user => identity(user, "", &[]).map_or(NOBODY, |account| account.uid),
    };
    let of_unit = Some(number("UID").unwrap_or_else(by_name)).filter(|uid| *uid != 0);
    let uid = of_unit.or_else(|| own.iter().map(|process| process.uid).rfind(|uid| *uid != 0)).unwrap_or(0);
    let group = number("GID").map(|gid| gid.to_string()).unwrap_or_default();
    let found = identity(&uid.to_string(), &group, &shown.list("SupplementaryGroups"));
    found.unwrap_or(Identity { uid, gid: NOBODY, groups: Vec::new() })
}

/// `all` is what the unit gives now. The main process's variables count too, except where one of the unit's files sets them.
fn with_process(mut all: Environment, declared: &Environment, of_process: &[u8]) -> Environment {
    for (name, value) in
        assignments(String::from_utf8_lossy(of_process).split('\0').map(str::to_owned).collect())
    {
        if all.get(&name) == declared.get(&name) {
            all.insert(name, value);
        }
    }
    all.retain(|name, _| declared.contains_key(name) || !OF_SYSTEM.contains(&name.as_str()));
    all
}

/// Empty if the unit has no main process.
fn environment_of(pid: &str) -> Result<Vec<u8>, String> {
    let file = format!("/proc/{pid}/environ");
    match fs::read(&file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|error| format!("{file}: {error}")),
    }
}

fn of_processes(own: &[&Running], account: &Identity, mounts: &str) -> Installation {
    let own = &own[..own.len().min(20)];
    let open = BTreeSet::from_iter(own.iter().flat_map(|process| process.open_files()));
    let files = |is_it: fn(&str, bool) -> bool| {
        let all = open.iter().filter(|(file, is_written)| file.starts_with('/') && is_it(file, *is_written));
        all.map(|(file, _)| file.clone()).collect()
    };
    Installation {
        account: User::from_uid(Uid::from_raw(account.uid))
            .ok()
            .flatten()
            .map(|user| user.name)
            .unwrap_or_default(),
        arguments: own.iter().flat_map(|process| proc::argv(process.pid)).collect(),
        written: files(|_, is_written| is_written),
        archives: files(|file, _| file.ends_with(".jar") || file.ends_with(".war")),
        mounts: mountinfo::parse(mounts).map(|mount| mount.mount_point.display().to_string()).collect(),
        ..Installation::default()
    }
}

/// Does work that may hang, on a thread of its own.
async fn limited<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, String> {
    let done = tokio::time::timeout(FILES_WITHIN, tokio::task::spawn_blocking(work)).await;
    done.map_err(|_| format!("no answer within {} s", FILES_WITHIN.as_secs()))?
        .map_err(|error| error.to_string())
}

/// Adds what is seen of an active unit. `configs` are files that a person has named.
pub(super) async fn observe(survey: &mut Survey, mut unit: Unit, processes: &[Running], configs: &[String]) {
    let shown = inventory::running(&unit.id).await.map_err(|failure| failure.message());
    let Some(shown) = survey.take(Subject::Files, shown) else { return };
    let own = Vec::from_iter(processes.iter().filter(|process| process.unit == unit.id));
    let account = account(&shown, &own);
    let mounts = fs::read(MOUNTS).map_err(|error| format!("{MOUNTS}: {error}"));
    let mounts = survey.take(Subject::Files, mounts).unwrap_or_default();
    survey.installation = of_processes(&own, &account, &String::from_utf8_lossy(&mounts));

    let variables = async {
        let service = Service::read(&unit.id).await.map_err(|failure| failure.message())?;
        if let Some(start) = service.start.last() {
            unit.words.clone_from(&start.argv);
        }
        limited(move || service.environment(Environment::new())).await?.map_err(|error| error.to_string())
    };
    let variables = variables.await;
    let declared = assignments(shown.list("Environment"));
    let variables = survey.take(Subject::Environment, variables).unwrap_or_else(|| declared.clone());
    let of_process = survey.take(Subject::Environment, environment_of(shown.text("MainPID")));
    unit.environment = with_process(variables, &declared, &of_process.unwrap_or_default());
    survey.units.iter_mut().filter(|known| known.id == unit.id).for_each(|known| known.clone_from(&unit));

    package(survey, &unit.file).await;
    let mut packaged = package(survey, unit.words.first().map_or("", String::as_str)).await;
    let of_pages =
        survey.packages.iter().filter(|_| unit.runs_php()).filter_map(|found| found.dbconfig.as_ref());
    packaged.extend(of_pages.flat_map(|dbconfig| dbconfig.logins.iter().cloned()));
    let served = survey.pages.iter().filter(|_| unit.runs_php()).map(|(root, _)| root.clone()).collect();
    let leads = files::Leads { unit, named: configs.to_vec(), declared, packaged, served };
    let seen = survey.installation.clone();
    let read = limited(move || files::observe(&leads, account, seen)).await;
    let Some((installation, unknown)) = survey.take(Subject::Files, read) else { return };
    survey.unknown.extend(unknown);
    for (_, war) in &installation.wars {
        package(survey, war).await;
    }
    survey.installation = installation;
}
