//! MariaDB and MySQL: the commands that create and start a server, and a whole [`Server`] on loopback.

mod flavor;
mod server;

pub use flavor::*;
pub use server::Server;

use crate::{files, process};
use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

/// The server runs under this account, as every installation does.
const USER: &str = "mysql";

/// Sessions are told by address, and by what they call themselves.
const OPTIONS: [&str; 3] =
    ["--skip-name-resolve", "--performance-schema=1", "--innodb-flush-log-at-trx-commit=0"];
const MARIADB_OPTIONS: [&str; 1] = ["--innodb-log-file-size=8M"];
/// Small and quick. As on MariaDB, events do not run, and the application may create triggers.
const MYSQL_OPTIONS: [&str; 11] = [
    "--innodb-redo-log-capacity=8M",
    "--innodb-doublewrite=OFF",
    "--sync-binlog=0",
    "--innodb-log-writer-threads=OFF",
    "--innodb-log-spin-cpu-pct-hwm=0",
    "--innodb-sync-spin-loops=0",
    "--innodb-use-native-aio=0",
    "--loose-mysqlx=OFF",
    "--performance-schema-error-size=0",
    "--event-scheduler=OFF",
    "--log-bin-trust-function-creators=1",
];

static TEMPLATE: LazyLock<PathBuf> = LazyLock::new(|| {
    let said = Command::new("/usr/sbin/mariadbd").arg("--version").output();
    let said =
        said.expect("MariaDB is not installed: apt-get install mariadb-server (tests/run does it)").stdout;
    let version = String::from_utf8(said).unwrap().split_whitespace().nth(2).unwrap().to_owned();
    files::template(&format!("mariadb-{version}"), USER, |data| {
        let directory = format!("--datadir={}", data.display());
        let words = ["mariadb-install-db", "--no-defaults", &directory, MARIADB_OPTIONS[0]];
        let mut install = process::command(&process::as_user(USER, &words));
        install.args(["--auth-root-authentication-method=normal", "--skip-test-db"]);
        process::finish(install.env("TMPDIR", data.parent().unwrap())).unwrap().ok().unwrap();
    })
});

/// Creates the files of an empty server in `home`, which goes to the server's account. `mysql` is the directory of MySQL's
/// programs; without it the server is MariaDB.
pub fn create(mysql: Option<&Path>, home: &Path) {
    // MySQL's template is made by tests/runner/mysql.
    let template = mysql.map_or_else(|| TEMPLATE.clone(), |programs| programs.with_file_name("template"));
    std::fs::create_dir_all(home).unwrap();
    files::copy(&template, &home.join("data"));
    files::give_to(USER, home);
}

/// The command that runs the server of `home` in the foreground. Its socket is `s.sock` there, and its log `log.err`.
pub fn serve(mysql: Option<&Path>, home: &str, more: &[&str]) -> Vec<String> {
    let program = mysql.map_or("/usr/sbin/mariadbd".into(), |programs| programs.join("mysqld"));
    let places = [
        ("datadir", "data"),
        ("socket", "s.sock"),
        ("pid-file", "pid"),
        ("log-error", "log.err"),
        ("tmpdir", ""),
    ];
    let own = if mysql.is_some() { &MYSQL_OPTIONS[..] } else { &MARIADB_OPTIONS[..] };
    [program.display().to_string(), "--no-defaults".into(), format!("--user={USER}")]
        .into_iter()
        .chain(places.map(|(option, name)| format!("--{option}={home}/{name}")))
        .chain([&OPTIONS[..], own, more].concat().into_iter().map(str::to_owned))
        .collect()
}

/// Ports of a Galera node: clients, group communication, incremental and full state transfer.
pub type GaleraPorts = [u16; 4];

/// The options that make a server the node with the ports `own` in a cluster of `all`.
pub fn galera(own: GaleraPorts, all: &[GaleraPorts]) -> Vec<String> {
    let [client, group, incremental, full] = own;
    let members: Vec<String> = all.iter().map(|node| format!("127.0.0.1:{}", node[1])).collect();
    let options = format!(
        "--binlog-format=ROW --innodb-autoinc-lock-mode=2 --wsrep-on=ON --wsrep-provider=/usr/lib/galera/libgalera_smm.so
         --wsrep-cluster-address=gcomm://{} --wsrep-node-name=g{client} --wsrep-node-address=127.0.0.1:{group}
         --wsrep-sst-receive-address=127.0.0.1:{full}
         --wsrep-provider-options=gmcast.listen_addr=tcp://127.0.0.1:{group};ist.recv_addr=127.0.0.1:{incremental};gcache.size=16M",
        members.join(",")
    );
    options.split_whitespace().map(str::to_owned).collect()
}
