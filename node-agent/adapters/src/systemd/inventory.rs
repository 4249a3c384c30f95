//! All services of a host, and what can start them.

use super::{
    ask::{ASK_WITHIN, Properties, show, systemctl},
    is_guard,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_discover::Unit;
use std::collections::BTreeSet;

const SHOWN: &str = "--property=Id,LoadState,ActiveState,UnitFileState,FragmentPath,ExecStart,EnvironmentFiles,\
    WorkingDirectory,User,DynamicUser,Triggers,TriggeredBy,PartOf,Requires,BindsTo,Listen,SocketUser,SocketMode";

/// In this form an argument with a space looks like two. Only the bus tells them apart.
fn words(shown: &str) -> Option<Vec<String>> {
    let (program, rest) = shown.strip_prefix("{ path=")?.split_once(" ; argv[]=")?;
    let argv = rest.rsplit_once(" ; ignore_errors").map_or(rest, |(argv, _)| argv);
    let arguments = argv.strip_prefix(program).or(argv.find(' ').map(|at| &argv[at..])).unwrap_or_default();
    Some([program].into_iter().chain(arguments.split_whitespace()).map(str::to_owned).collect())
}

fn unit(shown: &Properties) -> Unit {
    let text = |name| shown.text(name).to_owned();
    // Older versions leave out the last letter.
    let files =
        shown.all("EnvironmentFiles").chain(shown.all("EnvironmentFile")).filter(|file| !is_guard(file));
    Unit {
        id: text("Id"),
        is_loaded: shown.text("LoadState") == "loaded",
        is_active: shown.text("ActiveState") == "active",
        is_enabled: shown.text("UnitFileState") == "enabled",
        file: text("FragmentPath"),
        words: shown.all("ExecStart").last().and_then(words).unwrap_or_default(),
        directory: shown
            .text("WorkingDirectory")
            .trim_start_matches(['!', '-'])
            .trim_end_matches('/')
            .to_owned(),
        environment_files: files.filter_map(|line| Some(line.rsplit_once(" (")?.0.to_owned())).collect(),
        user: text("User"),
        has_dynamic_user: shown.text("DynamicUser") == "yes",
        triggers: shown.list("Triggers").pop(),
        triggered_by: shown.list("TriggeredBy"),
        part_of: shown.list("PartOf"),
        needs: [shown.list("Requires"), shown.list("BindsTo")].concat(),
        listens: shown
            .all("Listen")
            .filter_map(|line| Some(line.strip_suffix(" (Stream)")?.to_owned()))
            .collect(),
        socket_owner: shown.octal("SocketMode").filter(|mode| mode & 0o002 == 0).map(|_| {
            match shown.text("SocketUser") {
                "" => "root".to_owned(),
                user => user.to_owned(),
            }
        }),
        ..Unit::default()
    }
}

/// Those that systemd has loaded, and `also`.
pub(crate) async fn units(also: Option<&str>) -> Result<Vec<Unit>, Failure> {
    let names = ["*.service", "*.timer", "*.socket", "*.path"].into_iter().chain(also).map(str::to_owned);
    let shown = systemctl(&["show", "--all", SHOWN], &Vec::from_iter(names), ASK_WITHIN).await?;
    let mut seen = BTreeSet::new();
    let all = shown.split("\n\n").map(|block| unit(&Properties::of(block)));
    Ok(all.filter(|unit| !unit.id.is_empty() && seen.insert(unit.id.clone())).collect())
}

/// The account, the main process and the `Environment=` of a service.
pub(crate) async fn running(service: &str) -> Result<Properties, Failure> {
    let properties = "User,Group,UID,GID,SupplementaryGroups,MainPID,Environment";
    Ok(show(&[service.to_owned()], properties).await?.pop().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_one_word_whatever_it_is_called_by() {
        for (program, argv) in [("/opt/my shop/run", "/opt/my shop/run a b"), ("/usr/bin/node", "node a b")] {
            let shown = format!("{{ path={program} ; argv[]={argv} ; ignore_errors=no ; pid=0 }}");
            assert_eq!(words(&shown).unwrap(), [program, "a", "b"]);
        }
    }
}
