//! `lockkeeper operator`: its subcommands, and how certificates are made.

mod renew;
mod revoke;

use super::{Context, parse, reply, show};
use crate::{
    args::ViewOptions,
    error::CliError,
    exit::Exit,
    files::read_text,
    out,
    render::{moment::Moment, trust},
};
use clap::Subcommand;
use lockkeeper_coordinator::pki::{CertificateRequest, OperatorContext, PrivateKey};
use lockkeeper_core::{
    identity::Role,
    ids::{ActorName, ClusterId, ClusterName},
    rollout::people::CERTIFICATE_DAYS_MAX,
    view::StatusView,
};
use lockkeeper_proto::{
    client::operator::{OperatorClient, ViewKind},
    transport::{Credentials, PeerIdentity, Subject, lifetime},
};
use std::path::{Path, PathBuf};

/// Manage certificates for people and scripts.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Create an operator's certificate and context.
    ///
    /// Three files are written: the context CLUSTER.toml, the roots CLUSTER.ca.pem, and the certificate
    /// CLUSTER.pem (mode 0600), which also holds a new private key unless --request is given. Give them to
    /// the person, who puts them into ~/.config/lockkeeper. The person has this role from now on, also with
    /// earlier certificates; those stay valid until they expire or are revoked.
    #[command(after_long_help = HELP)]
    Create {
        /// The person's or script's name; recorded in the audit log.
        name: ActorName,
        /// What the certificate allows: viewer reads; operator applies, pauses, resumes, aborts, retries; approver
        /// approves; admin does everything, also cluster file, tokens and certificates.
        #[arg(long, value_name = "ROLE")]
        role: Role,
        /// Where to put the files (default: a directory of the operator's name, here).
        #[arg(short, long, value_name = "DIR")]
        output: Option<PathBuf>,
        /// The person's request from `operator request`, so that you never hold their private key.
        #[arg(long, value_name = "FILE")]
        request: Option<PathBuf>,
        /// How long the certificate is valid, up to 400 (default: 30).
        #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(CERTIFICATE_DAYS_MAX)))]
        days: Option<u32>,
    },
    /// List people with their roles, and their certificates and console links.
    #[command(after_long_help = LIST_HELP)]
    List {
        #[command(flatten)]
        reading: ViewOptions,
    },
    /// Create a private key that stays with you, and print a request for its certificate.
    ///
    /// Send the request to an admin, who runs `operator create --request`. Put the files that come back
    /// beside the key. Neither the request nor those files are secret.
    #[command(after_long_help = REQUEST_HELP)]
    Request,
    Renew(renew::Args),
    Revoke(revoke::Args),
}

const REQUEST_HELP: &str = "\
Changes: makes operator.key in the directory of contexts, unless it is there. Needs no cluster.
Ctrl-C: ends this command only.
Exit codes: 0 printed; 1 error.
Example:
  lockkeeper operator request > alice.csr";

const HELP: &str = "\
Changes: writes three files here. The log records the certificate and the person's role. Needs the
  role admin.
Ctrl-C: a certificate may have been signed; without its key, which stays here, it cannot be used.
Exit codes: 0 created; 1 error (LK7009: the directory holds somebody else's context); 4 your role
  does not allow it.
Example:
  lockkeeper operator create alice --role approver
  lockkeeper --context alice/library.toml approve upgrade.plan --as approver";

pub async fn run(command_context: &Context, args: Args) -> Result<Exit, CliError> {
    let (name, role, output, request, days) = match args.command {
        Command::Create { name, role, output, request, days } => (name, role, output, request, days),
        Command::List { reading } => {
            let json = command_context.session()?.view(ViewKind::Trust, reading.linearizable).await?;
            return show("operators", &json, reading.json, trust::operators);
        }
        Command::Request => {
            let (key, path) = OperatorContext::own_key(&command_context.place.directory()?)?;
            out::data(key.request()?.pem().trim_end())?;
            out::say(&format!("your key is {}; send only the request to an admin", path.display()));
            return Ok(Exit::Done);
        }
        Command::Renew(args) => return renew::run(command_context, args).await,
        Command::Revoke(args) => return revoke::run(command_context, args).await,
    };
    let (key, request) = match request {
        Some(file) => (Vec::new(), CertificateRequest::from_pem(&read_text(&file)?)?),
        None => PrivateKey::generate().and_then(|key| Ok((key.to_der(), key.request()?)))?,
    };
    let session = command_context.session()?;
    let status: StatusView = parse("status", &session.view(ViewKind::Status, false).await?)?;
    let what = "sign an operator's certificate";
    let bad = |reason: String| CliError::BadAnswer { what, reason };
    let cluster = ClusterName::new(status.cluster).map_err(|e| bad(e.to_string()))?;
    let directory = output.unwrap_or_else(|| PathBuf::from(name.as_str()));
    let path = OperatorContext::path(&directory, &cluster);
    // Somebody else's certificate may be in it; nothing is asked of the group before this is clear.
    let present = if path.exists() {
        Some(cluster_of(&path, &name).ok_or_else(|| CliError::Exists { path: path.clone() })?)
    } else {
        None
    };
    let id = reply::request_id();
    let issue = async |client: OperatorClient| {
        client
            .issue(id.clone(), name.to_string(), role.to_string(), request.der().to_vec(), days.unwrap_or(0))
            .await
    };
    let issued = session.change(what, issue).await?;
    let leaf = issued.chain.first().ok_or_else(|| bad("it holds no certificate".to_owned()))?;
    let subject = Subject::of(leaf).map_err(|fault| bad(fault.to_string()))?;
    let until = Moment::system().stamp(lifetime(leaf).map_or(0, |lifetime| lifetime.not_after_ms));
    let id = match subject.identity {
        PeerIdentity::Operator { cluster, name: found, role: held } if found == name && held == role => {
            cluster
        }
        PeerIdentity::Operator { .. }
        | PeerIdentity::Node { .. }
        | PeerIdentity::Unix { .. }
        | PeerIdentity::Joining
        | PeerIdentity::Guest => return Err(bad("the certificate is for somebody else".to_owned())),
    };
    // Another cluster of the same name.
    if present.is_some_and(|present| present != id) {
        return Err(CliError::Exists { path });
    }
    let credentials = Credentials { cluster: id, chain: issued.chain, key, roots: issued.roots };
    let context = OperatorContext { name: cluster, addresses: issued.addresses, credentials };
    let written = context.write(&directory)?;
    out::data(&written.display().to_string())?;
    out::say(&format!(
        "{name} is {role}, with a certificate until {until}; give the files in {} to {name}, for ~/.config/lockkeeper",
        directory.display()
    ));
    Ok(Exit::Done)
}

/// The cluster of the context in this file, if it is one of this person.
pub fn cluster_of(path: &Path, person: &ActorName) -> Option<ClusterId> {
    match Subject::of(OperatorContext::chain(path).ok()?.first()?).ok()?.identity {
        PeerIdentity::Operator { cluster, name, .. } if name == *person => Some(cluster),
        _ => None,
    }
}

const LIST_HELP: &str = "\
Changes: nothing. Single certificates of 0.2.0 or older are not listed, nor is the first admin of a
  cluster of that time.
Ctrl-C: ends this command only.
Exit codes: 0 answered; 1 no agent answered.
Example:
  lockkeeper operator list --json | jq -r '.operators[] | select(.revoked) | .name'";
