//! `lockkeeper discover`: reads a running site and writes the files for `setup`.

mod products;
mod questions;
mod read;

use crate::{
    error::CliError,
    exit::Exit,
    files::{Existing, read_text, write_text},
    host::Remotes,
    out,
    render::visible,
};
use lockkeeper_database::{engines::mariadb::mysql_verifier, lockout::scram};
use lockkeeper_discover::{
    Basis, DATABASE_KEYS, Given, NATIVE_HASH, PASSWORD_FILE, PLAIN_PASSWORD, Proposal, SCRAM_HASH, SHA2_HASH,
    SQL_FILE,
};
use lockkeeper_setup::{THIS_HOST, service_name};
use secrecy::{ExposeSecret as _, SecretString};
use std::{fs, path::PathBuf};

/// Read a running site and write its configuration.
///
/// Observes the application's units, installation, database and balancer, and recognises known products. Writes
/// cluster.toml and hosts.toml with the source of each value. In a terminal it asks about what is guessed or missing;
/// otherwise it marks those lines in the files. Then it prints the commands that come next.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP, override_usage = "lockkeeper discover [OPTIONS] [HOST]...")]
pub struct Args {
    /// ssh destinations: the application's hosts, its workers, and the hosts of its database and balancer. `.` is this
    /// host, without ssh.
    #[arg(value_name = "HOST", required = true, default_value = THIS_HOST)]
    hosts: Vec<String>,
    /// The systemd service that serves users, or the Docker Compose project (default: the only project that uses a database).
    #[arg(long, value_name = "NAME", value_parser = service_name)]
    unit: Option<String>,
    /// The application's database, if it is not found: postgres://HOST[:PORT]/NAME, or mariadb:// or mysql://.
    #[arg(long, value_name = "URL")]
    database: Option<String>,
    /// A file on the members that holds the application's database login, if that is not found. May be repeated.
    #[arg(long, value_name = "FILE", value_parser = absolute)]
    config: Vec<String>,
    /// A directory with product files of your own.
    #[arg(long, value_name = "DIRECTORY")]
    products: Option<PathBuf>,
    /// Use no product file, and propose only what is observed or guessed.
    #[arg(long, conflicts_with = "products")]
    no_products: bool,
    /// Answer a question, or set any other key. Without a value it confirms a guess. May be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = answer)]
    answer: Vec<(String, String)>,
    /// Ask nothing, even in a terminal.
    #[arg(long)]
    no_questions: bool,
    /// Lockkeeper's package for the hosts, if this program does not run there. Nothing is installed.
    #[arg(long, value_name = "FILE.deb|.rpm")]
    package: Option<PathBuf>,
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
Changes: nothing on any host; a temporary copy of this program runs there. Here cluster.toml and hosts.toml, and with mode 0600 database.password and login.sql.
Needs: root or passwordless sudo on every host, and ssh without a prompt to all but this one.
Ctrl-C: ends this command only; the files are written last.
Exit codes: 0 written; 1 error; 2 written, and you must confirm, fill in or correct something.

Example:
  lockkeeper discover
  lockkeeper discover web1 web2 db1 lb --unit mlflow";

const SETUP: &str = "lockkeeper setup hosts.toml";

fn absolute(path: &str) -> Result<String, String> {
    let is_plain = path.starts_with('/') && !path.contains(char::is_control);
    if is_plain {
        Ok(path.to_owned())
    } else {
        Err("write the file's absolute path on the members".to_owned())
    }
}

fn answer(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE, or KEY= to confirm a guess")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}

pub async fn run(args: Args) -> Result<Exit, CliError> {
    let refused = |text| CliError::Setup { code: "LK7307", text };
    // The value is not repeated, in case it has a password.
    let database = args
        .database
        .as_deref()
        .map(str::parse)
        .transpose()
        .map_err(|fault| refused(format!("--database: {fault}")))?;
    let products = if args.no_products { Vec::new() } else { products::load(args.products.as_deref())? };
    let remotes = Remotes::new(args.package.as_deref())?;
    let hosts = Vec::from_iter(args.hosts.iter().map(|host| read::shown(host)));
    out::say(&format!("reading {}", visible::line(&hosts.join(", "))));
    let given = Given { unit: args.unit.clone().unwrap_or_default(), database, products };
    let mut proposal = read::proposal(&remotes, &args.hosts, given.clone(), &args.config).await?;
    take_answers(&args, &mut proposal, |key| DATABASE_KEYS.contains(&key))?;
    if let Some(database) = proposal.settled_database() {
        out::say("reading again with that database");
        let given = Given { database: Some(database), ..given };
        let first = std::mem::replace(
            &mut proposal,
            read::proposal(&remotes, &args.hosts, given, &args.config).await?,
        );
        for value in first.values().filter(|value| DATABASE_KEYS.contains(&value.key.as_str())) {
            proposal.answer(&value.key, &value.value).map_err(refused)?;
        }
    }
    remotes.close().await;
    take_answers(&args, &mut proposal, |key| !DATABASE_KEYS.contains(&key))?;
    write(&args, &proposal)?;
    let place = (args.output.as_os_str() != ".").then(|| format!("# in {}:", args.output.display()));
    let next: Vec<String> =
        place.iter().chain(&proposal.preparation).cloned().chain([SETUP.to_owned()]).collect();
    out::data(&if args.json {
        format!("{:#}", proposal.json(&next))
    } else {
        report(&proposal, place.as_deref())
    })?;
    let is_open = proposal.values().any(|value| value.missing) || !proposal.obstacles().is_empty();
    Ok(if is_open { Exit::Changes } else { Exit::Done })
}

/// For some of the keys: those of `--answer`, and then those of a person in a terminal.
fn take_answers(args: &Args, proposal: &mut Proposal, is_due: impl Fn(&str) -> bool) -> Result<(), CliError> {
    for (key, value) in args.answer.iter().filter(|(key, _)| is_due(key)) {
        let refused = |fault| CliError::Setup {
            code: "LK7307",
            text: format!("--answer: {fault}; nothing was written"),
        };
        proposal.answer(key, value).map_err(refused)?;
    }
    if let Some(fault) = proposal.unknown_keys().first() {
        let text = format!("in an answer or a product file: {} (nothing was written)", fault.message);
        return Err(CliError::Setup { code: "LK7307", text });
    }
    // Nobody answers for a file that will not be replaced.
    let is_written = args.force || !args.output.join("cluster.toml").exists();
    if is_written && !args.json && !args.no_questions && out::require_terminal().is_ok() {
        questions::ask(proposal, is_due, || out::read_line("  >"))?;
    }
    Ok(())
}

fn write(args: &Args, proposal: &Proposal) -> Result<(), CliError> {
    let path = |name| args.output.join(name);
    let (cluster, hosts) = (proposal.cluster_file(), proposal.hosts_file());
    let texts = [(path("cluster.toml"), cluster.as_str()), (path("hosts.toml"), hosts.as_str())];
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
    let is_ours = args.force || read_text(&path(SQL_FILE)).is_ok_and(|sql| sql.contains("lockkeeper"));
    write_text(
        &path(SQL_FILE),
        &with_hashes(&proposal.sql, &password),
        0o600,
        if is_ours { Existing::Replace } else { Existing::Keep },
    )?;
    texts.iter().try_for_each(|(file, text)| write_text(file, text, 0o644, Existing::Replace))
}

/// A server may log the statement, so it holds only hashes. Managed MySQL takes none.
fn with_hashes(sql: &str, password: &SecretString) -> String {
    let both = mysql_verifier(password);
    let plain = password.expose_secret().replace('\\', "\\\\").replace('\'', "''");
    let (sha2, native) = both.split_once(' ').unwrap_or_default();
    sql.replace(SCRAM_HASH, &scram::salted(password))
        .replace(SHA2_HASH, sha2)
        .replace(NATIVE_HASH, native)
        .replace(PLAIN_PASSWORD, &plain)
}

fn report(proposal: &Proposal, place: Option<&str>) -> String {
    let lines = |basis| -> Vec<String> {
        let values = proposal.values().filter(move |value| value.basis == basis);
        values.map(|v| format!("{} = {}  ({})", v.key, v.value, v.source)).collect()
    };
    let (by_hand, first) = if proposal.setup_prepares() {
        (&proposal.preparation[..], &[][..])
    } else {
        (&[][..], &proposal.preparation[..])
    };
    let next = place
        .into_iter()
        .chain(first.iter().map(String::as_str))
        .chain([SETUP, "lockkeeper upgrade --to VERSION"]);
    let obstacles = proposal
        .obstacles()
        .into_iter()
        .map(|fault| format!("{}: {}; {}", fault.code, fault.message, fault.help));
    let sections: [(String, Vec<String>); 10] = [
        ("Observed".to_owned(), lines(Basis::Observed)),
        (format!("Documented for {}", proposal.products.join(" and ")), lines(Basis::Documented)),
        ("Chosen".to_owned(), lines(Basis::Chosen)),
        ("Notes".to_owned(), proposal.notes().to_vec()),
        (
            format!("Lockkeeper's database login; {SQL_FILE} has this for a generated password"),
            proposal.sql.lines().map(str::to_owned).collect(),
        ),
        ("setup offers to prepare the database. To do that yourself".to_owned(), by_hand.to_vec()),
        ("Guessed; confirm the lines marked FILL IN by removing their #".to_owned(), lines(Basis::Guessed)),
        ("Missing; complete the lines marked FILL IN".to_owned(), lines(Basis::Missing)),
        ("No upgrade can be planned until this is corrected".to_owned(), obstacles.collect()),
        ("Next".to_owned(), next.map(str::to_owned).collect()),
    ];
    let texts = sections.iter().filter(|(_, lines)| !lines.is_empty()).map(|(title, lines)| {
        lines.iter().fold(format!("{}:", visible::line(title)), |text, line| {
            format!("{text}\n  {}", visible::line(line))
        })
    });
    texts.collect::<Vec<_>>().join("\n\n")
}
