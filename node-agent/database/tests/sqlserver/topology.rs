//! What several scripted servers have together: a publication, an availability group, and each one's Agent jobs. It follows Microsoft's
//! manual on the procedures of replication, `ALTER AVAILABILITY GROUP` and automatic seeding, and knows statements by their words.

use super::{shelf::Shelf, world::Reply};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};

/// The server that publishes, or is the primary.
pub const FIRST: &str = "SQL1";
/// Its subscriber, or its secondary.
pub const SECOND: &str = "SQL2";

/// A job with a step in the application's database.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Job {
    pub enabled: bool,
    pub runs: bool,
}

/// The job of the Merge or Distribution Agent. By default it has an hourly schedule, which no test lives to see.
#[derive(Debug, Clone, Copy, Default)]
pub struct Carrier {
    /// The job is at the subscriber.
    pub pulls: bool,
    pub continuous: bool,
    pub disabled: bool,
    pub runs: bool,
    /// SQL Server Agent is not running.
    pub service_stopped: bool,
    /// How often somebody has started it.
    pub starts: u32,
}

/// The secondary's database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secondary {
    Synchronized,
    /// What leaving the group makes of it.
    Restoring,
    /// Somebody has made it a database of its own.
    Recovered,
    Missing,
}

#[derive(Debug)]
pub struct Group {
    pub primary: &'static str,
    pub has_database: bool,
    pub secondary: Secondary,
    pub automatic_seeding: bool,
    /// A restored database has no chain of backups.
    pub needs_backup: bool,
}

#[derive(Default)]
pub struct Topology {
    pub merge: bool,
    /// What there is of `published`, `publication`, `subscription`, and `subscribed` at the subscriber.
    pub made: BTreeSet<&'static str>,
    pub articles: BTreeSet<String>,
    /// The rows of each table, by server.
    pub tables: BTreeMap<&'static str, BTreeMap<String, u64>>,
    pub carrier: Carrier,
    /// Whether replication's agents stand still.
    pub stalled: bool,
    /// Whether replication has added the `rowguid` columns.
    pub own_rowguid: bool,
    /// Whether there is one more subscriber.
    pub third_site: bool,
    /// Rows that are on their way.
    pub pending: u64,
    /// Rows that will never arrive.
    pub lost: u64,
    pub jobs: BTreeMap<String, Job>,
    pub group: Option<Group>,
    /// Called before each statement, with the name of its server.
    pub before: Option<Before>,
    /// How many statements have written the table `record`.
    updates: u64,
    /// How often replication has changed the dates of the tables that it publishes.
    alterations: u64,
    validating: bool,
    merges: u32,
    /// `lockkeeper.dbo.switched_1` of each server: rollout and note by setting.
    notes: BTreeMap<&'static str, BTreeMap<String, Vec<String>>>,
}

pub type Before = Arc<dyn Fn(&mut Topology, &'static str, &mut Shelf) + Send + Sync>;

/// A server's name, and what it shares.
pub type Seat = (&'static str, Arc<Mutex<Topology>>);

pub fn rows<const N: usize>(all: impl IntoIterator<Item = [impl ToString; N]>) -> Reply {
    Reply::Rows(all.into_iter().map(|row| row.iter().map(ToString::to_string).collect()).collect())
}

fn done() -> Reply {
    Reply::Rows(Vec::new())
}

/// The literal that follows these words.
pub fn literal(sql: &str, words: &str) -> String {
    let (_, rest) = sql.split_once(words).unwrap_or_else(|| panic!("{words} in {sql}"));
    let marked = rest.strip_prefix("N'").unwrap().replace("''", "\0");
    marked.split('\'').next().unwrap().replace('\0', "'")
}

impl Topology {
    /// `record` is published. Only the subscriber has an archive.
    pub fn replicated(merge: bool) -> Self {
        let tables =
            |archived| [("[dbo].[record]".to_owned(), 3), ("[dbo].[archive]".to_owned(), archived)].into();
        Self {
            merge,
            made: ["published", "publication", "subscription", "subscribed"].into(),
            articles: ["[dbo].[record]".to_owned()].into(),
            tables: [(FIRST, tables(0)), (SECOND, tables(7))].into(),
            ..Self::default()
        }
    }

    pub fn in_group() -> Self {
        let group = Group {
            primary: FIRST,
            has_database: true,
            secondary: Secondary::Synchronized,
            automatic_seeding: true,
            needs_backup: false,
        };
        Self { group: Some(group), ..Self::default() }
    }

    pub fn write(&mut self) {
        self.updates += 1;
        *if self.made.contains("subscription") { &mut self.pending } else { &mut self.lost } += 1;
    }

    pub fn answer(&mut self, server: &'static str, shelf: &mut Shelf, sql: &str) -> Option<Reply> {
        if let Some(before) = self.before.clone() {
            before(self, server, shelf);
        }
        if sql.contains("@@servername") {
            return Some(rows([[server]]));
        }
        if sql == "select version from dbo.product" {
            return Some(rows([[&shelf.databases["appdb"].content]]));
        }
        if sql.contains("u.database_id = db_id(N'appdb')") {
            let content = format!("index 1.1 {}", shelf.databases["appdb"].content);
            let updates =
                (!sql.contains("o.name <> N'record'")).then(|| format!("index 2.1 {}", self.updates));
            let dates = sql.contains("modify_date").then(|| format!("object 2 {}", self.alterations));
            return Some(rows([content].into_iter().chain(updates).chain(dates).map(|line| [line])));
        }
        if sql.contains("lockkeeper.dbo.switched_1") {
            return Some(self.note(server, sql));
        }
        self.carrier_job(server, sql)
            .or_else(|| self.job(server, sql))
            .or_else(|| self.availability(server, sql))
            .or_else(|| self.replication(server, sql))
    }

    fn note(&mut self, server: &'static str, sql: &str) -> Reply {
        if sql.starts_with("select count(*)") {
            return rows([[u8::from(self.notes.contains_key(server))]]);
        }
        if sql.contains("create table") {
            self.notes.entry(server).or_default();
            return done();
        }
        let Some(notes) = self.notes.get_mut(server) else { return Reply::Error(208) };
        let setting = literal(sql, "setting = ");
        if sql.starts_with("select") {
            return Reply::Rows(notes.get(&setting).cloned().into_iter().collect());
        }
        notes.remove(&setting);
        if sql.starts_with("update") {
            notes.insert(setting, vec![literal(sql, "rollout = "), literal(sql, "note = ")]);
        }
        done()
    }

    /// Every server also has a job for another database, and one for a database of the same name at another publisher.
    fn carrier_job(&mut self, server: &'static str, sql: &str) -> Option<Reply> {
        let carrier = &mut self.carrier;
        let is_here = self.made.contains("subscription") && carrier.pulls == (server == SECOND);
        if sql.contains("t.command") {
            let flag = |is: bool| u8::from(is).to_string();
            let job = |id: &str, command: &str, enabled, runs| {
                let [id, name, command] = [id, id, command].map(str::to_owned);
                [id, name, command, flag(enabled), flag(runs), flag(!carrier.service_stopped)]
            };
            let mode = if carrier.continuous { " -Continuous" } else { "" };
            let command = format!(
                "-Publisher [{FIRST}] -PublisherDB [appdb] -Publication [p] -Subscriber [{SECOND}]{mode}"
            );
            let others = [
                job("other", "-Publisher [SQL1] -PublisherDB [appdb2] -SubscriberDB [appdb]", true, false),
                job(
                    "foreign",
                    "-Publisher SQL9 -PublisherDB appdb -Distributor SQL1 -Continuous",
                    true,
                    false,
                ),
            ];
            let own = is_here.then(|| job("carrier", &command, !carrier.disabled, carrier.runs));
            return Some(rows(others.into_iter().chain(own)));
        }
        sql.contains("sp_start_job").then(|| {
            if !is_here || literal(sql, "@job_id = ") != "carrier" {
                // It shows in the count.
                carrier.starts += 100;
                return Reply::Error(14262);
            }
            if carrier.runs || carrier.service_stopped {
                return Reply::Error(22022);
            }
            (carrier.runs, carrier.starts) = (true, carrier.starts + 1);
            done()
        })
    }

    /// Whether the agent has made a run since this was last asked.
    fn has_carried(&mut self) -> bool {
        let has = self.carrier.runs && !self.stalled;
        self.carrier.runs &= self.carrier.continuous || !has;
        has
    }

    fn job(&mut self, server: &'static str, sql: &str) -> Option<Reply> {
        let jobs = self.jobs.iter().filter(|_| server == FIRST);
        if sql.contains("sysjobactivity") {
            let flag = |is: bool| u8::from(is).to_string();
            return Some(rows(jobs.map(|(name, job)| {
                [format!("id {name}"), name.clone(), flag(job.enabled), flag(job.runs)]
            })));
        }
        if sql.contains("N'replication to others'") {
            let mut writers: Vec<_> =
                jobs.filter(|(_, job)| job.enabled).map(|(name, _)| format!("job {name}")).collect();
            let (part, told) = if server == FIRST { ("published", "to") } else { ("subscribed", "from") };
            writers.extend(self.made.contains(part).then(|| format!("replication {told} others")));
            return Some(rows(writers.into_iter().map(|writer| [writer, String::new()])));
        }
        sql.contains("sp_update_job").then(|| {
            if let Some(job) = self.jobs.get_mut(&literal(sql, "@job_id = ")["id ".len()..]) {
                job.enabled = sql.ends_with("@enabled = 1");
            }
            done()
        })
    }

    fn availability(&mut self, server: &'static str, sql: &str) -> Option<Reply> {
        let group = self.group.as_mut()?;
        let is_primary = server == group.primary;
        let reply = if sql.contains("is_cdc_enabled") {
            rows([["", if group.has_database { "belongs to an availability group" } else { "" }]])
        } else if sql.contains("r.replica_id = d.replica_id") {
            rows(group.has_database.then_some(["AG 1"]))
        } else if sql.contains("s.role") {
            rows([[if is_primary { 1 } else { 2 }]])
        } else if sql.contains("seeding_mode_desc") {
            let health = if group.secondary == Secondary::Synchronized { "2" } else { "" };
            rows([[SECOND, health, if group.automatic_seeding { "AUTOMATIC" } else { "MANUAL" }]])
        } else if sql.contains("state = 1 and replica_id is null") {
            rows(
                (group.secondary != Secondary::Missing)
                    .then_some([u8::from(group.secondary == Secondary::Restoring)]),
            )
        } else if sql == "drop database [appdb]" && !is_primary {
            group.secondary = Secondary::Missing;
            done()
        } else if sql.starts_with("alter availability group") && !is_primary {
            Reply::Error(41190)
        } else if sql == "alter availability group [AG 1] remove database [appdb]" {
            group.has_database = false;
            if group.secondary == Secondary::Synchronized {
                group.secondary = Secondary::Restoring;
            }
            done()
        } else if sql == "alter availability group [AG 1] add database [appdb]" {
            if group.needs_backup {
                return Some(Reply::Error(1475));
            }
            group.has_database = true;
            // Seeding fails where there is a database of that name.
            if group.secondary == Secondary::Missing && group.automatic_seeding {
                group.secondary = Secondary::Synchronized;
            }
            done()
        } else if sql.contains("alter database [appdb] set single_user") && group.has_database {
            Reply::Error(1468)
        } else {
            group.needs_backup |= sql.contains("modify name = [appdb]");
            group.needs_backup &= !sql.starts_with("backup database [appdb]") || sql.contains("copy_only");
            return None;
        };
        Some(reply)
    }

    fn replication(&mut self, server: &'static str, sql: &str) -> Option<Reply> {
        let tables = self.tables.get(server)?.clone();
        let subscribed = self.made.contains("subscription");
        let sites = [(SECOND, subscribed), ("SQL3", self.third_site)]
            .into_iter()
            .filter(|(_, is)| *is)
            .map(|(site, _)| site);
        let reply = if sql.contains("N'a publication'") {
            let part = if server == FIRST { "published" } else { "subscribed" };
            rows(self.made.contains(part).then_some([part]))
        } else if sql.contains("s.subscription_type") {
            rows(
                sites
                    .filter(|_| !self.merge)
                    .map(|site| ["p", site, "appdb", if self.carrier.pulls { "1" } else { "0" }]),
            )
        } else if sql.contains("is_distributor") {
            rows([["distribution"]])
        } else if sql.contains("sp_replmonitorsubscriptionpendingcmds") {
            let kind = u8::from(self.carrier.pulls);
            let is_known =
                sql.ends_with(&format!("N'{FIRST}', N'appdb', N'p', N'{SECOND}', N'appdb', {kind}"));
            if is_known { rows([[self.pending, self.pending / 10]]) } else { Reply::Error(14055) }
        } else if sql.contains("sp_showpendingchanges") {
            let (to, deletes, others) =
                if server == FIRST { (SECOND, 0, self.pending) } else { (FIRST, 1, 0) };
            rows([[to, "p", "appdb", "1", "record", &deletes.to_string(), &others.to_string()]])
        } else if sql.contains("dbo.syspublications") {
            rows(sites.filter(|_| !self.merge).map(|site| ["p", site, "appdb"]))
        } else if sql.contains("attempted_validate") {
            if self.merge && self.has_carried() && std::mem::take(&mut self.validating) {
                (self.merges, self.pending) = (self.merges + 1, 0);
            }
            let merges = self.merges.to_string();
            rows(sites.filter(|_| self.merge).map(|site| ["p", site, "appdb", &merges]))
        } else if sql.contains("preserve_rowguidcol") {
            rows(self.own_rowguid.then_some(["record"]))
        } else if sql.contains("sp_validatemergepublication") {
            self.validating = true;
            done()
        } else if sql.contains("sp_posttracertoken") {
            rows([[-2_147_483_641]])
        } else if sql.contains("sp_helptracertokenhistory") {
            let has_arrived = self.has_carried();
            self.pending *= u64::from(!has_arrived);
            let latency = if has_arrived { "1" } else { "" };
            rows([["0", SECOND, "appdb", latency, latency]])
        } else if sql.starts_with("select quotename(schema_name") {
            let wanted =
                |table: &&String| !sql.contains("is_merge_published = 0") || !self.articles.contains(*table);
            rows(tables.keys().filter(wanted).map(|table| [table]))
        } else if let Some(table) = sql.strip_prefix("select count_big(*) as held from [appdb].") {
            rows([[tables[table]]])
        } else if sql.starts_with("exec sp_") && !sql.contains("applock") {
            sql.lines().find_map(|call| self.call(server, call).err()).map_or_else(done, Reply::Error)
        } else {
            return None;
        };
        Some(reply)
    }

    /// A procedure of `off.sql` or `on.sql`, refused in the orders that the manual refuses.
    fn call(&mut self, server: &'static str, call: &str) -> Result<(), u32> {
        let procedure = call.split_whitespace().nth(1).unwrap().replace("merge", "");
        let (wants, lacks, adds, drops): (_, _, &[_], _) = match procedure.as_str() {
            "sp_replicationdboption" if call.contains("'true'") => ("", "", &["published"], ""),
            "sp_replicationdboption" => ("", "publication", &[], "published"),
            "sp_addpublication" => ("published", "publication", &["publication"], ""),
            "sp_addpushsubscription_agent" => ("subscription", "", &[], ""),
            "sp_addarticle" | "sp_addpublication_snapshot" | "sp_startpublication_snapshot" => {
                ("publication", "", &[], "")
            }
            "sp_addsubscription" => ("publication", "subscription", &["subscription", "subscribed"], ""),
            "sp_dropsubscription" => ("subscription", "", &[], "subscription"),
            "sp_droppublication" => ("publication", "subscription", &[], "publication"),
            "sp_subscription_cleanup" => ("", "subscription", &[], "subscribed"),
            _ => return Err(2812),
        };
        let at_subscriber = drops == "subscribed";
        if at_subscriber != (server == SECOND)
            || !wants.is_empty() && !self.made.contains(wants)
            || self.made.contains(lacks)
        {
            return Err(14013);
        }
        if procedure == "sp_addarticle" {
            let table = format!("[dbo].[{}]", literal(call, "@source_object = "));
            if !self.tables[FIRST].contains_key(&table) {
                return Err(14027);
            }
            self.articles.insert(table);
        }
        match drops {
            "subscription" => self.lost += std::mem::take(&mut self.pending),
            "publication" => self.articles.clear(),
            _ => {}
        }
        self.alterations += 1;
        self.made.remove(drops);
        self.made.extend(adds);
        Ok(())
    }
}
