//! The publications of a database, merge or transactional. They are dropped once every row has arrived, and created again without a
//! snapshot, which would clear what only a subscriber has. Rows written in between never arrive.
//!
//! The site's scripts drop and create them: the catalog has no passwords of replication's agents. The waiting follows "Quiesce a
//! replication topology" in Microsoft's manual. Updatable and peer-to-peer subscriptions are not waited for.

use super::{
    super::{
        Found, MsSql, SqlServer,
        session::SqlServerSession,
        sql::{literal, name},
    },
    OFF, ON,
    agents::{self, Agent, Started},
    backlog,
    notes::{self, Note},
    refuse,
    script::{Batch, Script},
    server_name,
};
use crate::{Answer, DatabaseCode, advisory::fencing_table::AdminServer, shared::purpose::Purpose};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    cluster::{DatabaseSpec, ServerSetting},
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::Duration,
};

/// What the catalog still shows of replication; the same keeps a database from being locked.
const SHOWN: &str = "
    select N'a publication' from sys.databases where name = db_name() and (is_published = 1 or is_merge_published = 1)
    union all select distinct N'a subscription' from sys.objects o join sys.partitions p on p.object_id = o.object_id
    where p.index_id in (0, 1) and p.rows > 0
        and o.name in (N'sysmergepublications', N'sysmergesubscriptions', N'MSreplication_subscriptions')";

/// Publication, subscriber and database; a publication of snapshots has nothing under way.
const TRANSACTIONAL: &str = "
    if object_id(N'dbo.syssubscriptions') is not null select distinct p.name, s.srvname, s.dest_db from dbo.syspublications p
    join dbo.sysarticles a on a.pubid = p.pubid join dbo.syssubscriptions s on s.artid = a.artid where s.srvid >= 0 and p.repl_freq = 0";

/// The same, and when each was last validated.
const MERGE: &str = "
    if object_id(N'dbo.sysmergesubscriptions') is not null
    select p.name, s.subscriber_server, s.db_name, convert(nvarchar(30), s.attempted_validate, 126) from dbo.sysmergepublications p
    join dbo.sysmergesubscriptions s on s.pubid = p.pubid where p.publisher_db = db_name() and s.subid <> s.pubid and s.status <> 2";

/// Tables whose `rowguid` column replication has added, and would drop.
const OWN_ROWGUID: &str = "
    if object_id(N'dbo.sysmergearticles') is not null select name from dbo.sysmergearticles where type = 10 and preserve_rowguidcol = 0";

const TABLES: &str = "select quotename(schema_name(schema_id)) + N'.' + quotename(name) from sys.tables where is_ms_shipped = 0";
const UNPUBLISHED: &str = " and is_published = 0 and is_replicated = 0 and is_merge_published = 0";

/// Two merges with everybody bring every row, and a third one what the solving of conflicts has changed.
const MERGES: u32 = 3;

const ASK_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Stage {
    /// Nothing is dropped yet.
    #[default]
    Delivering,
    Dropping,
    Creating,
    /// `on.sql` has run to its end.
    Created,
}

#[derive(Default, Serialize, Deserialize)]
struct Progress {
    stage: Stage,
    /// The publisher's tables before the migration.
    tables: BTreeSet<String>,
    /// How many subscriptions it had.
    subscriptions: usize,
    /// The rows of every table at every site, just before `on.sql`.
    rows: BTreeMap<String, u64>,
    /// Subscribers that are being waited for.
    behind: Vec<String>,
}

impl Note for Progress {
    const OF: ServerSetting = ServerSetting::Publications;
}

/// The publisher or a subscriber.
struct Site {
    /// Its name in the cluster file.
    name: String,
    adapter: SqlServer,
    found: Found,
    /// In its database.
    session: SqlServerSession,
    /// What `:connect` may call it, in lower case.
    aliases: Vec<String>,
}

impl Site {
    async fn new(name: String, adapter: SqlServer, found: Found, purpose: Purpose) -> Answer<Self> {
        let session = adapter.inside(&found, &adapter.spec.name, purpose).await?;
        let written = adapter.spec.instances.iter().map(|instance| instance.replace(':', ","));
        let names = [name.clone(), server_name(&session).await?, found.server.instance.host.clone()];
        let aliases = names.into_iter().chain(written).map(|alias| alias.to_lowercase()).collect();
        Ok(Self { name, adapter, found, session, aliases })
    }

    /// With the options that sqlcmd has, which the procedures of replication expect.
    async fn for_script(&self) -> Answer<SqlServerSession> {
        let session = self.adapter.inside(&self.found, &self.adapter.spec.name, Purpose::Restore).await?;
        session.run("set xact_abort off; set lock_timeout -1; set quoted_identifier on").await?;
        Ok(session)
    }
}

pub(super) struct Publications<'a> {
    scripts: &'a Path,
    publisher: Site,
    subscribers: Vec<Site>,
}

impl SqlServer {
    /// Refuses while a site cannot be reached.
    pub(super) async fn publications(&self, found: Found, purpose: Purpose) -> Answer<Publications<'_>> {
        let declared = self.spec.access.switched.replication.as_ref();
        let declared = declared.ok_or_else(|| refuse(format!("{} has no `replication`", self.name)))?;
        let mut subscribers = Vec::new();
        for (label, site) in declared.subscribers.clone() {
            let adapter = self.elsewhere(|spec| DatabaseSpec {
                instances: site.instances,
                name: site.name,
                admin: site.admin,
                tls: site.tls,
                ..spec
            });
            let found = adapter.server(purpose).await?;
            subscribers.push(Site::new(label.to_string(), adapter, found, purpose).await?);
        }
        let publisher = Site::new(self.name.to_string(), self.elsewhere(|spec| spec), found, purpose).await?;
        Ok(Publications { scripts: Path::new(&declared.scripts), publisher, subscribers })
    }
}

pub(super) async fn waits_for(server: &AdminServer<MsSql>) -> Answer<Option<String>> {
    let behind = notes::load::<Progress>(server, None).await?.unwrap_or_default().behind;
    Ok((!behind.is_empty())
        .then(|| format!("replication has not delivered everything to {}", behind.join(", "))))
}

impl Publications<'_> {
    fn sites(&self) -> impl Iterator<Item = &Site> {
        [&self.publisher].into_iter().chain(&self.subscribers)
    }

    const fn server(&self) -> &AdminServer<MsSql> {
        &self.publisher.found.server
    }

    async fn shown(&self) -> Answer<Vec<String>> {
        let mut all = Vec::new();
        for site in self.sites() {
            all.extend(
                site.session.column(SHOWN).await?.iter().map(|what| format!("{} has {what}", site.name)),
            );
        }
        Ok(all)
    }

    pub(super) async fn read(&self) -> Answer<String> {
        if self.shown().await?.is_empty() {
            return Ok(OFF.to_owned());
        }
        let begun = notes::load::<Progress>(self.server(), None).await?.is_some();
        Ok(if begun { "partly switched" } else { ON }.to_owned())
    }

    /// Publication, server and database of each.
    async fn subscriptions(&self) -> Answer<Vec<[String; 3]>> {
        let session = &self.publisher.session;
        let mut all = session.texts::<3>(TRANSACTIONAL).await?;
        all.extend(
            session
                .texts::<4>(MERGE)
                .await?
                .into_iter()
                .map(|[of, server, database, _]| [of, server, database]),
        );
        Ok(all)
    }

    /// Refuses what could be dropped, but not be brought back.
    pub(super) async fn check(&self) -> Answer<String> {
        let unlisted =
            |error: std::io::Error| refuse(format!("{} cannot be read: {error}", self.scripts.display()));
        let mut files = BTreeSet::from(["off.sql".to_owned(), "on.sql".to_owned()]);
        for entry in std::fs::read_dir(self.scripts).map_err(unlisted)? {
            let file = entry.map_err(unlisted)?.file_name().to_string_lossy().into_owned();
            files.extend((file.starts_with("on-") && file.ends_with(".sql")).then_some(file));
        }
        for file in &files {
            let script = Script::load(&self.scripts.join(file))?;
            script.batches.iter().try_for_each(|batch| self.site_of(&script, batch).map(drop))?;
            if file != "off.sql" {
                script.check_creates()?;
            }
        }
        let own = self.publisher.session.column(OWN_ROWGUID).await?;
        if !own.is_empty() {
            return Err(refuse(format!(
                "dropping the publication would drop the rowguid columns that it added, so these tables' rows could not be \
                 matched again: {}",
                own.join(", ")
            )));
        }
        let subscriptions = self.subscriptions().await?;
        let places: BTreeSet<String> = subscriptions
            .iter()
            .map(|[_, server, database]| format!("{server}/{database}").to_lowercase())
            .collect();
        if places.len() > self.subscribers.len() {
            return Err(refuse(format!(
                "`subscribers` names {} of these, and the others would keep the old schema: {}",
                self.subscribers.len(),
                Vec::from_iter(places).join(", ")
            )));
        }
        Ok(format!("subscriptions: {}; scripts: {}", subscriptions.len(), Vec::from_iter(files).join(", ")))
    }

    /// Those at a distributor on a further server are not among them.
    async fn agents(&self) -> Answer<Vec<Agent<'_>>> {
        let (publisher, mut all) = (server_name(&self.publisher.session).await?, Vec::new());
        let mut servers = BTreeSet::new();
        for site in self.sites() {
            if servers.insert(server_name(&site.session).await?) {
                let published = (publisher.as_str(), self.publisher.adapter.spec.name.as_str());
                all.extend(agents::at(&site.name, &site.session, published).await?);
            }
        }
        Ok(all)
    }

    /// Refuses stopped agents: the outage would have to wait for all that they have left behind.
    pub(super) async fn check_agents(&self) -> Answer<String> {
        let agents = self.agents().await?;
        let stopped = Vec::from_iter(agents.iter().filter_map(Agent::stopped));
        if !stopped.is_empty() {
            return Err(refuse(format!("these replication agents are stopped: {}", stopped.join(", "))));
        }
        Ok(match agents.len() {
            0 => {
                "no job of a replication agent was found, so the outage waits for their schedules".to_owned()
            }
            found => format!("replication agents that will be started: {found}"),
        })
    }

    /// What the outage would wait for now. An estimate that the server refuses is no obstacle.
    pub(super) async fn backlog(&self) -> Answer<Vec<String>> {
        let (session, mut all) = (&self.publisher.session, Vec::new());
        if !session.texts::<4>(MERGE).await?.is_empty() {
            let sessions = Vec::from_iter(self.sites().map(|site| &site.session));
            all.push(backlog::of_merges(sessions).await);
        }
        if !session.texts::<3>(TRANSACTIONAL).await?.is_empty() {
            let server = server_name(session).await?;
            all.push(backlog::of_transactions(session, &server, &self.publisher.adapter.spec.name).await);
        }
        let unknown = |refusal: crate::Refusal| format!("the backlog is not known: {}", refusal.text);
        Ok(all.into_iter().map(|told| told.unwrap_or_else(unknown)).collect())
    }

    fn site_of(&self, script: &Script, batch: &Batch) -> Answer<&Site> {
        let Some(server) = &batch.server else { return Ok(&self.publisher) };
        let wanted = server.to_lowercase();
        let named = self.sites().find(|site| site.name == wanted);
        // One server may hold several of them. A script's `use` then chooses the database, as it does under sqlcmd.
        let site = named.or_else(|| {
            self.subscribers.iter().chain([&self.publisher]).find(|site| site.aliases.contains(&wanted))
        });
        site.ok_or_else(|| {
            let known: Vec<&str> = self.sites().map(|site| site.name.as_str()).collect();
            refuse(format!(
                "{} connects to {server}; name one of these or its server: {}",
                script.name,
                known.join(", ")
            ))
        })
    }

    /// Answers the errors of its batches. Unless it `goes_on`, it ends with the first.
    async fn run(&self, script: &Script, goes_on: bool) -> Answer<Vec<String>> {
        let (mut errors, mut open) = (Vec::new(), None);
        for batch in &script.batches {
            let session = match open.take() {
                Some((server, session)) if server == &batch.server => session,
                _ => self.site_of(script, batch)?.for_script().await?,
            };
            match session.run(&batch.text).await {
                Ok(()) => {}
                Err(lost) if lost.code == DatabaseCode::Unreachable => return Err(lost),
                Err(refusal) => {
                    errors.push(format!("{}, line {}: {}", script.name, batch.line, refusal.text))
                }
            }
            if !goes_on && !errors.is_empty() {
                break;
            }
            open = Some((&batch.server, session));
        }
        Ok(errors)
    }

    /// What an earlier attempt has dropped is an error by now, so only the catalog counts.
    async fn run_off(&self) -> Answer<()> {
        let errors = self.run(&Script::load(&self.scripts.join("off.sql"))?, true).await?;
        let shown = self.shown().await?;
        if shown.is_empty() {
            return Ok(());
        }
        Err(refuse(format!("off.sql does not drop everything: {}", [shown, errors].concat().join("; "))))
    }

    /// Whether anybody is behind. If so it starts the agents, and gives them a moment.
    async fn catch_up(
        &self,
        work: &Work,
        progress: &mut Progress,
        started: &mut Started,
        behind: Vec<String>,
    ) -> Answer<bool> {
        if progress.behind != behind {
            progress.behind = behind;
            notes::save(self.server(), work, progress).await?;
        }
        if !progress.behind.is_empty() {
            started.start_idle(&self.agents().await?).await?;
            tokio::time::sleep(ASK_EVERY).await;
        }
        Ok(!progress.behind.is_empty())
    }

    /// Waits until every row has arrived. A tracer token comes behind all that was written. Merge has none, but a validation is the
    /// last thing that a merge does; its result does not count, since subscribers may have rows of their own.
    async fn deliver(&self, work: &Work, progress: &mut Progress) -> Answer<()> {
        let session = &self.publisher.session;
        let transactional = session.texts::<3>(TRANSACTIONAL).await?;
        for publication in BTreeSet::from_iter(transactional.iter().map(|[name, ..]| literal(name))) {
            let post =
                format!("declare @id int; exec sys.sp_posttracertoken {publication}, @id output; select @id");
            let token: i32 =
                session.value(&post).await?.parse().map_err(|_| refuse("no tracer token was posted"))?;
            let mut started = Started::default();
            loop {
                let history = session
                    .texts::<5>(&format!("exec sys.sp_helptracertokenhistory {publication}, {token}"))
                    .await?;
                let mut behind: Vec<String> = history
                    .iter()
                    .filter(|[.., latency, _]| latency.is_empty())
                    .map(|[_, server, database, ..]| format!("{server}/{database}"))
                    .collect();
                behind.extend(history.is_empty().then(|| "the distributor".to_owned()));
                if !self.catch_up(work, progress, &mut started, behind).await? {
                    break;
                }
            }
        }
        for _ in 0..MERGES {
            let before = session.texts::<4>(MERGE).await?;
            for publication in BTreeSet::from_iter(before.iter().map(|[name, ..]| literal(name))) {
                session.run(&format!("exec sys.sp_validatemergepublication {publication}, 1")).await?;
            }
            let mut started = Started::default();
            loop {
                let now = session.texts::<4>(MERGE).await?;
                let unmerged = now.iter().filter(|row| before.contains(row));
                let behind =
                    unmerged.map(|[_, server, database, _]| format!("{server}/{database}")).collect();
                if !self.catch_up(work, progress, &mut started, behind).await? {
                    break;
                }
            }
        }
        Ok(())
    }

    async fn enter(&self, work: &Work, progress: &mut Progress, stage: Stage) -> Answer<()> {
        (progress.stage, progress.behind) = (stage, Vec::new());
        notes::save(self.server(), work, progress).await
    }

    pub(super) async fn remove(&self, work: &Work) -> Answer<String> {
        let mut progress: Progress = notes::load(self.server(), Some(work)).await?.unwrap_or_default();
        // At any later stage no member has run since everything arrived.
        if progress.stage == Stage::Delivering {
            self.check().await?;
            progress.tables = self.publisher.session.column(TABLES).await?.into_iter().collect();
            progress.subscriptions = self.subscriptions().await?.len();
            self.deliver(work, &mut progress).await?;
        }
        progress.rows.clear();
        self.enter(work, &mut progress, Stage::Dropping).await?;
        self.run_off().await?;
        Ok(format!("everything has arrived; subscriptions dropped: {}", progress.subscriptions))
    }

    async fn rows(&self) -> Answer<BTreeMap<String, u64>> {
        let mut all = BTreeMap::new();
        for site in self.sites() {
            for table in site.session.column(TABLES).await? {
                let count =
                    format!("select count_big(*) as held from {}.{table}", name(&site.adapter.spec.name));
                let held = site.session.value(&count).await?.parse();
                let held =
                    held.map_err(|_| DatabaseCode::QueryShape.refuse(format!("{table} cannot be counted")))?;
                all.insert(format!("{table} of {}", site.name), held);
            }
        }
        Ok(all)
    }

    pub(super) async fn create(&self, version: &Version, work: &Work) -> Answer<String> {
        let mut progress: Progress = notes::load(self.server(), Some(work)).await?.unwrap_or_default();
        let is_shown = !self.shown().await?.is_empty();
        if progress.stage == Stage::Delivering && is_shown {
            notes::delete::<Progress>(self.server()).await?;
            return Ok("nothing had been dropped".to_owned());
        }
        let own = self.scripts.join(format!("on-{version}.sql"));
        let script = Script::load(&if own.exists() { own } else { self.scripts.join("on.sql") })?;
        if progress.stage != Stage::Created || !is_shown {
            script.check_creates()?;
            if is_shown {
                self.run_off().await?;
            }
            if progress.rows.is_empty() {
                progress.rows = self.rows().await?;
            }
            self.enter(work, &mut progress, Stage::Creating).await?;
            if let Some(error) = self.run(&script, false).await?.pop() {
                return Err(refuse(error));
            }
            let (had, has) = (progress.subscriptions, self.subscriptions().await?.len());
            if has < had {
                return Err(refuse(format!("{} has created {has} of {had} subscriptions", script.name)));
            }
            self.enter(work, &mut progress, Stage::Created).await?;
        }
        self.deliver(work, &mut progress).await?;
        self.none_lost(&progress).await?;
        let mut added = self.publisher.session.column(&format!("{TABLES}{UNPUBLISHED}")).await?;
        added.retain(|table| !progress.tables.contains(table));
        notes::delete::<Progress>(self.server()).await?;
        let told = format!("{} has run, rows flow and none is missing", script.name);
        if added.is_empty() {
            return Ok(told);
        }
        let added = added.join(", ");
        tracing::warn!(database = %self.publisher.name, tables = %added, "new tables are not published");
        Ok(format!("warning: new tables are not published, so their rows stay at each site: {added}\n{told}"))
    }

    async fn none_lost(&self, progress: &Progress) -> Answer<()> {
        let now = self.rows().await?;
        let fewer = progress.rows.iter().filter_map(|(table, had)| {
            let has = now.get(table).copied().unwrap_or_default();
            (has < *had).then(|| format!("{table} has {has} rows and had {had}"))
        });
        let fewer: Vec<String> = fewer.collect();
        if fewer.is_empty() {
            return Ok(());
        }
        Err(refuse(format!("creating replication has removed rows: {}", fewer.join("; "))))
    }
}
