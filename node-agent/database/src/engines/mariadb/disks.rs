//! Where a trial takes room on a MariaDB server, and how much.

use super::{Found, MariaDb, session::MariadbSession};
use crate::{
    Answer, DatabaseCode, Disks,
    acts::Reach as _,
    backup::space,
    shared::purpose::Purpose,
    trial::disks::{
        Gauge, Usage,
        measured::{Measured, Meter, Volume},
        numbers,
    },
};
use async_trait::async_trait;
use std::path::{Path, PathBuf};

/// Where the server keeps data, sorted rows and its log; the last is empty without a log.
const FILES_AT: &str = "select @@hostname, @@datadir, @@tmpdir, coalesce(@@log_bin_basename, '')";

/// Replicas, and whoever else reads the log.
const REPLICAS: &str =
    "select count(*) from information_schema.processlist where command like 'Binlog Dump%'";

/// See [`Usage`]. Statistics of tables come late, and files are known only of InnoDB's tables that have one each.
const USAGE: &str = "
    select cast(greatest(
               (select coalesce(sum(data_length + index_length), 0) from information_schema.tables
                where table_schema regexp '^lk_trial_'),
               (select coalesce(sum(file_size), 0) from information_schema.innodb_sys_tablespaces
                where name regexp '^lk_trial_')) as unsigned)";

/// Bytes written to the binary log. MySQL counts them only with `performance_schema`.
const LOGGED: &str = "select variable_value from information_schema.global_status where variable_name = 'BINLOG_BYTES_WRITTEN'";
const MYSQL_LOGGED: &str = "
    select coalesce(sum(sum_number_of_bytes_write), 0) from performance_schema.file_summary_by_event_name
    where event_name = 'wait/io/file/sql/binlog'";

/// The server's directories that grow, the one of its data first; none if they are not this host's.
struct Files {
    here: Vec<PathBuf>,
    /// Whether it writes every row once more into its log.
    logs: bool,
}

async fn files(session: &MariadbSession) -> Answer<Files> {
    let Some([host, data, sorted, log]) = session.texts::<4>(FILES_AT).await?.pop() else {
        return Err(DatabaseCode::QueryShape.refuse("the server does not report where its files are"));
    };
    let mut here = Vec::new();
    if host.as_bytes() == rustix::system::uname().nodename().to_bytes() && Path::new(&data).is_dir() {
        here.push(PathBuf::from(data));
        here.extend(std::env::split_paths(&sorted));
        here.extend(Path::new(&log).parent().map(Path::to_owned));
    }
    Ok(Files { here, logs: !log.is_empty() })
}

/// The directories that grow with a copy; none if they are not this host's.
pub(super) async fn places(session: &MariadbSession) -> Answer<Vec<PathBuf>> {
    Ok(files(session).await?.here)
}

/// Refuses where the server runs on this host and has no room for the copy. Of another host's disk it tells nothing.
pub(super) async fn server_room(session: &MariadbSession, bytes: u64) -> Answer<()> {
    let Files { here, logs } = files(session).await?;
    here.first().map_or(Ok(()), |data| space::enough(data, bytes.saturating_mul(if logs { 2 } else { 1 })))
}

#[async_trait]
impl Gauge for Found {
    async fn usage(&self) -> Answer<Usage> {
        let flavor = self.server.session.flavor();
        let usage = format!("{}, ({})", flavor.system_views(USAGE), flavor.pick(LOGGED, MYSQL_LOGGED));
        let [copies, log] = numbers(self.server.session.texts::<2>(&usage).await?.into_iter().flatten())?;
        Ok(Usage { copies, log })
    }
}

/// MariaDB lists its mounts to a login with the FILE privilege, if the site has installed the plugin DISKS.
struct DisksPlugin {
    session: MariadbSession,
    /// Size of the live database.
    bytes: u64,
}

#[async_trait]
impl Meter for DisksPlugin {
    async fn volumes(&self) -> Answer<Vec<Volume>> {
        let mounts = "select path, available * 1024, total * 1024 from information_schema.disks";
        let mounts = self.session.texts::<3>(mounts).await?;
        let [_, data, sorted, log] = self.session.texts(FILES_AT).await?.pop().unwrap_or_default();
        let volume = |directory: &str, needed| {
            let above = mounts.iter().filter(|[mount, ..]| Path::new(directory).starts_with(mount));
            let [mount, figures @ ..] = above.max_by_key(|[mount, ..]| mount.len())?.clone();
            numbers(figures).ok().map(|[free, size]| Volume { mount, free, size, needed })
        };
        // A link may lead the directory to another disk.
        let data = volume(&data, self.bytes).filter(|disk| disk.size.saturating_sub(disk.free) >= self.bytes);
        let log = (!log.is_empty()).then(|| volume(&log, self.bytes));
        let all =
            [data].into_iter().chain(log).chain(sorted.split(':').map(|directory| volume(directory, 0)));
        all.collect::<Option<_>>()
            .ok_or_else(|| DatabaseCode::QueryShape.refuse("the server does not list the disks of its files"))
    }
}

impl MariaDb {
    /// Where a trial takes room. `found` is kept to ask how much.
    pub(super) async fn trial_disks(&self, found: Found) -> Answer<Disks> {
        let Files { here: mut seen, logs } = files(&found.server.session).await?;
        let mut unseen = Vec::new();
        let (bytes, mut measured) = (self.size(&found).await?, None);
        if seen.is_empty() {
            let session = self.find_for(Purpose::Inspect).await?.server.session;
            measured = Measured::by(DisksPlugin { session, bytes }, found.server.instance.to_string()).await;
        }
        if seen.is_empty() && measured.is_none() {
            unseen.push(found.server.instance.to_string());
        }
        if found.server.session.value(REPLICAS).await? != "0" {
            unseen.push("the server's replicas".to_owned());
        }
        seen.push(self.backups()?);
        let before = found.usage().await.ok();
        Ok(Disks {
            seen,
            measured,
            unseen,
            bytes,
            log_max: (!logs).then_some(0),
            before,
            gauge: Box::new(found),
        })
    }
}
