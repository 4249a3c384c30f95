//! The web servers and balancers that run on this host, whether or not a cluster file names them.

use super::{apache, haproxy, nginx};
use crate::spawn::census::Running;
use lockkeeper_discover::{Proxy, ProxyKind};
use std::{fs, path::PathBuf};

/// The configuration of each, or why it is unknown.
pub(crate) async fn proxies(processes: &[Running]) -> Vec<(ProxyKind, Result<Proxy, String>)> {
    let mut all = Vec::new();
    for kind in [ProxyKind::Haproxy, ProxyKind::Nginx, ProxyKind::Apache] {
        // A trial may have started one.
        let is_it = |one: &&Running| {
            ProxyKind::of_program(one.name()) == Some(kind) && !one.unit.starts_with("lockkeeper")
        };
        let (contained, own): (Vec<_>, Vec<_>) =
            processes.iter().filter(is_it).partition(|one| one.is_contained());
        let Some(first) = own.first() else {
            all.extend(contained.first().map(|_| (kind, Err("it runs in a container".to_owned()))));
            continue;
        };
        // Anybody can start a program of that name, so only root's options are followed.
        let of_root = Vec::from_iter(own.iter().copied().filter(|one| one.uid == 0));
        let found = match kind {
            ProxyKind::Haproxy => {
                haproxy::running::files(&of_root).iter().map(|files| read(kind, files)).collect()
            }
            ProxyKind::Nginx => nginx::running::configurations(&of_root).await,
            ProxyKind::Apache => vec![read(kind, &apache::files(first.name()))],
        };
        all.extend(found.into_iter().map(|proxy| (kind, proxy)));
    }
    all
}

fn read(kind: ProxyKind, files: &[PathBuf]) -> Result<Proxy, String> {
    let mut text = String::new();
    for file in files {
        text += &String::from_utf8_lossy(
            &fs::read(file).map_err(|error| format!("{}: {error}", file.display()))?,
        );
        text.push('\n');
    }
    Ok(Proxy { kind, command: Vec::new(), text })
}
