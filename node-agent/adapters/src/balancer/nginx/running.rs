//! The configuration of each nginx that runs on this host.

use crate::{
    spawn::{Tool, census::Running},
    trusted,
};
use lockkeeper_discover::{Proxy, ProxyKind};
use std::collections::BTreeSet;

/// How a master process is addressed, as `command` in a cluster file.
fn command(master: &Running) -> Result<Vec<String>, String> {
    let is_usual =
        Tool::find("nginx").and_then(|path| path.canonicalize().ok()).as_ref() == Some(&master.program);
    let program = master.program.display().to_string();
    if !is_usual && !trusted::exposed_parts(&master.program).is_empty() {
        return Err(format!("another account than root can change {program}, so it was not run"));
    }
    let mut command = vec![if is_usual { "nginx".to_owned() } else { program }];
    for prefix in master.paths_after("-p") {
        command.extend(["-p".to_owned(), prefix.display().to_string()]);
    }
    let file = master.words().into_iter().skip_while(|word| word != "-c").nth(1);
    if let Some(file) = file.filter(|file| command != ["nginx"] || file != "/etc/nginx/nginx.conf") {
        command.extend(["-c".to_owned(), file]);
    }
    Ok(command)
}

/// Of each master among root's processes; without any, of the usual nginx.
pub(in crate::balancer) async fn configurations(of_root: &[&Running]) -> Vec<Result<Proxy, String>> {
    let masters =
        of_root.iter().filter(|process| process.words().get(1).is_some_and(|word| word == "master"));
    let mut commands = BTreeSet::from_iter(masters.map(|master| command(master)));
    if commands.is_empty() {
        commands.insert(Ok(vec!["nginx".to_owned()]));
    }
    let mut all = Vec::new();
    for command in commands {
        let read = async {
            let command = command?;
            let text = Tool::new(command.iter().map(String::as_str).chain(["-T"])).printed().await?;
            Ok(Proxy {
                kind: ProxyKind::Nginx,
                command: if command == ["nginx"] { Vec::new() } else { command },
                text,
            })
        };
        all.push(read.await);
    }
    all
}
