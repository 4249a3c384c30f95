//! Brings the products of a server to a release by their packages of Windows Installer, upwards or back:
//! <https://learn.microsoft.com/windows/win32/msi/error-codes>.

use super::programs::{self, Installed};
use crate::{
    HostCode,
    exec::{End, Job, direct},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{time::Millis, version::Version};
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

/// Done, and the server has to be restarted.
pub const RESTART: i32 = 3010;

/// Another installation is running; nothing was done.
pub const BUSY: i32 = 1618;

/// The step that runs this has a shorter one.
const LIMIT: Millis = Millis::from_secs(24 * 3600);

/// Before an installer that was busy is asked again.
const PAUSE: Duration = Duration::from_secs(10);

/// The products that a server may have.
#[derive(Debug, Clone, Copy)]
pub struct Products<'a> {
    /// As [`programs::among`] takes them.
    pub names: &'a [String],
    /// The releases that there are.
    pub known: &'a [String],
    /// A directory for the installer's logs, and for the note of a product that is removed and not installed again yet.
    pub work: &'a Path,
}

/// What is to be installed, and from where.
#[derive(Debug)]
pub struct Order<'a> {
    /// The release that the server shall have.
    pub release: &'a Version,
    /// Has a directory for each release.
    pub media: &'a Path,
    /// Each with its package.
    pub products: Products<'a>,
}

/// How it went.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The release is installed.
    Done,
    /// The same, and the server has to be restarted.
    Restart,
    /// Nothing was changed, because something else is being installed.
    Busy,
}

/// One run of the installer.
enum Act {
    Remove { code: String, package: String },
    Install { package: String },
}

fn files(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| HostCode::Files.failure(format!("{}: {error}", path.display()))
}

impl Products<'_> {
    /// Says that this server has the product, although no list shows it.
    fn note(&self, package: &str) -> PathBuf {
        self.work.join(format!("{}.removed", package.replace(['/', '\\'], "_")))
    }

    fn packages(&self) -> impl Iterator<Item = &str> {
        self.names.iter().filter_map(|product| Some(product.split_once('=')?.1.trim()))
    }

    /// Packages of the products that this server has: a server need not have all of them.
    async fn found(&self) -> Result<(Vec<Installed>, Vec<String>), Failure> {
        let installed = programs::among(&programs::all().await?, self.names, self.known);
        let is_missing = |package: &&str| {
            self.note(package).exists() && !installed.iter().any(|one| one.package == *package)
        };
        let missing: Vec<String> = self.packages().filter(is_missing).map(str::to_owned).collect();
        if installed.is_empty() && missing.is_empty() {
            return Err(HostCode::PartUnknown.failure(format!("none of {:?} is installed", self.names)));
        }
        Ok((installed, missing))
    }

    /// What the server has, as [`programs::told`] says it; `none` stands for a product that was removed and is not back.
    pub async fn installed(&self) -> Result<String, Failure> {
        let (installed, missing) = self.found().await?;
        let parts =
            [programs::told(&installed), if missing.is_empty() { String::new() } else { "none".to_owned() }];
        Ok(parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("+"))
    }
}

impl Order<'_> {
    fn package(&self, package: &str) -> PathBuf {
        let path = self.media.join(self.release.as_str()).join(package);
        // The installer takes a slash for the beginning of an option.
        std::path::absolute(&path).unwrap_or(path)
    }

    /// Refuses unless the release has a package for each of them. Changes nothing.
    pub async fn check(&self) -> Result<(), Failure> {
        let (installed, missing) = self.products.found().await?;
        for package in installed.iter().map(|one| &one.package).chain(&missing) {
            let path = self.package(package);
            if !path.is_file() {
                return Err(HostCode::Files.failure(format!("there is no package {}", path.display())));
            }
        }
        Ok(())
    }

    /// A package replaces an older release by itself, and refuses to replace a newer one.
    async fn acts(&self) -> Result<Vec<Act>, Failure> {
        let (installed, missing) = self.products.found().await?;
        let mut acts: Vec<Act> = missing.into_iter().map(|package| Act::Install { package }).collect();
        for Installed { program, release, package } in
            installed.into_iter().filter(|one| one.release != *self.release)
        {
            if release > *self.release {
                acts.push(Act::Remove { code: program.code, package: package.clone() });
            }
            acts.push(Act::Install { package });
        }
        Ok(acts)
    }

    /// Answers the installer's code, if that is no failure.
    async fn run(&self, act: &Act) -> Result<i32, Failure> {
        let (verb, what, package) = match act {
            Act::Remove { code, package } => ("/x", code.clone(), package),
            Act::Install { package } => ("/i", self.package(package).display().to_string(), package),
        };
        let (note, log) = (self.products.note(package), self.products.note(package).with_extension("log"));
        if matches!(act, Act::Remove { .. }) {
            fs::write(&note, "").map_err(files(&note))?;
        }
        let log = log.display().to_string();
        let argv = ["msiexec.exe", verb, &what, "/qn", "/norestart", "/l*v", &log].map(str::to_owned);
        let ran = direct::run(&Job::look(argv.into(), LIMIT)).await?;
        // Linux gets the last 8 bits of a code.
        let is = |code: &i32| ran.end == End::Exited(if cfg!(windows) { *code } else { code % 256 });
        let Some(code) = [0, RESTART, BUSY].into_iter().find(is) else {
            ran.judge(&format!("msiexec.exe {verb} {what}, whose log is {log},"), &[])?;
            return Ok(0);
        };
        if matches!(act, Act::Install { .. }) && code != BUSY && note.exists() {
            fs::remove_file(&note).map_err(files(&note))?;
        }
        Ok(code)
    }

    /// May be repeated, wherever it was broken off.
    pub async fn install(&self) -> Result<Outcome, Failure> {
        let (acts, mut outcome) = (self.acts().await?, Outcome::Done);
        if !acts.is_empty() {
            self.check().await?;
            fs::create_dir_all(self.products.work).map_err(files(self.products.work))?;
        }
        for (done, act) in acts.iter().enumerate() {
            loop {
                match self.run(act).await? {
                    BUSY if done == 0 => return Ok(Outcome::Busy),
                    // Whoever is told that code relies on it that nothing was changed.
                    BUSY => tokio::time::sleep(PAUSE).await,
                    RESTART => break outcome = Outcome::Restart,
                    _ => break,
                }
            }
        }
        let now = self.products.installed().await?;
        if now != self.release.as_str() {
            return Err(HostCode::ReleaseDiffers
                .failure(format!("the packages of {} have installed {now}", self.release)));
        }
        Ok(outcome)
    }
}
