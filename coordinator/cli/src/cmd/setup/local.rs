//! What setting up needs of this machine: the files that say what shall be, the program or package that is installed, and
//! places for keys and contexts.

use super::{SetupError, look::Found};
use crate::{
    cmd::{Scene, operator::cluster_of},
    error::CliError,
    exit::Exit,
    files::{Existing, read_text, write_text},
    out,
    render::faults,
};
use lockkeeper_adapters::secret;
use lockkeeper_coordinator::pki::OperatorContext;
use lockkeeper_core::setup::named_files;
use lockkeeper_core::{
    cluster::{ClusterSpec, SecretRef, read_cluster},
    fault::Report,
    ids::ActorName,
    profile::ProfileCatalog,
    setup::{Host, Wanted, read_hosts},
};
use secrecy::ExposeSecret as _;
use sha2::{Digest as _, Sha256};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// This machine's part.
pub struct Local {
    /// What shall be.
    pub wanted: Wanted,
    /// The text of a profile that is not built in.
    pub profile: Option<String>,
    /// The secrets by their names on the hosts.
    pub secrets: BTreeMap<String, String>,
    /// What is installed.
    pub release: Release,
    /// Where the root key goes.
    root: PathBuf,
    contexts: PathBuf,
}

/// What is installed where nothing is.
pub enum Release {
    /// A package: its kind and its bytes.
    Package(&'static str, Vec<u8>),
    /// This program.
    Program(PathBuf),
}

impl Local {
    /// Reads all of it; the exit code after faults were said.
    pub async fn read(
        scene: &Scene,
        file: &Path,
        package: Option<&Path>,
        ca_out: Option<PathBuf>,
    ) -> Result<Result<Self, Exit>, CliError> {
        let (name, text) = (file.display().to_string(), read_text(file)?);
        let say = |report: &Report| {
            if !report.faults.is_empty() {
                out::say(&faults::text(report, scene.style));
            }
        };
        let [cluster_file, profile] = named_files(&text);
        let beside = |path: &String| file.parent().unwrap_or(Path::new("")).join(path);
        let profile = profile.as_ref().map(beside);
        let cluster_file = cluster_file.as_ref().map(beside);
        let profile_text = profile.as_deref().map(read_text).transpose()?;
        let cluster_text = cluster_file.as_deref().map(read_text).transpose()?;
        let mut catalog = ProfileCatalog::built_in();
        let spec = match (&cluster_file, &cluster_text) {
            (Some(path), Some(text)) => {
                match cluster(&mut catalog, path, text, profile.as_deref().zip(profile_text.as_deref())) {
                    Ok((spec, warnings)) => {
                        say(&warnings);
                        Some(spec)
                    }
                    Err(report) => {
                        say(&report);
                        return Ok(Err(Exit::Error));
                    }
                }
            }
            _ => None,
        };
        let mut hosts = match read_hosts(&name, &text, spec.as_ref()) {
            Ok((hosts, warnings)) => {
                say(&warnings);
                hosts
            }
            Err(report) => {
                say(&report);
                return Ok(Err(Exit::Error));
            }
        };
        if let Some((spec, profile)) =
            spec.as_ref().and_then(|spec| Some((spec, catalog.get(&spec.profile)?)))
        {
            hosts.complete(spec, profile);
        }
        let mut secrets = BTreeMap::new();
        for (name, SecretRef(reference)) in &hosts.secrets {
            let reference = match reference.strip_prefix("file:") {
                Some(path) => format!("file:{}", beside(&path.to_owned()).display()),
                None => reference.clone(),
            };
            let secret = secret::resolve(&SecretRef(reference)).await.map_err(CliError::Host)?;
            secrets.insert(name.clone(), secret.expose_secret().to_owned());
        }
        let sums = secrets.iter().map(|(name, secret)| (name.clone(), sum(secret))).collect();
        let release = match package {
            Some(path) => read_package(path)?,
            None => Release::Program(
                std::env::current_exe()
                    .map_err(|source| CliError::Start { action: "find this program", source })?,
            ),
        };
        Ok(Ok(Self {
            root: ca_out.unwrap_or_else(|| PathBuf::from(format!("{}-root.pem", hosts.cluster))),
            contexts: scene.place.directory()?,
            wanted: Wanted { hosts, cluster_file: cluster_text, secrets: sums },
            profile: profile_text,
            secrets,
            release,
        }))
    }

    /// Why nothing can be installed on a host that needs it; none if it can, or is there.
    pub fn cannot_install(&self, found: &Found) -> Option<String> {
        if !found.systemd {
            return Some("it does not run systemd: install it by hand (docs/how-to/by-hand.md)".to_owned());
        }
        if found.seen.program.is_some() && found.seen.service {
            return None;
        }
        match &self.release {
            Release::Package(kind, _) if !found.takes.iter().any(|takes| takes == kind) => {
                Some(format!("it cannot install .{kind} packages: pass a suitable one with --package"))
            }
            Release::Program(_) if found.machine != std::env::consts::ARCH => Some(format!(
                "it is {}, and this program is for {}: pass a suitable package with --package",
                found.machine,
                std::env::consts::ARCH
            )),
            Release::Package(..) | Release::Program(_) => None,
        }
    }

    /// Refuses to found where the new files would take the place of others (`LK7009`).
    pub fn free(&self) -> Result<(), CliError> {
        let context = OperatorContext::path(&self.contexts, &self.wanted.hosts.cluster);
        match [&self.root, &context].into_iter().find(|path| path.exists()) {
            Some(path) => Err(CliError::Exists { path: path.clone() }),
            None => Ok(()),
        }
    }

    /// Keeps the root key and the first admin's context. What an earlier run kept already is the same.
    pub fn keep_founding(&self, host: &Host, files: &[(String, Vec<u8>)]) -> Result<(), SetupError> {
        let root = format!("{}-root.pem", self.wanted.hosts.cluster);
        keep(host, &self.contexts, files.iter().filter(|(name, _)| *name != root), Existing::Keep)?;
        for (_, content) in files.iter().filter(|(name, _)| *name == root) {
            put(host, &self.root, content, Existing::Keep)?;
        }
        out::say(&format!("root key    {}: move it off this machine", self.root.display()));
        Ok(())
    }

    /// Refuses where somebody else's certificate lies in a person's directory.
    pub fn free_for(&self, host: &Host, person: &ActorName) -> Result<(), SetupError> {
        let path = OperatorContext::path(Path::new(person.as_str()), &self.wanted.hosts.cluster);
        if path.exists() && cluster_of(&path, person).is_none() {
            let said = format!("{} already exists with different content", path.display());
            return Err(
                SetupError::new(host, &format!("fetch the certificate of {person}"), &said).code("LK7009")
            );
        }
        Ok(())
    }

    /// Keeps a person's files, for whoever hands them over.
    pub fn keep_person(
        &self,
        host: &Host,
        person: &ActorName,
        files: &[(String, Vec<u8>)],
    ) -> Result<(), SetupError> {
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

fn cluster(
    catalog: &mut ProfileCatalog,
    path: &Path,
    text: &str,
    profile: Option<(&Path, &str)>,
) -> Result<(ClusterSpec, Report), Report> {
    if let Some((path, text)) = profile {
        catalog.add(&path.display().to_string(), text)?;
    }
    read_cluster(&path.display().to_string(), text, catalog)
}

/// As `sha256sum` prints it.
fn sum(secret: &str) -> String {
    Sha256::digest(secret.as_bytes()).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn read_package(path: &Path) -> Result<Release, CliError> {
    let kind = match path.extension().and_then(|end| end.to_str()) {
        Some("deb") => "deb",
        Some("rpm") => "rpm",
        _ => {
            let text = format!("{}: the package must be a .deb or .rpm file", path.display());
            return Err(CliError::Setup { code: "LK7305", text });
        }
    };
    let bytes = fs::read(path).map_err(|source| CliError::Read { path: path.to_owned(), source })?;
    Ok(Release::Package(kind, bytes))
}

fn keep<'f>(
    host: &Host,
    directory: &Path,
    files: impl Iterator<Item = &'f (String, Vec<u8>)>,
    existing: Existing,
) -> Result<(), SetupError> {
    let failed = |error: std::io::Error| {
        SetupError::new(host, &format!("make {}", directory.display()), &error.to_string())
    };
    fs::create_dir_all(directory).map_err(failed)?;
    // The context is called .toml and names the others: it comes last.
    let mut files: Vec<_> = files.collect();
    files.sort_by_key(|(name, _)| name.ends_with(".toml"));
    files.into_iter().try_for_each(|(name, content)| put(host, &directory.join(name), content, existing))
}

fn put(host: &Host, path: &Path, content: &[u8], existing: Existing) -> Result<(), SetupError> {
    let doing = format!("keep what it sent as {}", path.display());
    let failed = |said: String| SetupError::new(host, &doing, &said);
    let text = std::str::from_utf8(content).map_err(|error| failed(error.to_string()))?;
    write_text(path, text, 0o600, existing).map_err(|error| failed(error.to_string()).code("LK7009"))
}
