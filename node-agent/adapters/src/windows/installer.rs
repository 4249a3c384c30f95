//! Brings the products of a server to a release by their packages of Windows Installer, upwards or back:
//! <https://learn.microsoft.com/windows/win32/msi/error-codes>.

use super::{
    files,
    notes::Notes,
    packages::{self, Property},
    programs::{self, InstalledProduct, ProductInstance},
};
use crate::{
    HostCode,
    exec::{Job, direct},
    spawn::End,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{time::Millis, version::Version};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// Done, and the server has to be restarted.
pub const RESTART: i32 = 3010;

/// Another installation is running; nothing was done.
pub const BUSY: i32 = 1618;

/// The step that runs this has a shorter one.
pub const LIMIT: Millis = Millis::from_secs(24 * 3600);

/// Before an installer that was busy is asked again.
const PAUSE: Duration = Duration::from_secs(10);

/// The products that a server may have.
#[derive(Debug, Clone, Copy)]
pub struct Products<'a> {
    /// As [`programs::among`] takes them.
    pub names: &'a [String],
    /// The releases that there are.
    pub known: &'a [String],
    /// Which of several installations on this server is meant.
    pub instance: ProductInstance<'a>,
    /// The installer's logs go there too.
    pub notes: Notes<'a>,
}

#[derive(Debug)]
pub struct Order<'a> {
    /// The release that the server shall have.
    pub release: &'a Version,
    /// Has a directory for each release.
    pub media: &'a Path,
    /// Each with its package.
    pub products: Products<'a>,
    /// Directories with patches, relative to a package.
    pub patches: &'a [String],
    /// For every installation.
    pub properties: &'a [Property],
    /// A program in the release's directory, with arguments, that prints the properties of a named instance.
    pub instance_tool: &'a [String],
    /// Uninstall an older release too, instead of upgrading it in place.
    pub clean: bool,
    /// Also install the products that this server never had.
    pub all: bool,
    /// A rollback must bring the same build back, and what is installed from scratch is noted as unconfigured.
    pub strict: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InstallerOutcome {
    Done,
    /// The same, and the server has to be restarted.
    Restart,
    /// Nothing was changed, because something else is being installed.
    Busy,
}

/// The installer's runs for one command.
struct Runs<'a> {
    notes: Notes<'a>,
    /// None until something was changed.
    outcome: Option<InstallerOutcome>,
}

impl Runs<'_> {
    /// False if the installer is busy and nothing was changed so far. After a change it is waited for.
    async fn run(
        &mut self,
        action: [&str; 2],
        package: &str,
        properties: &[String],
    ) -> Result<bool, Failure> {
        let ([verb, what], log) = (action, self.notes.path(package, "log").display().to_string());
        let argv = ["msiexec.exe", verb, what, "/qn", "/norestart", "/l*v", &log].map(str::to_owned);
        let job = Job::look([&argv[..], properties].concat(), LIMIT);
        loop {
            let ran = direct::run(&job).await?;
            // Linux gets the last 8 bits of a code.
            let is = |code: i32| ran.end == End::Exited(if cfg!(windows) { code } else { code % 256 });
            if is(RESTART) {
                self.outcome = Some(InstallerOutcome::Restart);
            } else if !is(BUSY) {
                ran.check_exit(&format!("msiexec.exe {verb} {what}, whose log is {log},"), &[])?;
                self.outcome.get_or_insert(InstallerOutcome::Done);
            } else if self.outcome.is_some() {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
            return Ok(self.outcome.is_some());
        }
    }
}

fn refuse_ambiguous(installed: &[InstalledProduct]) -> Result<(), Failure> {
    let Some(one) = installed.iter().find(|one| one.entries.len() > 1) else { return Ok(()) };
    Err(HostCode::PartUnknown.failure(format!(
        "several instances are installed: {:?}; name the one to upgrade, or the other instances",
        one.entries
    )))
}

impl Products<'_> {
    fn packages(&self) -> impl Iterator<Item = &str> {
        self.names.iter().filter_map(|product| Some(product.split_once('=')?.1.trim()))
    }

    /// Those that Windows lists.
    pub async fn listed(&self) -> Result<Vec<InstalledProduct>, Failure> {
        Ok(programs::among(&self.instance.select(programs::all().await?), self.names, self.known))
    }

    /// The build that a reinstalled product had before, if it has another now.
    fn lost_build(&self, one: &InstalledProduct) -> Result<Option<String>, Failure> {
        let before = self.notes.build(&one.package, &one.release).read()?;
        Ok(before
            .filter(|before| self.notes.removed(&one.package).exists() && *before != one.program.version))
    }

    /// The products that this server has, and the packages that it lacks. Unless `all`, a server need not have each product.
    async fn found(&self, all: bool) -> Result<(Vec<InstalledProduct>, Vec<String>), Failure> {
        let installed = self.listed().await?;
        let is_missing = |package: &&str| {
            (all || self.notes.removed(package).exists())
                && !installed.iter().any(|one| one.package == *package)
        };
        let missing: Vec<String> = self.packages().filter(is_missing).map(str::to_owned).collect();
        if installed.is_empty() && missing.is_empty() {
            let instance =
                self.instance.name.map(|name| format!(" as instance {name:?}")).unwrap_or_default();
            return Err(
                HostCode::PartUnknown.failure(format!("none of {:?} is installed{instance}", self.names))
            );
        }
        Ok((installed, missing))
    }

    /// What the server has, as [`programs::told`] says it; `none` stands for a product that was removed and is not back, and
    /// `other-build` for one that came back with other patches.
    pub async fn installed(&self) -> Result<String, Failure> {
        let (installed, missing) = self.found(false).await?;
        let mut parts = vec![programs::told(&installed)];
        parts.extend(missing.iter().map(|_| "none".to_owned()));
        for one in &installed {
            parts.extend(self.lost_build(one)?.map(|_| "other-build".to_owned()));
        }
        parts.retain(|part| !part.is_empty());
        parts.dedup();
        Ok(parts.join("+"))
    }

    /// Removes them for good. May be repeated.
    pub async fn uninstall(&self) -> Result<InstallerOutcome, Failure> {
        let (installed, mut runs) = (self.listed().await?, Runs { notes: self.notes, outcome: None });
        refuse_ambiguous(&installed)?;
        fs::create_dir_all(self.notes.0).map_err(files(self.notes.0))?;
        self.notes.configured().remove()?;
        for one in installed {
            if !runs.run(["/x", &one.program.code], &one.package, &[]).await? {
                return Ok(InstallerOutcome::Busy);
            }
        }
        for package in self.packages() {
            self.notes.unconfigured(package).remove()?;
            self.notes.removed(package).remove()?;
        }
        Ok(runs.outcome.unwrap_or(InstallerOutcome::Done))
    }
}

impl Order<'_> {
    fn file(&self, relative: &str) -> PathBuf {
        packages::below(&self.media.join(self.release.as_str()), relative)
    }

    /// Refuses unless the release's directory has all that its installation needs. Changes nothing.
    pub async fn check(&self) -> Result<(), Failure> {
        let (installed, missing) = self.products.found(self.all).await?;
        self.check_media(&installed, &missing)?;
        for one in installed.iter().filter(|one| self.strict && one.release == *self.release) {
            let (applied, path) = (programs::patch_count(&one.program).await?, self.file(&one.package));
            let available = packages::patches(&path, self.patches)?.len();
            if available < applied {
                return Err(HostCode::InstalledBuild.failure(format!(
                    "{} ({}) has {applied} patch(es), but {available} were found in {:?} beside {}",
                    one.program.name,
                    one.program.version,
                    self.patches,
                    path.display()
                )));
            }
        }
        Ok(())
    }

    fn check_media(&self, installed: &[InstalledProduct], missing: &[String]) -> Result<(), Failure> {
        if self.strict {
            refuse_ambiguous(installed)?;
        }
        let packages = installed.iter().map(|one| &one.package).chain(missing).map(|file| ("package", file));
        let tool = self.products.instance.name.and(self.instance_tool.first());
        for (kind, file) in packages.chain(tool.map(|file| ("program", file))) {
            let path = self.file(file);
            if !path.is_file() {
                return Err(HostCode::Files.failure(format!("there is no {kind} {}", path.display())));
            }
        }
        let is_unused = |one: &&Property| !self.products.packages().any(|package| one.applies_to(package));
        match self.properties.iter().find(is_unused) {
            Some(one) => Err(HostCode::PartUnknown.failure(format!(
                "a property is set for {:?}, which is not one of the packages",
                one.package()
            ))),
            None => Ok(()),
        }
    }

    /// The properties of one installation. A free instance transform is known only just before it.
    async fn arguments(&self, package: &str) -> Result<Vec<String>, Failure> {
        let (path, mut properties) = (self.file(package), Vec::new());
        if let (Some(instance), [tool, options @ ..]) = (self.products.instance.name, self.instance_tool) {
            let (tool, path) = (self.file(tool).display().to_string(), path.display().to_string());
            let options: Vec<&str> = options.iter().map(String::as_str).collect();
            let argv = [&[tool.as_str()][..], &options, &[path.as_str(), instance]].concat();
            properties = packages::instance_properties(&argv).await?;
        }
        properties.extend(self.properties.iter().filter(|one| one.applies_to(package)).cloned());
        Ok(packages::arguments(&properties, &packages::patches(&path, self.patches)?))
    }

    /// Installs one package in place of `old`. False if the installer is busy and nothing was changed.
    async fn replace(
        &self,
        runs: &mut Runs<'_>,
        package: &str,
        old: Option<&InstalledProduct>,
    ) -> Result<bool, Failure> {
        let notes = self.products.notes;
        let older = old.filter(|old| old.release < *self.release);
        if let Some(old) = older.filter(|_| self.strict) {
            notes.build(package, &old.release).write(&old.program.version)?;
            notes.build(package, self.release).remove()?;
        }
        // A package replaces an older default instance by itself, and refuses to replace a newer one.
        if older.is_none() || self.clean || self.products.instance.name.is_some() {
            if let Some(old) = old {
                notes.removed(package).write("")?;
                if !runs.run(["/x", &old.program.code], package, &[]).await? {
                    return Ok(false);
                }
            }
            if self.strict {
                notes.unconfigured(package).write(package)?;
            }
        }
        let path = self.file(package).display().to_string();
        runs.run(["/i", &path], package, &self.arguments(package).await?).await
    }

    /// May be repeated, wherever it was broken off.
    pub async fn install(&self) -> Result<InstallerOutcome, Failure> {
        let (products, notes) = (self.products, self.products.notes);
        let (installed, missing) = products.found(self.all).await?;
        let mut due: Vec<(&String, Option<&InstalledProduct>)> =
            missing.iter().map(|package| (package, None)).collect();
        for one in &installed {
            if one.release != *self.release || products.lost_build(one)?.is_some() {
                due.push((&one.package, Some(one)));
            }
        }
        if due.is_empty() {
            return Ok(InstallerOutcome::Done);
        }
        self.check_media(&installed, &missing)?;
        fs::create_dir_all(notes.0).map_err(files(notes.0))?;
        // So that a server with only the first of them does not read as complete.
        missing.iter().try_for_each(|package| notes.removed(package).write(""))?;
        let mut runs = Runs { notes, outcome: None };
        for (package, old) in due {
            if !self.replace(&mut runs, package, old).await? {
                return Ok(InstallerOutcome::Busy);
            }
        }
        self.verify().await?;
        Ok(runs.outcome.unwrap_or(InstallerOutcome::Done))
    }

    async fn verify(&self) -> Result<(), Failure> {
        let notes = self.products.notes;
        for one in self.products.listed().await? {
            if let Some(before) = self.products.lost_build(&one)? {
                return Err(HostCode::InstalledBuild.failure(format!(
                    "{} was {before} before the upgrade, but {} and its patches installed {}; \
                     correct the patches and retry, or delete {} to accept this build",
                    one.program.name,
                    self.file(&one.package).display(),
                    one.program.version,
                    notes.build(&one.package, &one.release).0.display()
                )));
            }
            notes.removed(&one.package).remove()?;
        }
        let now = self.products.installed().await?;
        if now != self.release.as_str() {
            return Err(HostCode::ReleaseDiffers
                .failure(format!("the packages of {} have installed {now}", self.release)));
        }
        Ok(())
    }
}
