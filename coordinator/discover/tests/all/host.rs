//! A short way to write what was observed on a host: a kind, a name and a text for each thing.

use lockkeeper_discover::{
    Arrival, ClientSession, DatabaseAnswers, HeldSocket, PackageKind, Packages, Proxy, ProxyKind, SocketRole,
    Survey, Unit,
};

pub fn host(name: &str, number: u8, more: &[[&str; 3]]) -> Survey {
    let address = [10, 0, 0, number].into();
    let arrival = Arrival { from: Some([10, 0, 0, 99].into()), to: Some(address), by_sudo: false };
    let mut host = Survey {
        ssh: name.into(),
        hostname: name.into(),
        addresses: vec![address],
        arrival,
        ..Survey::default()
    };
    more.iter().for_each(|[kind, name, text]| add(&mut host, kind, name, text));
    host
}

/// From settings as in a unit file.
fn unit(text: &str) -> Unit {
    let value = |key: &str| {
        text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap_or_default()
    };
    let list = |key| Vec::from_iter(value(key).split_whitespace().map(str::to_owned));
    Unit {
        id: value("Id").into(),
        is_loaded: value("LoadState") == "loaded",
        is_active: value("ActiveState") == "active",
        file: value("FragmentPath").into(),
        words: shlex::split(value("ExecStart")).unwrap_or_default(),
        directory: value("WorkingDirectory").into(),
        environment_files: list("EnvironmentFile"),
        environment: list("Environment").iter().filter_map(|one| pair(one, '=')).collect(),
        user: value("User").into(),
        has_dynamic_user: value("DynamicUser") == "yes",
        triggers: list("Triggers").pop(),
        needs: list("Requires"),
        listens: list("ListenStream"),
        socket_owner: list("SocketUser").pop(),
        ..Unit::default()
    }
}

fn pair(text: &str, between: char) -> Option<(String, String)> {
    text.split_once(between).map(|(first, second)| (first.to_owned(), second.to_owned()))
}

/// From its role, its address, its peer, its unit and its program.
fn socket(line: &str) -> Option<HeldSocket> {
    let [role, local, peer, unit, program] = Vec::from_iter(line.split(' ')).try_into().ok()?;
    let end = |text: &str| {
        pair(&text.replace('*', "0.0.0.0"), ':').and_then(|(host, port)| Some((host, port.parse().ok()?)))
    };
    let role = match role {
        "listen" => SocketRole::Listens(end(local)?),
        "connect" => SocketRole::Connected(end(local)?, end(peer)?),
        _ => SocketRole::Unix(local.into()),
    };
    Some(HeldSocket { role, unit: unit.into(), program: program.into() })
}

fn add(host: &mut Survey, kind: &str, name: &str, text: &str) {
    let (seen, lines) = (&mut host.installation, Vec::from_iter(text.lines().map(str::to_owned)));
    let both = (name.to_owned(), text.to_owned());
    match kind {
        "units" => host.units.extend(text.split("\n\n").map(unit)),
        "environment" => host.units[0].environment.extend(lines.iter().filter_map(|line| pair(line, '='))),
        "sockets" => {
            host.sockets.extend(lines.iter().map(|line| socket(line).unwrap_or_else(|| panic!("{line}"))))
        }
        "php" => host.pages.push(both),
        "resolved" => host.resolved.extend([both]),
        "account" => seen.account = both.1,
        "archives" => seen.archives = lines,
        "mounts" => seen.mounts = lines,
        "link" => seen.links.push(both),
        "listing" => seen.listings.extend([(both.0, lines)]),
        "file" => seen.files.push(both),
        "tomcat" => seen.tomcat = Some(both.0),
        "war" => seen.wars.push(both),
        "deb" => {
            let each = lines.iter().filter_map(|line| pair(line, ' ')).collect();
            let (kind, units, script) = (PackageKind::Deb, Vec::new(), String::new());
            host.packages.push(Packages {
                kind,
                file: both.0,
                each,
                units,
                script,
                is_offered: false,
                dbconfig: None,
            });
        }
        "packaged" => host
            .packages
            .iter_mut()
            .filter(|one| one.file == name)
            .for_each(|one| one.units.clone_from(&lines)),
        "database" => {
            host.database = Some(DatabaseAnswers { by_administrator: name == "server", rows: lines })
        }
        "sessions" => {
            let session = |line: &String| {
                let [client, user, database] =
                    Vec::from_iter(line.split('\t').map(str::to_owned)).try_into().ok()?;
                Some(ClientSession { client, user, database })
            };
            host.sessions.extend(name.parse().map(|port| (port, lines.iter().filter_map(session).collect())));
        }
        "http" => {
            let (body, status) = text.rsplit_once('\n').unwrap_or(("", text));
            host.responses.extend(status.parse().map(|status| (both.0, (status, body.to_owned()))));
        }
        program => {
            let kind = ProxyKind::of_program(program).unwrap_or_else(|| panic!("{program}"));
            host.proxies.push(Proxy {
                kind,
                command: name.split_whitespace().map(str::to_owned).collect(),
                text: both.1,
            });
        }
    }
}
