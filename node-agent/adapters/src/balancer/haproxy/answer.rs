//! Reading HAProxy's tables by the names of their columns. Knows no sockets.

use crate::balancer::{Admin, Away, CheckCounter, ServerReading, first_line};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

/// The bits of `srv_admin_state` that somebody set: maintenance and drain. HAProxy derives the others and takes them back by
/// itself, so they are never what a server is given back to. 0x04 says only that the configuration began with `disabled`, 0x40
/// that the name came by the runtime API or by an SRV record; both stay for good and keep nobody away.
const SET_MAINT: u32 = 0x01;
const SET_DRAIN: u32 = 0x08;

/// Maintenance and drain of the server that this one tracks.
const INHERITED: u32 = 0x02 | 0x10;

/// The server's name has no address at the moment.
const UNRESOLVED: u32 = 0x20;

/// `srv_op_state` of a server that is up: warming up by its `slowstart`, and after that. 3 is up for its old clients only, as
/// the application wishes (`disable-on-404`).
const OP_UP: [u32; 2] = [1, 2];

/// The bit of `srv_check_state` and `srv_agent_state` that says the check is on. It stays while the check rests in maintenance,
/// and goes when somebody switches it off (`disable health`): then nothing would bring up again what was put down.
const CHECK_ENABLED: u32 = 0x04;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AnswerError {
    #[error("it answered {0:?}")]
    Refused(String),
    #[error("no server {0:?}")]
    NoServer(String),
    /// It has servers by SRV records, and this host is in none of them now.
    #[error("no SRV record of {0:?} now")]
    NoRecord(String),
    #[error("column {column:?} of {table:?}: found {found:?}")]
    Column { table: &'static str, column: &'static str, found: String },
}

/// One line of a table, by column.
struct Row<'a> {
    table: &'static str,
    cells: BTreeMap<&'a str, &'a str>,
}

impl<'a> Row<'a> {
    fn text(&self, column: &'static str) -> &'a str {
        self.cells.get(column).copied().unwrap_or_default()
    }

    fn number<N: std::str::FromStr>(&self, column: &'static str) -> Result<N, AnswerError> {
        let found = self.text(column);
        found.parse().map_err(|_| AnswerError::Column { table: self.table, column, found: found.to_owned() })
    }
}

/// The data rows of `answer`. The header stands behind `# `, which is no column of its own.
fn rows<'a>(
    table: &'static str,
    answer: &'a str,
    separator: char,
) -> Result<impl Iterator<Item = Row<'a>>, AnswerError> {
    let mut lines = answer.lines().skip_while(|l| !l.starts_with("# "));
    let Some(header) = lines.next().and_then(|l| l.strip_prefix("# ")) else {
        return Err(AnswerError::Refused(first_line(answer)));
    };
    let split = move |line: &'a str| -> Vec<&'a str> {
        if separator == ' ' {
            line.split_ascii_whitespace().collect()
        } else {
            line.split(separator).collect()
        }
    };
    let columns = split(header);
    Ok(lines.map(move |line| Row { table, cells: columns.iter().copied().zip(split(line)).collect() }))
}

/// The rows that `key` gives a name, by that name.
fn index<'a>(
    rows: impl Iterator<Item = Row<'a>>,
    key: impl Fn(&Row<'a>) -> Option<&'a str>,
) -> BTreeMap<&'a str, Row<'a>> {
    rows.filter_map(|row| Some((key(&row)?, row))).collect()
}

/// What `show servers state` says of one backend, read once for any number of servers.
pub struct Backend<'a> {
    name: &'a str,
    servers: BTreeMap<&'a str, Row<'a>>,
    /// Servers that SRV records fill, by the host that they have for now.
    records: BTreeMap<&'a str, &'a str>,
}

impl<'a> Backend<'a> {
    /// The backend `name` of an answer, which may tell of others too.
    pub fn read(name: &'a str, state: &'a str) -> Result<Self, AnswerError> {
        let ours = |row: &Row<'a>| (row.text("be_name") == name).then(|| row.text("srv_name"));
        let servers = index(rows("show servers state", state, ' ')?, ours);
        let filled = servers.iter().filter(|(_, row)| !matches!(row.text("srvrecord"), "" | "-"));
        let records = filled.map(|(name, row)| (row.text("srv_fqdn"), *name)).collect();
        Ok(Self { name, servers, records })
    }

    /// The line of a server: by its name, or by the host that an SRV record has put into it for now.
    fn found(&self, server: &str) -> Result<&Row<'a>, AnswerError> {
        match self.servers.get(server) {
            Some(row) => Ok(row),
            None if server.contains('.') && !self.records.is_empty() => {
                let row = self.records.get(server).and_then(|name| self.servers.get(name));
                row.ok_or_else(|| AnswerError::NoRecord(server.to_owned()))
            }
            None => Err(AnswerError::NoServer(server.to_owned())),
        }
    }

    /// What a server was told.
    pub fn told(&self, server: &str) -> Result<Admin, AnswerError> {
        self.found(server)?.number("srv_admin_state").map(set_by)
    }

    /// A server's address, and whether it gets requests. None if it has no address and port of its own.
    pub fn place(&self, server: &str) -> Option<(SocketAddr, bool)> {
        let row = self.found(server).ok()?;
        let port = row.number("srv_port").ok().filter(|port| *port > 0)?;
        let out = SET_MAINT | SET_DRAIN | INHERITED | UNRESOLVED;
        let serves = row.number::<u32>("srv_admin_state").ok()? & out == 0
            && row.number::<u32>("srv_uweight").ok()? > 0
            && OP_UP.contains(&row.number("srv_op_state").ok()?);
        Some((SocketAddr::new(row.text("srv_addr").parse().ok()?, port), serves))
    }

    /// The number of the backend, which no frontend has too.
    pub fn number(&self, server: &str) -> Result<u32, AnswerError> {
        self.found(server)?.number("be_id")
    }

    /// The same by any of its servers.
    pub fn id(&self) -> Result<u32, AnswerError> {
        self.number(self.servers.keys().next().copied().unwrap_or_default())
    }

    /// The name that commands need.
    pub fn own_name(&self, server: &str) -> Result<&'a str, AnswerError> {
        Ok(self.found(server)?.text("srv_name"))
    }

    /// Puts this table and those of `show stat` and `show servers conn` together, for each of `servers`.
    pub fn readings(
        &self,
        servers: &[&str],
        stat: &str,
        conn: &str,
    ) -> Result<Vec<ServerReading>, AnswerError> {
        let stat = index(rows("show stat", stat, ',')?, |row| {
            (row.text("pxname") == self.name).then(|| row.text("svname"))
        });
        let conn = index(rows("show servers conn", conn, ' ')?, |row| {
            row.text("bkname/svname").strip_prefix(self.name)?.strip_prefix('/')
        });
        let one = |server: &&str| {
            let state = self.found(server)?;
            let name = state.text("srv_name");
            let rows = stat.get(name).zip(conn.get(name));
            let (stat, conn) = rows.ok_or_else(|| AnswerError::NoServer(name.to_owned()))?;
            reading(state, stat, conn)
        };
        servers.iter().map(one).collect()
    }
}

const fn set_by(admin_bits: u32) -> Admin {
    match admin_bits {
        bits if bits & SET_MAINT != 0 => Admin::Maint,
        bits if bits & SET_DRAIN != 0 => Admin::Drain,
        _ => Admin::Ready,
    }
}

/// A server that is named in no entry of the cluster file, and leads to a member all the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unnamed {
    /// The number of its backend.
    pub number: u32,
    /// `backend/server`.
    pub name: String,
}

/// Who else gets users to the places of `members`, in any backend: none of these, and none of the `others` that are named.
/// Both are backend and server.
pub fn unnamed(
    state: &str,
    members: &[(&str, &str)],
    others: &[(&str, &str)],
) -> Result<Vec<Unnamed>, AnswerError> {
    let names: BTreeSet<&str> = members.iter().chain(others).map(|(backend, _)| *backend).collect();
    let backends = names.into_iter().map(|name| Ok((name, Backend::read(name, state)?)));
    let backends = backends.collect::<Result<BTreeMap<_, _>, AnswerError>>()?;
    let own = |names: &[(&str, &str)]| -> Vec<&Row<'_>> {
        names.iter().filter_map(|(backend, server)| backends.get(*backend)?.found(server).ok()).collect()
    };
    let name = |row: &Row<'_>| format!("{}/{}", row.text("be_name"), row.text("srv_name"));
    let place = |row: &Row<'_>| format!("{} {}", row.text("srv_addr"), row.text("srv_port"));
    let (members, others) = (own(members), own(others));
    let places: BTreeSet<String> =
        members.iter().copied().filter(|row| !matches!(row.text("srv_addr"), "" | "-")).map(place).collect();
    let named: BTreeSet<String> = members.iter().chain(&others).copied().map(name).collect();
    let is_in = |row: &Row<'_>| row.number("srv_admin_state").is_ok_and(|bits: u32| bits & SET_MAINT == 0);
    rows("show servers state", state, ' ')?
        .filter(|row| places.contains(&place(row)) && !named.contains(&name(row)) && is_in(row))
        .map(|row| Ok(Unnamed { number: row.number("be_id")?, name: name(&row) }))
        .collect()
}

/// Servers that track another one, as `backend/server`, by `show stat` of their backend.
pub fn tracking(stat: &str) -> BTreeSet<String> {
    let rows = rows("show stat", stat, ',').into_iter().flatten();
    rows.filter(|row| !row.text("tracked").is_empty())
        .map(|row| format!("{}/{}", row.text("pxname"), row.text("svname")))
        .collect()
}

fn reading(state: &Row<'_>, stat: &Row<'_>, conn: &Row<'_>) -> Result<ServerReading, AnswerError> {
    let admin_bits: u32 = state.number("srv_admin_state")?;
    let admin = set_by(admin_bits);
    let away = match admin_bits {
        bits if bits & UNRESOLVED != 0 => Some(Away::Unresolved),
        bits if bits & INHERITED != 0 => Some(Away::Tracked(stat.text("tracked").to_owned())),
        _ if state.number::<u32>("srv_uweight")? == 0 => Some(Away::Weightless),
        _ => None,
    };
    let up = OP_UP.contains(&state.number("srv_op_state")?);
    let status = stat.text("status").to_owned();
    let health = match (stat.number("check_health"), stat.number("check_rise"), stat.number("check_fall")) {
        (Ok(points), Ok(rise), Ok(fall)) => Some(CheckCounter { points, rise, fall }),
        (_, _, _) => None,
    };
    // Current, queued, and as the connection table counts: a request may show in one a moment before the other.
    let current: u64 = stat.number("scur")?;
    let queued: u64 = stat.number("qcur")?;
    let used: u64 = conn.number("used_cur")?;
    // Not by the status: in maintenance it is the same with and without checks.
    let checked = state.number::<u32>("srv_check_state")? & CHECK_ENABLED != 0;
    let agent = state.number::<u32>("srv_agent_state")? & CHECK_ENABLED != 0;
    let spare = stat.text("bck") == "1";
    let address = state.text("srv_addr").to_owned();
    // A dash stands for nothing in this table.
    let named = |column| Some(state.text(column)).filter(|text| !matches!(*text, "" | "-"));
    let record = named("srvrecord").and(named("srv_fqdn")).map(str::to_owned);
    let sessions = (current + queued).max(used);
    Ok(ServerReading {
        admin,
        admin_bits,
        away,
        up,
        status,
        checked,
        agent,
        health,
        spare,
        address,
        record,
        sessions,
        total: stat.number("stot").ok(),
    })
}

/// `show stat` of one backend, by server and column.
#[derive(Debug)]
pub struct Stat(BTreeMap<String, BTreeMap<String, String>>);

impl Stat {
    /// The row of the backend as a whole.
    pub const BACKEND: &str = "BACKEND";

    /// Only a `listen` section has this row too.
    pub const FRONTEND: &str = "FRONTEND";

    pub fn read(stat: &str) -> Result<Self, AnswerError> {
        let cells = |row: &Row<'_>| {
            row.cells.iter().map(|(key, cell)| ((*key).to_owned(), (*cell).to_owned())).collect()
        };
        Ok(Self(
            rows("show stat", stat, ',')?.map(|row| (row.text("svname").to_owned(), cells(&row))).collect(),
        ))
    }

    /// Empty if there is no such cell.
    pub fn text(&self, server: &str, column: &str) -> &str {
        self.0.get(server).and_then(|row| row.get(column)).map_or("", String::as_str)
    }

    /// An empty cell is 0.
    pub fn count(&self, server: &str, column: &str) -> u64 {
        self.text(server, column).parse().unwrap_or(0)
    }

    /// The sum over the servers.
    pub fn sum(&self, column: &str) -> u64 {
        let servers = self.0.keys().filter(|row| ![Self::BACKEND, Self::FRONTEND].contains(&row.as_str()));
        servers.map(|server| self.count(server, column)).sum()
    }
}

/// A line of `show info`; empty if it has none.
pub fn info<'a>(info: &'a str, key: &str) -> &'a str {
    info.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':')).unwrap_or_default().trim()
}

/// For how long the process has run that answered `show info`, in seconds.
pub fn uptime(answer: &str) -> Result<u64, AnswerError> {
    let found = info(answer, "Uptime_sec");
    let error = || AnswerError::Column { table: "show info", column: "Uptime_sec", found: found.to_owned() };
    found.parse().map_err(|_| error())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATE: &str = "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight srv_check_state \
        srv_agent_state\n3 app 1 n1 127.0.0.1 2 8 1 6 0\n3 app 2 n2 127.0.0.1 0 5 1 14 22\n3 app 3 n3 127.0.0.1 2 0 1 0 18\n\n";
    const CONN: &str = "# bkname/svname bkid/svid addr port - purge_delay used_cur used_max need_est unsafe_nb\n\
        app/n1 3/1 127.0.0.1 18081 - 5000 4 1 1 9\napp/n2 3/2 127.0.0.1 18082 - 5000 0 0 0 0\n\
        app/n3 3/3 127.0.0.1 18083 - 5000 0 0 0 0\n";
    const STAT: &str = "# pxname,svname,qcur,qmax,scur,smax,status,tracked,check_rise,check_fall,check_health,\n\
        app,n1,1,0,2,0,DRAIN 1/3,,2,3,2,\napp,n2,0,0,0,0,MAINT,,,,,\napp,n3,0,0,0,0,no check,web/n3,,,,\n";

    fn reading(
        backend: &str,
        server: &str,
        state: &str,
        stat: &str,
        conn: &str,
    ) -> Result<ServerReading, AnswerError> {
        Ok(Backend::read(backend, state)?.readings(&[server], stat, conn)?.remove(0))
    }

    #[test]
    fn the_tables_are_read_by_their_headers() {
        let n1 = reading("app", "n1", STATE, STAT, CONN).unwrap();
        assert_eq!((n1.admin, n1.up, n1.sessions), (Admin::Drain, true, 4));
        // Up by the number, but not by a check: it has just left maintenance.
        assert!(!n1.check_passed());
        let n2 = reading("app", "n2", STATE, STAT, CONN).unwrap();
        assert_eq!((n2.admin, n2.admin_bits, n2.up, n2.sessions), (Admin::Maint, 5, false, 0));
        assert!(n2.checked, "its checks only rest");
        assert!(n2.agent && !n1.agent, "an agent-check");
        let on =
            reading("app", "n2", &STATE.replace("n2 127.0.0.1 0 5 1 14", "n2 127.0.0.1 2 4 1 6"), STAT, CONN);
        assert_eq!(
            on.unwrap().admin,
            Admin::Ready,
            "its configuration says `disabled`, and it was switched on"
        );
        let n3 = reading("app", "n3", STATE, STAT, CONN).unwrap();
        assert!(!n3.checked && n3.check_passed() && n3.serves());
        assert!(!n3.agent, "its agent-check was switched off");
    }

    /// Every sum of bits that HAProxy knows: what was set alone decides what a server is captured as and given back to.
    #[test]
    fn only_what_was_set_is_taken_for_it() {
        for bits in 0..0x80_u32 {
            let state = STATE.replace("n3 127.0.0.1 2 0 1", &format!("n3 127.0.0.1 1 {bits} 1"));
            let n3 = reading("app", "n3", &state, STAT, CONN).unwrap();
            let set = match (bits & 0x01 != 0, bits & 0x08 != 0) {
                (true, _) => Admin::Maint,
                (false, true) => Admin::Drain,
                (false, false) => Admin::Ready,
            };
            assert_eq!(n3.admin, set, "{bits:#x}");
            let free = bits & !(0x04 | 0x40) == 0;
            assert_eq!(n3.serves(), free, "{bits:#x}: {n3}");
            assert_eq!(n3.follows(), bits & 0x20 == 0 && bits & 0x12 != 0, "{bits:#x}: {n3}");
        }
        let weightless = STATE.replace("n3 127.0.0.1 2 0 1", "n3 127.0.0.1 2 0 0");
        let n3 = reading("app", "n3", &weightless, STAT, CONN).unwrap();
        assert!(n3.admin == Admin::Ready && n3.is_back(Admin::Ready) && !n3.serves(), "{n3}");
    }

    #[test]
    fn a_server_that_warms_up_is_up() {
        for (op, up) in [(0, false), (1, true), (2, true), (3, false)] {
            let state = STATE.replace("n3 127.0.0.1 2 0", &format!("n3 127.0.0.1 {op} 0"));
            assert_eq!(reading("app", "n3", &state, STAT, CONN).unwrap().up, up, "{op}");
        }
    }

    #[test]
    fn the_process_says_how_long_it_runs() {
        assert_eq!(uptime("Pid: 7\nUptime: 0d 0h00m09s\nUptime_sec: 9\n\n"), Ok(9));
        assert!(uptime("Pid: 7\n").is_err());
    }

    #[test]
    fn a_sentence_and_a_missing_server_are_told_apart() {
        let none = reading("app", "n9", STATE, STAT, CONN).unwrap_err();
        assert_eq!(none, AnswerError::NoServer("n9".into()));
        let refused = reading("app", "n1", "Can't find backend.\n\n", STAT, CONN).unwrap_err();
        assert_eq!(refused, AnswerError::Refused(lockkeeper_core::output::quoted("Can't find backend.")));
        let mangled = STATE.replace("n1 127.0.0.1 2 8 1", "n1 127.0.0.1 2 x 1");
        assert!(matches!(reading("app", "n1", &mangled, STAT, CONN), Err(AnswerError::Column { .. })));
    }
}
