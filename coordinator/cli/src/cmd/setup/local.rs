//! What setting up needs of this machine: secrets, and places for keys and contexts.

use super::files::Files;
use crate::{
    cmd::{Context, operator::cluster_of},
    error::CliError,
    files::{Existing, read_text, write_text},
    host::{HostError, HostFacts, Remotes, checksum},
    out,
};
use lockkeeper_adapters::secret;
use lockkeeper_coordinator::pki::OperatorContext;
use lockkeeper_core::{cluster::SecretRef, ids::ActorName};
use lockkeeper_setup::{Host, Wanted};
use secrecy::ExposeSecret as _;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

pub struct Local<'r> {
    pub wanted: Wanted,
    /// The text of a profile that is not built in.
    pub profile: Option<String>,
    /// The secrets by their names on the hosts.
    pub secrets: BTreeMap<String, String>,
    /// The way to the hosts, and the package that is installed there.
    pub remotes: &'r Remotes,
    /// The statements that create the database login, or why they could not be read. They matter only while it is missing.
    login: Result<String, String>,
    /// Where the root key goes.
    root: PathBuf,
    contexts: PathBuf,
}

impl<'r> Local<'r> {
    /// Reads what the files refer to.
    pub async fn read(
        context: &Context,
        files: Files,
        remotes: &'r Remotes,
        ca_out: Option<PathBuf>,
    ) -> Result<Self, CliError> {
        let Files { hosts, directory, cluster_text, profile_text, .. } = files;
        let beside = |path: &String| directory.join(path);
        let mut secrets = BTreeMap::new();
        for (name, SecretRef(reference)) in &hosts.secrets {
            let reference = match reference.strip_prefix("file:") {
                Some(path) => format!("file:{}", beside(&path.to_owned()).display()),
                None => reference.clone(),
            };
            let secret = secret::resolve(&SecretRef(reference)).await.map_err(CliError::Host)?;
            secrets.insert(name.clone(), secret.expose_secret().to_owned());
        }
        let sums = secrets.iter().map(|(name, secret)| (name.clone(), checksum(secret.as_bytes()))).collect();
        let login = hosts.database.as_ref().map(|database| read_text(&beside(&database.login)));
        Ok(Self {
            login: login.transpose().map(Option::unwrap_or_default).map_err(|error| error.to_string()),
            root: ca_out.unwrap_or_else(|| PathBuf::from(format!("{}-root.pem", hosts.cluster))),
            contexts: context.place.directory()?,
            wanted: Wanted { hosts, cluster_file: cluster_text, secrets: sums },
            profile: profile_text,
            secrets,
            remotes,
        })
    }

    /// The statements that create the database login.
    pub fn login(&self) -> Result<&str, HostError> {
        let failed = |said: &str| HostError::on("[database]", "create the login", said).code("LK7305");
        match &self.login {
            Ok(sql) if sql.trim().is_empty() => Err(failed("the file that `login` names is empty")),
            Ok(sql) => Ok(sql),
            Err(error) => Err(failed(error)),
        }
    }

    /// Why nothing can be installed on a host that needs it; none if it can, or is there.
    pub fn cannot_install(&self, found: &HostFacts) -> Option<String> {
        if !found.systemd {
            return Some("it does not run systemd: install it by hand (docs/how-to/by-hand.md)".to_owned());
        }
        if found.seen.program.is_some() && found.seen.service {
            return None;
        }
        match &self.remotes.package {
            Some(package) if !found.takes.contains(&package.kind) => Some(format!(
                "it cannot install .{} packages: pass a suitable one with --package",
                package.kind.word()
            )),
            None if found.machine != std::env::consts::ARCH => Some(format!(
                "it is {}, and this program is for {}: pass a suitable package with --package",
                found.machine,
                std::env::consts::ARCH
            )),
            Some(_) | None => None,
        }
    }

    /// Refuses to found where the new files would take the place of others (`LK7009`).
    pub fn free(&self) -> Result<(), CliError> {
        let context = OperatorContext::files(&self.contexts, &self.wanted.hosts.cluster);
        match [&self.root].into_iter().chain(&context).find(|path| path.exists()) {
            Some(path) => Err(CliError::Exists { path: path.clone() }),
            None => Ok(()),
        }
    }

    /// Keeps the root key and the first admin's context. What an earlier run kept already is the same.
    pub fn keep_founding(&self, host: &Host, files: &[(String, String)]) -> Result<(), HostError> {
        let root = format!("{}-root.pem", self.wanted.hosts.cluster);
        keep(host, &self.contexts, files.iter().filter(|(name, _)| *name != root), Existing::Keep)?;
        for (_, content) in files.iter().filter(|(name, _)| *name == root) {
            put(host, &self.root, content, Existing::Keep)?;
        }
        out::say(&format!("root key    {}: move it off this machine", self.root.display()));
        Ok(())
    }

    /// Refuses where somebody else's certificate lies in a person's directory.
    pub fn free_for(&self, host: &Host, person: &ActorName) -> Result<(), HostError> {
        let path = OperatorContext::path(Path::new(person.as_str()), &self.wanted.hosts.cluster);
        if path.exists() && cluster_of(&path, person).is_none() {
            let said = format!("{} already exists with different content", path.display());
            return Err(
                HostError::new(host, &format!("fetch the certificate of {person}"), &said).code("LK7009")
            );
        }
        Ok(())
    }

    /// Keeps a person's files, for whoever hands them over.
    pub fn keep_person(
        &self,
        host: &Host,
        person: &ActorName,
        files: &[(String, String)],
    ) -> Result<(), HostError> {
        keep(host, Path::new(person.as_str()), files.iter(), Existing::Replace)?;
        out::say(&format!("give the files in {person} to {person}, for ~/.config/lockkeeper"));
        Ok(())
    }

    /// The admin's context gets the addresses of all agents, so that any of them may be gone.
    pub fn remember(&self) {
        let path = OperatorContext::path(&self.contexts, &self.wanted.hosts.cluster);
        let Ok(mut context) = OperatorContext::read(&path) else { return };
        let known = context.addresses.len();
        for host in &self.wanted.hosts.hosts {
            if !context.addresses.contains(&host.address) {
                context.addresses.push(host.address.clone());
            }
        }
        if context.addresses.len() > known
            && let Err(error) = context.write(&self.contexts)
        {
            out::say(&format!("note: your context was not updated: {error}"));
        }
    }
}

fn keep<'f>(
    host: &Host,
    directory: &Path,
    files: impl Iterator<Item = &'f (String, String)>,
    existing: Existing,
) -> Result<(), HostError> {
    let failed = |error: std::io::Error| {
        HostError::new(host, &format!("make {}", directory.display()), &error.to_string())
    };
    fs::create_dir_all(directory).map_err(failed)?;
    // The context is called .toml and names the others: it comes last.
    let mut files: Vec<_> = files.collect();
    files.sort_by_key(|(name, _)| name.ends_with(".toml"));
    files.into_iter().try_for_each(|(name, content)| put(host, &directory.join(name), content, existing))
}

fn put(host: &Host, path: &Path, text: &str, existing: Existing) -> Result<(), HostError> {
    let doing = format!("keep what it sent as {}", path.display());
    let failed = |said: String| HostError::new(host, &doing, &said);
    write_text(path, text, 0o600, existing).map_err(|error| failed(error.to_string()).code("LK7009"))
}
