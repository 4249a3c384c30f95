//! The free disk space of a server on another host. PostgreSQL has no function for it, but runs `df` for a superuser or a member of
//! `pg_execute_server_program`.

use crate::{
    Answer, DatabaseCode,
    engines::postgres::{
        ConnectedServers, Postgres,
        fencing_table::ServerSession,
        session::{PostgresSession, Purpose},
    },
    trial::disks::{
        measured::{Measured, Meter, Volume},
        numbers,
    },
};
use async_trait::async_trait;

const MAY_RUN: &str = "select pg_has_role('pg_execute_server_program', 'usage')::text";

/// The bytes that the session's database has outside of its own tablespace.
const ELSEWHERE: &str = "
    select s.spcname::text, coalesce(sum(pg_relation_size(c.oid)), 0)::text
    from pg_class c join pg_tablespace s on s.oid = c.reltablespace where not c.relisshared group by 1";

/// The directory of the tablespace `$1`. The server runs programs in its data directory, so the command needs nobody's text.
const DIRECTORY: &str = "
    select case spcname when 'pg_default' then 'base/' else 'pg_tblspc/' || oid || '/' end from pg_tablespace where spcname = $1";

struct Df {
    server: PostgresSession,
    /// Each with the bytes that a copy puts there.
    directories: Vec<(String, u64)>,
}

#[async_trait]
impl Meter for Df {
    async fn volumes(&self) -> Answer<Vec<Volume>> {
        let names: Vec<&str> = self.directories.iter().map(|(name, _)| name.as_str()).collect();
        let run = format!(
            "delete from pg_temp.lk_df; copy pg_temp.lk_df (line) from program 'df -Pk {}'",
            names.join(" ")
        );
        self.server.run(&run).await?;
        let lines = self.server.column("select line from pg_temp.lk_df order by n offset 1", &[]).await?;
        let volumes: Vec<Volume> = lines
            .iter()
            .zip(&self.directories)
            .filter_map(|(line, (_, needed))| volume(line, *needed))
            .collect();
        if volumes.len() != names.len() {
            return Err(DatabaseCode::QueryShape.refuse(format!("df printed {lines:?}")));
        }
        Ok(volumes)
    }
}

/// Reads a line in the POSIX format. The device and the mount point may have spaces.
fn volume(line: &str, needed: u64) -> Option<Volume> {
    let (figures, mount) = line.split_once("% ")?;
    let kibibytes = figures.split_whitespace().rev().skip(1).take(3).map(str::to_owned);
    let [free, _used, size] = numbers(kibibytes).ok()?.map(|count| count.saturating_mul(1024));
    Some(Volume { mount: mount.trim().to_owned(), free, size, needed })
}

impl Postgres {
    /// The disks that would take a copy; none if they are this host's, or cannot be measured.
    pub(in crate::engines::postgres) async fn measured(
        &self,
        found: &ConnectedServers,
        storage: &super::Storage,
    ) -> Option<Measured> {
        if storage.here.is_some() {
            return None;
        }
        let (instance, login) = found.copies();
        let server = ServerSession::open(instance, login, Purpose::FencingTable).await.ok()?.session;
        if server.value(MAY_RUN, &[]).await.ok()? != "true" {
            return None;
        }
        // How much of its WAL the server will keep is not known, so that disk is only watched.
        let (mut directories, mut rest) = (vec![("pg_wal/".to_owned(), 0)], storage.bytes);
        for [tablespace, bytes] in self.inspector(found).await.ok()?.texts(ELSEWHERE).await.ok()? {
            let bytes = bytes.parse().ok()?;
            rest = rest.saturating_sub(bytes);
            directories.push((server.value(DIRECTORY, &[&tablespace]).await.ok()?, bytes));
        }
        directories.push((server.value(DIRECTORY, &[&storage.tablespace]).await.ok()?, rest));
        // No measurement shall wait for a standby.
        server
            .run("set synchronous_commit = off; create temporary table lk_df (n bigserial, line text)")
            .await
            .ok()?;
        Measured::by(Df { server, directories }, instance.to_string()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_spaces_do_not_shift_the_figures() {
        let expected = Volume { mount: "/mnt/pg 15".into(), free: 3072, size: 10_240, needed: 1 };
        assert_eq!(volume("nas:/share 2   10  7   3  70% /mnt/pg 15", 1), Some(expected));
        assert_eq!(volume("none 0 0 0 - /data", 1), None);
    }
}
