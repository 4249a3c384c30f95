//! `kit`: the test kit for scripts. `tests/kit/path` builds it and prints where it is.

use anyhow::Result;
use clap::Parser;
use lockkeeper_kit::{
    haproxy, mariadb, ports, postgres,
    process::{self, words},
};
use std::{os::unix::process::CommandExt as _, path::Path};

/// Starts servers for tests. PostgreSQL's programs are those in LOCKKEEPER_POSTGRES, else Debian's.
#[derive(Parser)]
enum Kit {
    /// Print the directory of PostgreSQL's programs
    PostgresPrograms,
    /// Create a data directory; further arguments go to initdb
    ///
    /// Give absolute paths in a directory that the account postgres can write. The login is postgres, without a password.
    PostgresCreate {
        data: String,
        #[arg(allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Start its server in the background; further arguments are settings such as port=5433
    PostgresStart { data: String, log: String, settings: Vec<String> },
    /// Stop its server at once
    PostgresStop { data: String },
    /// Create an empty MariaDB in a directory and run it in the foreground, with the socket s.sock there; further arguments go to the server
    Mariadb {
        home: String,
        #[arg(allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Run HAProxy in the foreground; further arguments go to it
    Haproxy {
        configuration: String,
        #[arg(allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Print free ports, one per line
    Ports { count: u16 },
}

fn exec(argv: &[String]) -> Result<()> {
    Err(anyhow::Error::new(process::command(argv).exec()).context(argv[0].clone()))
}

#[expect(clippy::print_stdout, reason = "scripts read the answers")]
fn main() -> Result<()> {
    match Kit::parse() {
        Kit::PostgresPrograms => println!("{}", postgres::bin().display()),
        Kit::PostgresCreate { data, options } => postgres::run(&postgres::create(&data, &words(&options)))?,
        Kit::PostgresStart { data, log, settings } => {
            let options: String = settings.iter().map(|setting| format!(" -c '{setting}'")).collect();
            postgres::run(&postgres::control(&data, &log, &["-o", &options, "start"]))?;
        }
        Kit::PostgresStop { data } => {
            postgres::run(&postgres::control(&data, "/dev/null", &["-m", "immediate", "stop"]))?;
        }
        Kit::Mariadb { home, options } => {
            mariadb::create(None, Path::new(&home));
            exec(&mariadb::serve(None, &home, &words(&options)))?;
        }
        Kit::Haproxy { configuration, options } => {
            let start = haproxy::ALONE.iter().map(ToString::to_string);
            exec(&start.chain([configuration]).chain(options).collect::<Vec<_>>())?;
        }
        Kit::Ports { count } => (0..count).for_each(|_| println!("{}", ports::free())),
    }
    Ok(())
}
