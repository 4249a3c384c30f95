//! Which of a host's units belong to the application.

use super::{
    application::{Application, is_interpreter},
    survey::{Survey, Unit},
};
use lockkeeper_core::path::lies_in;
use std::collections::BTreeSet;

/// Programs that stand between users, the application and its database, and keep running during an upgrade.
const INFRASTRUCTURE: [&str; 11] = [
    "postgres",
    "postmaster",
    "mariadbd",
    "mysqld",
    "pgbouncer",
    "pgpool",
    "proxysql",
    "maxscale",
    "haproxy",
    "nginx",
    "lockkeeper",
];

/// Whether a process with a connection to the database may be a part of the application.
pub(super) fn may_be_application(unit: &str, program: &str) -> bool {
    unit.ends_with(".service")
        && !INFRASTRUCTURE.contains(&program)
        // People's shells and cron jobs run in these.
        && !["lockkeeper", "user@", "ssh", "cron", "run-", "getty"].iter().any(|start| unit.starts_with(start))
}

impl Application<'_> {
    /// Whether another unit has its environment file, directory, program or image, or is part of the same whole.
    fn shares(&self, other: &Unit) -> bool {
        let (own, words) = (self.unit, &other.words);
        let virtualenv = self.host.installation.virtualenv.as_deref();
        let roots: Vec<&str> = virtualenv.into_iter().chain(self.link().map(|(path, _)| path)).collect();
        // A word may be a script for a shell.
        let mut named = words.iter().flat_map(|word| word.split([' ', '"', '\'', ';', '&']));
        let general = |file: &str| ["/etc/environment", "/etc/default/locale"].contains(&file);
        other.environment_files.iter().any(|file| !general(file) && own.environment_files.contains(file))
            || (other.directory.matches('/').count() > 1 && other.directory == own.directory)
            || named.any(|path| roots.iter().any(|root| lies_in(path, root)))
            || (!is_interpreter(self.program()) && words.first() == self.words.first())
            || self.container.as_ref().is_some_and(|run| words.contains(&run.image))
            || other.part_of.iter().any(|whole| *whole == own.id || own.part_of.contains(whole))
    }

    /// A host's active units that belong to it: this unit first, then other services, then what starts them.
    ///
    /// `clients`: the host's services that are logged in to its database with its login.
    pub(super) fn units_on<'h>(&self, host: &'h Survey, clients: &[&str]) -> Vec<&'h str> {
        let main = self.unit.id.as_str();
        let mut others: BTreeSet<&str> = clients.iter().copied().collect();
        others.extend(self.packaged_units());
        others.extend(self.servers_of_its_pages(host));
        let starts_main = |unit: &Unit| unit.is_active && unit.triggers.as_deref() == Some(main);
        let belongs = |unit: &&Unit| {
            if unit.id == main {
                return unit.is_active || unit.is_enabled || host.units.iter().any(starts_main);
            }
            let service = || unit.triggers.as_deref().and_then(|name| host.unit(name)).unwrap_or(unit);
            starts_main(unit)
                || (unit.is_active
                    && !unit.id.starts_with("lockkeeper")
                    && !unit.triggered_by.iter().any(|by| by.ends_with(".timer"))
                    && (others.contains(unit.id.as_str()) || self.shares(service())))
        };
        let mut units: Vec<&str> = host.units.iter().filter(belongs).map(|unit| unit.id.as_str()).collect();
        units.sort_by_key(|unit| (*unit != main, !unit.ends_with(".service"), *unit));
        units.dedup();
        units
    }
}
