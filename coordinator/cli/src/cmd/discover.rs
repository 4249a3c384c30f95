//! `lockkeeper discover`: reads a running site and writes the files for `setup`.

mod read;

use crate::{
    error::CliError,
    exit::Exit,
    files::{Existing, read_text, write_text},
    out,
    render::visible,
};
use lockkeeper_core::{
    discover::{NATIVE_HASH, PASSWORD_FILE, Proposal, RULES_SCRIPT, SCRAM_HASH, SHA2_HASH, SQL_FILE},
    setup::service_name,
};
use lockkeeper_database::{door::scram, mariadb::mysql_verifier};
use secrecy::SecretString;
use std::{fs, path::PathBuf};

/// Read a running site over ssh and write its configuration.
///
/// Finds the application's units, installation, database, migration tool and balancer. Writes cluster.toml and
/// hosts.toml with the source of each value, marks what you must fill in, and prints the commands that come next.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// ssh destinations: the application's hosts, its workers, and the hosts of its database and balancer.
    #[arg(value_name = "HOST", required = true)]
    hosts: Vec<String>,
    /// The systemd service that serves users.
    #[arg(long, value_name = "NAME", value_parser = service_name)]
    unit: String,
    /// Where to write the files.
    #[arg(short, long, value_name = "DIRECTORY", default_value = ".")]
    output: PathBuf,
    /// Replace files that differ. The password is kept.
    #[arg(long)]
    force: bool,
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
}

const HELP: &str = "\
Changes: nothing on any host. Here cluster.toml, hosts.toml and pg_hba.sh, and with mode 0600 database.password and login.sql.
Needs: ssh to every host without a prompt, as root or with passwordless sudo.
Ctrl-C: ends this command only; the files are written last.
Exit codes: 0 written; 1 error; 2 written, and you must fill something in.

Example:
  lockkeeper discover web1 web2 db1 lb --unit mlflow";

pub async fn run(args: Args) -> Result<Exit, CliError> {
    out::say(&format!("reading {}", visible::line(&args.hosts.join(", "))));
    let mut proposal = read::proposal(&args.hosts, &args.unit).await?;
    write(&args, &proposal)?;
    if args.output.as_os_str() != "." {
        proposal.next.insert(0, format!("# in {}:", args.output.display()));
    }
    out::data(&if args.json { format!("{:#}", serde_json::json!(proposal)) } else { report(&proposal) })?;
    Ok(if proposal.values.iter().any(|value| value.missing) { Exit::Changes } else { Exit::Done })
}

fn write(args: &Args, proposal: &Proposal) -> Result<(), CliError> {
    let path = |name| args.output.join(name);
    let mut texts = vec![
        (path("cluster.toml"), proposal.cluster_file.as_str()),
        (path("hosts.toml"), proposal.hosts_file.as_str()),
    ];
    if proposal.next.iter().any(|command| command.ends_with(RULES_SCRIPT)) {
        texts.push((path(RULES_SCRIPT), include_str!("discover/pg_hba.sh")));
    }
    if let Some((file, _)) = texts
        .iter()
        .find(|(file, text)| !args.force && fs::read(file).is_ok_and(|there| there != text.as_bytes()))
    {
        let text = format!(
            "{} exists and differs; nothing was written. Use -o DIRECTORY, or --force to replace it",
            file.display()
        );
        return Err(CliError::Setup { code: "LK7307", text });
    }
    fs::create_dir_all(&args.output)
        .map_err(|source| CliError::Write { path: args.output.clone(), source })?;
    if !path(PASSWORD_FILE).exists() {
        // With every class of character that a server's policy may ask for.
        write_text(
            &path(PASSWORD_FILE),
            &format!("Lk1-{:032x}\n", rand::random::<u128>()),
            0o600,
            Existing::Keep,
        )?;
    }
    let password = SecretString::from(read_text(&path(PASSWORD_FILE))?.trim_end());
    let is_ours = args.force || read_text(&path(SQL_FILE)).is_ok_and(|sql| sql.contains(" lockkeeper"));
    write_text(
        &path(SQL_FILE),
        &with_hashes(&proposal.sql, &password),
        0o600,
        if is_ours { Existing::Replace } else { Existing::Keep },
    )?;
    texts.iter().try_for_each(|(file, text)| write_text(file, text, 0o644, Existing::Replace))
}

/// A server may log the statement, so it holds only hashes.
fn with_hashes(sql: &str, password: &SecretString) -> String {
    let both = mysql_verifier(password);
    let (sha2, native) = both.split_once(' ').unwrap_or_default();
    sql.replace(SCRAM_HASH, &scram::salted(password)).replace(SHA2_HASH, sha2).replace(NATIVE_HASH, native)
}

fn report(proposal: &Proposal) -> String {
    let values = |missing| proposal.values.iter().filter(move |value| value.missing == missing);
    let next = proposal.next.iter().cloned().chain(["lockkeeper upgrade --to VERSION".to_owned()]);
    let sections: [(String, Vec<String>); 5] = [
        (
            "Written to cluster.toml and hosts.toml".to_owned(),
            values(false).map(|v| format!("{} = {}  ({})", v.key, v.value, v.source)).collect(),
        ),
        ("Notes".to_owned(), proposal.notes.clone()),
        (
            format!("Lockkeeper's database login; {SQL_FILE} has this with the hash of a generated password"),
            proposal.sql.lines().map(str::to_owned).collect(),
        ),
        (
            "Fill in the lines marked FILL IN".to_owned(),
            values(true).map(|v| format!("{}: {}", v.key, v.source)).collect(),
        ),
        ("Next".to_owned(), next.collect()),
    ];
    let texts = sections.iter().filter(|(_, lines)| !lines.is_empty()).map(|(title, lines)| {
        lines.iter().fold(format!("{title}:"), |text, line| format!("{text}\n  {}", visible::line(line)))
    });
    texts.collect::<Vec<_>>().join("\n\n")
}
