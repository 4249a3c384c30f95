//! What people do by hand while a rollout has the repository, and how they put it right. Most would do harm without one: see
//! the controls beside the rollout tests. Knows where Lockkeeper keeps backup sets, and nothing else of it.

use super::{ALFRESCO, COPY_WITHIN, NEW, OLD, Repository, copied};
use crate::bed::{
    DB,
    host::Host,
    process::{Ran, wait_for},
};
use anyhow::{Context as _, Result, bail};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// Until members are stopped and the database is dumped.
const BACKUP_WITHIN: Duration = Duration::from_secs(300);
/// The dump in a set.
const DUMP: &str = "database.dump";
/// Nobody finds this member by the product's own port, and it finds nobody.
const APART: &str = "table inet apart {
  chain in {
    type filter hook input priority 0;
    tcp dport 5701 drop
  }
  chain away {
    type filter hook output priority 0;
    tcp dport 5701 drop
  }
}
";

impl Repository {
    /// Somebody takes everything along: a file of the old release lies over the new one's, on one member.
    pub fn mix_the_releases(&self) -> Result<()> {
        let opt = self.nodes.members[1].directory().join("opt/alfresco");
        fs::copy(opt.join(OLD).join("VERSION"), opt.join(NEW).join("VERSION"))?;
        Ok(())
    }

    /// The new release is as on the others again.
    pub fn part_the_releases(&self) -> Result<()> {
        let version = Path::new("opt/alfresco").join(NEW).join("VERSION");
        let [right, wrong] = [0_usize, 1].map(|at| self.nodes.members[at].directory().join(&version));
        fs::copy(right, wrong)?;
        Ok(())
    }

    /// Somebody corrects something in the database after this rollout's backup. There must be no backup of an earlier rollout.
    pub fn write_after_the_backup(&self) -> Result<()> {
        wait_for("a backup set", BACKUP_WITHIN, || Ok(self.sets()?.pop()))?;
        self.nodes.postgres.ask(ALFRESCO.name, "insert into alf_server values ('10.77.0.99')").map(drop)
    }

    /// All servers lose their power for a moment. Answers whose application runs again.
    pub fn restart_the_servers(&self) -> Result<Vec<&str>> {
        let members = &self.nodes.members;
        members.iter().try_for_each(|host| ALFRESCO.control(host, &["boot"]))?;
        let runs = members.iter().filter(|host| ALFRESCO.control(host, &["status"]).is_ok());
        Ok(runs.map(Host::name).collect())
    }

    /// Somebody follows the vendor's list to the letter on the next node: its content store is emptied and its database is
    /// deleted, and every node has the same ones. Answers what came of the latter.
    pub fn delete_the_data_again(&self) -> Result<Ran> {
        fs::remove_dir_all(self.nodes.store().join(NEW).join("alf_data/contentstore"))?;
        let (login, password) = ALFRESCO.login;
        let (server, password) = (DB.to_string(), format!("PGPASSWORD={password}"));
        let statement = format!("drop database {}", ALFRESCO.name);
        let words =
            ["env", &password, "psql", "-h", &server, "-U", login, "-d", "postgres", "-c", &statement];
        self.nodes.members[1].run(COPY_WITHIN, &words)
    }

    /// Somebody puts an earlier rollout's dump into the latest backup, whose content files stay.
    pub fn mix_two_backups(&self) -> Result<()> {
        let sets = self.sets()?;
        let [other, .., tonight] = sets.as_slice() else { bail!("there are no two backup sets: {sets:?}") };
        let beside = tonight.with_file_name(other.file_name().context("a set has a name")?);
        if beside != *other {
            // Another member took it.
            copied(other, &beside)?;
        }
        fs::rename(tonight.join(DUMP), right_dump(tonight))?;
        fs::copy(other.join(DUMP), tonight.join(DUMP))?;
        Ok(())
    }

    /// Undoes [`Self::mix_two_backups`].
    pub fn part_the_backups(&self) -> Result<()> {
        let tonight = self.sets()?.pop().context("a backup set")?;
        Ok(fs::rename(right_dump(&tonight), tonight.join(DUMP))?)
    }

    /// Somebody tidies up on one member before the new release has proven itself.
    pub fn delete_the_old_release(&self) -> Result<()> {
        Ok(fs::remove_dir_all(self.old_release(2))?)
    }

    /// It is installed again, as on the others.
    pub fn install_the_old_release(&self) -> Result<()> {
        copied(&self.old_release(0), &self.old_release(2))
    }

    /// Somebody's firewall closes the port at which members find each other, to and from this one.
    pub fn keep_apart(&self, member: &str) -> Result<()> {
        let host = self.host(member)?;
        fs::write(host.directory().join("opt/apart.nft"), APART)?;
        host.run(COPY_WITHIN, &["nft", "-f", "/opt/apart.nft"])?.ok().map(drop)
    }

    /// It is open again.
    pub fn let_together(&self, member: &str) -> Result<()> {
        self.host(member)?.run(COPY_WITHIN, &["nft", "delete", "table", "inet", "apart"])?.ok().map(drop)
    }

    /// What somebody does who has a member restarted behind such a firewall: it answers, and works alone.
    pub fn restart_one_apart(&self, member: &str) -> Result<()> {
        let host = self.host(member)?;
        ALFRESCO.control(host, &["stop"])?;
        self.keep_apart(member)?;
        ALFRESCO.bring_up(host)
    }

    fn host(&self, member: &str) -> Result<&Host> {
        self.nodes.members.iter().find(|host| host.name() == member).context("a member")
    }

    fn old_release(&self, at: usize) -> PathBuf {
        self.nodes.members[at].directory().join("opt/alfresco").join(OLD)
    }

    /// Whole backup sets as they lie on the members, the oldest first.
    fn sets(&self) -> Result<Vec<PathBuf>> {
        let mut sets = Vec::new();
        for host in &self.nodes.members {
            // Whoever took none has no such directory.
            let Ok(entries) = fs::read_dir(host.directory().join("lib/lockkeeper/backups")) else { continue };
            for entry in entries {
                let entry = entry?;
                // One that is being made has another name.
                if entry.file_name().to_string_lossy().starts_with("lk-") && entry.path().is_dir() {
                    let made = fs::metadata(entry.path().join("manifest.json"))?.modified()?;
                    sets.push((made, entry.path()));
                }
            }
        }
        sets.sort();
        Ok(sets.into_iter().map(|(_, set)| set).collect())
    }
}

/// Where the right dump waits meanwhile: beside its set, in which every file counts.
fn right_dump(set: &Path) -> PathBuf {
    set.with_extension("dump")
}
