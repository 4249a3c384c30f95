//! Backup sets that the site's own backup tool keeps: `COMMAND… save NAME` notes a restore point, `COMMAND… open POINT` starts a
//! second server as of it. People find the contract in `docs/how-to/backups.md`.
//!
//! The program never changes the live server's data. The one database is dumped from the second server, restored beside the
//! live one and compared, so other databases and the fencing table stay as they are. Nor is the program trusted: a role that
//! exists only while `save` runs shows whether the second server is of that moment.

use super::{
    ConnectedServers, Postgres,
    clone::outline,
    dump::{PROGRAM_LIMIT, What},
    equal::{Compared, subscriptions},
    fencing_table::ServerSession,
    restore::{DUMP, Source, drop_database},
    session::{Instance, PostgresSession, Purpose},
    sql,
    structure::unkept,
};
use crate::{
    Answer, DatabaseCode, ProgramRun,
    acts::{Made, Proven},
    backup::{
        manifest::{BackupVerification, Reprinted},
        set::BackupSet,
    },
    shared::{blocking, durable},
};
use lockkeeper_core::{cluster::BackupMethod, output::quoted, wording};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::{collections::BTreeMap, time::Duration};

/// Under these a set's manifest has the point and its role.
const POINT: &str = "point";
const ROLE: &str = "point role";

/// `check` has a person waiting for it.
const CHECK_LIMIT: Duration = Duration::from_secs(20);

/// The longest word for a point.
const POINT_MAX: usize = 200;

/// Tables whose rows are not in the server's log, and so in no restore point.
const UNLOGGED: &str =
    "select oid::regclass::text from pg_class where relpersistence = 'u' and relkind = 'r' order by 1";

/// A moment that the program can bring a server back to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RestorePoint {
    /// What the program calls it.
    word: String,
    /// The role that the server had then, and neither before nor after.
    role: String,
}

impl RestorePoint {
    /// Notes it in `file`, for whoever has to remove it after a crash.
    #[cfg_attr(windows, expect(dead_code, reason = "no trials there"))]
    pub(super) fn keep(&self, file: &Path) -> Answer<()> {
        let written = serde_json::to_vec(self).map_err(std::io::Error::other).and_then(|bytes| {
            file.parent().map_or(Ok(()), durable::make_private_dir)?;
            durable::write_private(file, &bytes)
        });
        written.map_err(|error| super::structure::unkept(file, &error))
    }

    /// The one noted in `file`, if it can be read.
    #[cfg_attr(windows, expect(dead_code, reason = "no trials there"))]
    pub(super) fn kept(file: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(file).ok()?).ok()
    }

    /// That of a set; none for other kinds of set.
    pub(super) fn of(set: &BackupSet) -> Option<Self> {
        let made = |key| set.manifest.make.get(key).cloned();
        Some(Self { word: made(POINT)?, role: made(ROLE)? })
    }
}

/// What `save` printed, if it is one word that means nothing to a shell: behind `ssh` it passes one.
fn point_word(said: &str) -> Option<&str> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "_-./:@+=".contains(c);
    let word = said.trim();
    let fits = (1..=POINT_MAX).contains(&word.len()) && !word.starts_with('-') && word.chars().all(plain);
    fits.then_some(word)
}

/// Where `open` says that the second server listens: at `PORT` of the live one's host, or at `HOST:PORT`.
fn second_server(said: &str, live: &Instance) -> Option<Instance> {
    let said = said.trim();
    let second = match said.parse() {
        Ok(port) => Instance { port, ..live.clone() },
        Err(_) if said.contains(char::is_whitespace) => return None,
        Err(_) => Instance { tls: live.tls.clone(), ..Instance::parse(said).ok()? },
    };
    (second != *live).then_some(second)
}

/// What a restore does not give back.
async fn emptied(live: &PostgresSession) -> Answer<Vec<String>> {
    let told = |table| format!("unlogged table {table} is restored empty, as after a crash");
    Ok(live.column(UNLOGGED, &[]).await?.into_iter().map(told).collect())
}

impl Postgres {
    async fn call(&self, arguments: &[&str], timeout: Duration) -> Answer<String> {
        let BackupMethod::Program(command) = &self.spec.backup_method else {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "an external program keeps this backup of {}, and the cluster file has no backup_command for it",
                self.name
            )));
        };
        let argv: Vec<String> =
            command.iter().cloned().chain(arguments.iter().map(|&a| a.to_owned())).collect();
        self.ran(&wording::command(&argv), ProgramRun { argv, env: BTreeMap::new(), input: None, timeout })
            .await
    }

    /// By day, without a change: whether a point could be saved and opened now.
    pub(super) async fn could_save(&self, found: &ConnectedServers) -> Answer<String> {
        let said = self.call(&["check"], CHECK_LIMIT).await?;
        let live = self.target(&found.primary.instance, &found.login, Purpose::Inspect).await?;
        let otherwise = Reprinted { otherwise: emptied(&live).await?, ..Reprinted::default() };
        Ok(format!("{}{}", said.lines().next().unwrap_or("it answers"), otherwise.told()))
    }

    /// Lets the program save the server as it is now.
    pub(super) async fn save_point(&self, found: &ConnectedServers) -> Answer<RestorePoint> {
        let server =
            ServerSession::open(&found.primary.instance, &found.login, Purpose::FencingTable).await?.session;
        self.drop_point_roles(&server).await?;
        let role = format!("lk_point_{}", uuid::Uuid::now_v7().simple());
        let (name, mark) = (sql::name(&role), sql::literal(&self.point_mark()));
        server.run(&format!("create role {name} nologin; comment on role {name} is {mark}")).await?;
        let said = self.call(&["save", &role], PROGRAM_LIMIT).await;
        self.drop_point_roles(&server).await?;
        let said = said?;
        let word = point_word(&said).ok_or_else(|| {
            DatabaseCode::Program.refuse(format!(
                "backup_command save printed {:?}; allowed: one word of at most {POINT_MAX} letters, digits and _-./:@+=",
                quoted(&String::from_iter(said.chars().take(POINT_MAX)))
            ))
        })?;
        Ok(RestorePoint { word: word.to_owned(), role })
    }

    fn point_mark(&self) -> String {
        format!("lockkeeper marks a restore point of {}", self.spec.name)
    }

    /// Also those of an agent that died while the program saved.
    pub(super) async fn drop_point_roles(&self, server: &PostgresSession) -> Answer<()> {
        let ours = "select rolname::text from pg_roles where shobj_description(oid, 'pg_authid') = $1";
        for role in server.column(ours, &[&self.point_mark()]).await? {
            server.run(&format!("drop role if exists {}", sql::name(&role))).await?;
        }
        Ok(())
    }

    /// A set that is a point, with what a dump of it will not hold.
    pub(super) async fn take_point(&self, found: &ConnectedServers) -> Answer<Made> {
        let live = self.target(&found.primary.instance, &found.login, Purpose::Inspect).await?;
        let (mut make, properties) = self.noted(found, &live).await?;
        let RestorePoint { word, role } = self.save_point(found).await?;
        make.extend([(POINT.to_owned(), word), (ROLE.to_owned(), role)]);
        Ok((make, properties))
    }

    /// That the program has all it needs to open the point. No row is read: a trial has shown by day that its points come back.
    pub(super) async fn verify_point(&self, point: &RestorePoint) -> Answer<String> {
        let said = self.call(&["verify", &point.word], PROGRAM_LIMIT).await?;
        Ok(said.lines().next().unwrap_or("it can be opened").to_owned())
    }

    pub(super) async fn prove_point(&self, found: &ConnectedServers, point: &RestorePoint) -> Answer<Proven> {
        let said = self.verify_point(point).await?;
        let live = self.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?;
        let held = outline(&live).await?;
        let otherwise = [subscriptions(&live).await?, emptied(&live).await?].concat();
        Ok(Proven {
            told: format!(
                "not restored; for restore point {} backup_command reports: {}",
                point.word,
                quoted(&said)
            ),
            content: held.clone(),
            reprinted: Reprinted { copy: held.clone(), live: held, otherwise, sampled: Vec::new() },
        })
    }

    /// Makes the new database `name`, with the `mark` of its kind, of what the live one held at a point, and compares the two.
    /// The dump of `source` is made on the way.
    pub(super) async fn recover(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        (point, source): (&RestorePoint, Source<'_>),
        name: &str,
        mark: &str,
    ) -> Answer<Compared> {
        // An attempt that was broken off may have left it open.
        self.close_point(point).await?;
        let recovered = async {
            let then = self.open_point(found, point).await?;
            self.dump(&found.login, source.dump, &then, What::Everything).await?;
            let left_out = self.restore_within_room(found, server, source, name, mark).await?;
            let compared = self.compare(found, server, &then, None, (name, source, &left_out, mark)).await;
            if compared.is_err() {
                drop_database(server, name).await?;
            }
            compared
        };
        let recovered = recovered.await;
        // Hours of restoring are not given up for that.
        if let Err(refusal) = self.close_point(point).await {
            tracing::warn!(%refusal, point = point.word, "a second server is left running");
        }
        recovered
    }

    /// A session in the database as it was.
    async fn open_point(&self, found: &ConnectedServers, point: &RestorePoint) -> Answer<PostgresSession> {
        let said = self.call(&["open", &point.word], PROGRAM_LIMIT).await?;
        let second = second_server(&said, &found.primary.instance).ok_or_else(|| {
            DatabaseCode::Program.refuse(format!(
                "backup_command open printed {:?}; allowed: PORT or HOST:PORT of a second server",
                quoted(&String::from_iter(said.chars().take(POINT_MAX)))
            ))
        })?;
        let then = self.target(&second, &found.login, Purpose::ReadAll).await?;
        if then.value("select count(*)::text from pg_roles where rolname = $1", &[&point.role]).await? != "1"
        {
            return Err(DatabaseCode::BackupDiffers.refuse(format!(
                "the server that backup_command opened at {second} is not at restore point {}: it lacks the role {}",
                point.word, point.role
            )));
        }
        Ok(then)
    }

    async fn close_point(&self, point: &RestorePoint) -> Answer<()> {
        self.call(&["close", &point.word], PROGRAM_LIMIT).await.map(drop)
    }

    /// Lets the program give up a point.
    pub(super) async fn forget_point(&self, point: &RestorePoint) -> Answer<()> {
        self.close_point(point).await?;
        self.call(&["forget", &point.word], PROGRAM_LIMIT).await.map(drop)
    }

    /// Restores a set that is a point as `beside`. Only now is it known what the set holds, so its proof is told that.
    pub(super) async fn point_back(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        (set, point, proof): (&BackupSet, &RestorePoint, BackupVerification),
        beside: &str,
        mark: &str,
    ) -> Answer<()> {
        let directory = self.backups()?.join(format!(".restore-{}", self.name));
        let unkept = |error| unkept(&directory, &error);
        durable::make_private_dir(&directory).map_err(unkept)?;
        let dump = directory.join(DUMP);
        let recovered = self.recover(found, server, (point, set.source(&dump)), beside, mark).await;
        durable::remove_dir_if_there(&directory).map_err(unkept)?;
        let Compared { held, mut otherwise, .. } = recovered?;
        otherwise.retain(|line| !proof.reprinted.otherwise.contains(line));
        otherwise.extend(proof.reprinted.otherwise);
        let reprinted =
            Reprinted { copy: held.inside, live: proof.reprinted.live, otherwise, sampled: Vec::new() };
        let (set, proof) = (set.clone(), BackupVerification { content: held.content, reprinted, ..proof });
        blocking(move || set.keep_proof(&proof)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_is_one_plain_word() {
        assert_eq!(point_word("tank/pg@lk_point_1\r\n"), Some("tank/pg@lk_point_1"));
        for unfit in ["", "a b", "a\nb", "--set=x", "$(id)", "a;b", &"a".repeat(POINT_MAX + 1)] {
            assert_eq!(point_word(unfit), None, "{unfit:?}");
        }
    }

    #[test]
    fn the_second_server_is_never_the_live_one() {
        let tls = lockkeeper_core::cluster::DatabaseTls { ca: "/ca.pem".into(), any_name: false };
        let live = Instance { tls: Some(tls), ..Instance::parse("db1:5432").unwrap() };
        assert_eq!(second_server("5433\n", &live), Some(Instance { port: 5433, ..live.clone() }));
        assert_eq!(second_server("db2:5432", &live), Some(Instance { host: "db2".into(), ..live.clone() }));
        for unfit in ["", "5432", "db1:5432", "70000", "server started: db2:5432"] {
            assert_eq!(second_server(unfit, &live), None, "{unfit:?}");
        }
    }
}
