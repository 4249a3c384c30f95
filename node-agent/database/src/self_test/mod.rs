//! The self-test: an upgrade's database steps, run by the ordinary adapter on a scratch database of a site's own server.
//!
//! Every step is also observed from outside, by a client's session. All that a run creates has the run's name (see [`ScratchNames`]), and
//! the adapter is confined to the logins of that name. A server takes one run at a time, so whatever a run finds under such a name
//! belongs to one that was killed.

pub(crate) mod advisory;
mod checks;
mod directory;
pub(crate) mod managed;
mod mask;
pub(crate) mod names;
mod report;
pub(crate) mod server;
pub(crate) mod steps;

pub use directory::Directory;
pub use mask::Mask;
pub use names::ScratchNames;
pub use report::{Check, CheckOutcome, Observer, Recorder, Section, left_behind, unexpected};

use crate::{DatabaseAdapter, Means, acts::LoginAdapter};
use lockkeeper_core::{
    cluster::{Access, BackupMethod, DatabaseSpec, Engine},
    ids::DatabaseName,
};
use secrecy::ExposeSecret as _;
use server::Reachable;
use std::{ops::ControlFlow, path::Path};

/// The names of the checks, which `--json` promises.
pub mod check {
    /// The administrator logs in, and no other run is at work.
    pub const CONNECT: &str = "connect";
    /// It has the privileges that the manual asks for.
    pub const PRIVILEGES: &str = "privileges";
    /// What killed runs left is removed.
    pub const LEFTOVERS: &str = "leftovers";
    pub const SCRATCH: &str = "scratch";
    /// Another login's session is found and ended, and a neighbour's is not.
    pub const END_SESSION: &str = "end-session";
    pub const LOCKOUT: &str = "lockout";
    pub const BACKUP: &str = "backup";
    pub const VERIFICATION: &str = "verification";
    /// A temporary login migrates, and is removed.
    pub const TEMPORARY_LOGIN: &str = "temporary-login";
    pub const RESTORE: &str = "restore";
    /// The application can work again.
    pub const UNLOCK: &str = "unlock";
    /// A job of SQL Server Agent is disabled, waited for and enabled again.
    pub const JOBS: &str = "jobs";
    /// A merge publication is dropped and created again.
    pub const MERGE_REPLICATION: &str = "merge-replication";
    /// So is a transactional one.
    pub const TRANSACTIONAL_REPLICATION: &str = "transactional-replication";
    pub const CLEAN_UP: &str = "clean-up";
}

/// What is tried only on request, because it changes more of a SQL Server than its scratch databases.
#[derive(Debug, Clone, Copy, Default)]
pub struct Extras {
    /// Jobs of SQL Server Agent.
    pub jobs: bool,
    /// Both kinds of replication.
    pub replication: bool,
}

impl Extras {
    pub fn checks(self) -> Vec<&'static str> {
        let all = [
            (check::JOBS, self.jobs),
            (check::MERGE_REPLICATION, self.replication),
            (check::TRANSACTIONAL_REPLICATION, self.replication),
        ];
        all.into_iter().filter_map(|(name, is_wanted)| is_wanted.then_some(name)).collect()
    }
}

/// A run that has its names and its directory.
pub(crate) struct Run<'o> {
    pub scratch: DatabaseSpec,
    pub means: Means,
    pub names: ScratchNames,
    pub directory: Directory,
    pub recorder: Recorder<'o>,
}

impl<'o> Run<'o> {
    /// Breaks with the report if the directory cannot be created.
    pub(crate) async fn begin(
        name: &DatabaseName,
        spec: &DatabaseSpec,
        means: &Means,
        observer: &'o dyn Observer,
    ) -> ControlFlow<Section, Self> {
        let mut mask = Mask::of_database(spec);
        if let Some(admin) = &spec.admin
            && let Ok(password) = means.secrets.resolve(&admin.password).await
        {
            mask.hide(password.expose_secret(), "<password>");
        }
        let mut recorder = Recorder::new(name.as_str(), spec.engine.capabilities().key, mask, observer);
        let names = ScratchNames::random();
        let directory = match Directory::claim(&means.data, &names) {
            Ok(directory) => directory,
            Err(failure) => {
                recorder.check(check::SCRATCH, &[], async { Err(failure) }).await;
                return ControlFlow::Break(recorder.finish());
            }
        };
        let means = Means { data: directory.path().to_owned(), recent: None, ..means.clone() };
        let scratch = scratch_spec(spec, &names, directory.path());
        ControlFlow::Continue(Self { scratch, means, names, directory, recorder })
    }

    /// Runs the checks on a server of the engine `E`.
    pub(crate) async fn on_server<E: Default>(self, extras: Extras) -> Section
    where
        LoginAdapter<E>: DatabaseAdapter + Reachable,
    {
        let Self { scratch, means, names, directory, mut recorder } = self;
        let adapter = LoginAdapter {
            confined_to: Some(names.database()),
            ..LoginAdapter::new(names.key(), scratch, means)
        };
        Box::pin(checks::run(&adapter, &adapter, extras, &names, directory, &mut recorder)).await;
        recorder.finish()
    }
}

/// The site's connection and backup method, with the scratch database in place of all that names the site's own objects.
fn scratch_spec(site: &DatabaseSpec, names: &ScratchNames, directory: &Path) -> DatabaseSpec {
    DatabaseSpec {
        name: names.database(),
        owner: String::new(),
        infrastructure: Vec::new(),
        access: Access {
            application: if site.engine == Engine::Sqlserver { String::new() } else { names.application() },
            ..Access::default()
        },
        backups: directory.join("backups").display().to_string(),
        backup_method: match &site.backup_method {
            // The site's backup tool would work on the whole server.
            BackupMethod::Program(_) => BackupMethod::Dump,
            own => own.clone(),
        },
        trial_server: None,
        accept_differences: Vec::new(),
        ..site.clone()
    }
}
