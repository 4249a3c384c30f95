//! Finds an application's database login in its configuration, and puts another in its place.
//!
//! Reads URLs, libpq's `user=… password=…`, XML attributes, and one setting a line as in environment, INI, properties, YAML, JSON,
//! XML and PHP files.

use crate::{spec::Engine, step::endpoint};
use percent_encoding::percent_decode_str;
use std::{collections::BTreeMap, ops::Range};

/// One login. Not `Debug`: it holds a password.
#[derive(Clone, Default)]
pub struct Login {
    /// Where the configuration tells.
    pub engine: Option<Engine>,
    /// `HOST` or `HOST:PORT`; may be empty.
    host: String,
    port: Option<u16>,
    /// May be empty.
    pub database: String,
    pub user: String,
    pub password: String,
    user_at: Option<Range<usize>>,
    password_at: Option<Range<usize>>,
    /// Where the host stands in the text, and whether a port may stand behind it.
    host_at: Option<(Range<usize>, bool)>,
    port_at: Option<Range<usize>>,
    /// Whether it is for a database, and not for a mail server, say.
    is_database: bool,
}

impl Login {
    /// The server, with the engine's usual port where none is named.
    pub fn server(&self) -> (&str, u16) {
        let (host, port) = endpoint(&self.host);
        let named = self.host.ends_with(&format!(":{port}")).then_some(port);
        let usual = if matches!(self.engine, Some(Engine::Mariadb | Engine::Mysql)) { 3306 } else { 5432 };
        (if host.is_empty() { "localhost" } else { host }, named.or(self.port).unwrap_or(usual))
    }

    pub fn has_port(&self) -> bool {
        self.port.is_some() || self.host.ends_with(&format!(":{}", endpoint(&self.host).1))
    }

    fn set(&mut self, key: &str, text: &str, at: Range<usize>) {
        let value = text[at.clone()].to_owned();
        match key {
            // Whatever it refers to has the value.
            _ if ["${", "<%", "environ", "getenv", "process.env"].iter().any(|word| value.contains(word)) => {
            }
            "username" | "user" => (self.user, self.user_at) = (value, Some(at)),
            "password" | "passwd" | "pass" => (self.password, self.password_at) = (value, Some(at)),
            "hostname" | "host" | "server" => {
                (self.host_at, self.host) = (Some((at, value.contains(':'))), value)
            }
            "port" => {
                // A number has no quotes, so the separator of JSON or PHP may follow it.
                let port = value.split([',', ';']).next().unwrap_or_default();
                self.port_at = Some(at.start..at.start + port.len());
                // Zero asks for the usual one.
                self.port = port.parse().ok().filter(|port| *port != 0);
            }
            "dbname" | "database" => (self.database, self.is_database) = (value, true),
            "name" | "db" => self.database = value,
            _ => self.engine = self.engine.or(engine_in(&value)),
        }
    }

    /// Takes what a connection string in `line` of `text` says; false if there is none.
    fn connection_string(&mut self, text: &str, line: Range<usize>) -> bool {
        let (words, begin) = (&text[line.clone()], line.start);
        let until = |from: usize, ends: &[char]| {
            from..from + text[from..line.end].find(ends).unwrap_or(line.end - from)
        };
        let url = words.match_indices("://").find_map(|(at, _)| {
            let scheme = words[..at].rsplit(|c: char| !c.is_ascii_alphanumeric() && c != '+').next()?;
            Some((engine_in(scheme)?, until(begin + at + 3, &[' ', '"', '\'', '?'])))
        });
        match &url {
            Some((engine, rest)) => {
                let (login, place) = text[rest.clone()].rsplit_once('@').unwrap_or(("", &text[rest.clone()]));
                let (host, name) = place.split_once('/').unwrap_or((place, ""));
                (self.engine, self.host, self.database) = (Some(*engine), host.to_owned(), decoded(name));
                self.host_at = Some((rest.end - place.len()..rest.end - place.len() + host.len(), true));
                if let Some((user, password)) = login.split_once(':') {
                    self.set("user", text, rest.start..rest.start + user.len());
                    self.set("password", text, rest.start + user.len() + 1..rest.start + login.len());
                    (self.user, self.password) = (decoded(user), decoded(password));
                }
            }
            None if words.contains("dbname=") && words.contains("user=") => {
                self.engine = Some(Engine::Postgres)
            }
            None => return false,
        }
        for key in ["user", "password", "host", "port", "dbname"] {
            let before: &[char] = if url.is_some() { &['?', '&'] } else { &[' ', '=', '"', '\''] };
            if let Some((at, found)) =
                words.match_indices(&format!("{key}=")).find(|(at, _)| words[..*at].ends_with(before))
            {
                let from = begin + at + found.len();
                let value = if text[from..].starts_with('\'') {
                    until(from + 1, &['\''])
                } else {
                    until(from, &[' ', '&', '"', '\''])
                };
                self.set(key, text, value);
            }
        }
        true
    }

    const fn is_whole(&self) -> bool {
        self.user_at.is_some() && self.password_at.is_some()
    }
}

/// Endings of keys; the longer of two comes first.
const KEYS: [&str; 19] = [
    "username",
    "user",
    "password",
    "passwd",
    "pass",
    "hostname",
    "host",
    "server",
    "port",
    "database",
    "dbname",
    "name",
    "db",
    "adapter",
    "engine",
    "type",
    "connection",
    "url",
    "uri",
];

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn engine_in(text: &str) -> Option<Engine> {
    let known = [
        ("postg", Engine::Postgres),
        ("pgsql", Engine::Postgres),
        ("mariadb", Engine::Mariadb),
        ("mysql", Engine::Mysql),
    ];
    let text = text.to_ascii_lowercase();
    known.into_iter().find(|(word, _)| text.contains(word)).map(|(_, engine)| engine)
}

/// The key of a line in small letters, and where its value stands without quotes or a comment.
fn setting(line: &str) -> Option<(String, Range<usize>)> {
    let (key, value) = line.split_once(['=', ':'])?;
    let value = value.strip_prefix("> ").unwrap_or(value).trim_start();
    let quote = value.chars().next().filter(|c| ['"', '\''].contains(c));
    let (from, length) = match quote.and_then(|quote| value[1..].find(quote)) {
        Some(length) => (line.len() - value.len() + 1, length),
        None => (line.len() - value.len(), value.split(" #").next()?.trim_end().len()),
    };
    let key = key.trim().trim_start_matches("export ").trim_matches(['"', '\'', ']']);
    Some((key.to_ascii_lowercase(), from..from + length))
}

/// The same for each setting of a line: XML attributes, an XML element, PHP's `define`, or else what [`setting`] finds.
fn settings(line: &str) -> Vec<(String, Range<usize>)> {
    let (indent, plain) = (line.len() - line.trim_start().len(), line.trim_start());
    let mut quoted = line.match_indices(['"', '\'']).map(|(at, _)| at);
    if plain.starts_with("define(") {
        let (Some(a), Some(b), Some(c), Some(d)) =
            (quoted.next(), quoted.next(), quoted.next(), quoted.next_back())
        else {
            return Vec::new();
        };
        return vec![(line[a + 1..b].to_ascii_lowercase(), c + 1..d)];
    }
    let element = plain
        .strip_prefix('<')
        .and_then(|rest| rest.split_once('>'))
        .filter(|(key, _)| !key.contains([' ', '/']));
    if let Some((key, value)) = element.and_then(|(key, rest)| Some((key, rest.split_once("</")?.0))) {
        let from = indent + key.len() + 2;
        return vec![(key.to_ascii_lowercase(), from..from + value.len())];
    }
    if line.matches("=\"").count() < 2 || !(plain.starts_with('<') || indent > 0) {
        return setting(line).into_iter().collect();
    }
    let attribute = |(at, _): (usize, &str)| {
        let key = line[..at].rsplit([' ', '\t', '"']).next()?.to_ascii_lowercase();
        // These describe the resource, not the database.
        (key != "name" && key != "type").then_some((key, at + 2..at + 2 + line[at + 2..].find('"')?))
    };
    line.match_indices("=\"").filter_map(attribute).collect()
}

/// The database logins in a text, in their order.
pub fn find(text: &str) -> Vec<Login> {
    let (mut found, mut groups) = (Vec::new(), BTreeMap::<(usize, String), Login>::new());
    let (mut section, mut next) = ((0, String::new()), 0);
    for whole in text.split_inclusive('\n') {
        let (line, begin) = (whole.trim_end(), next);
        next += whole.len();
        if line.trim_start().starts_with(['#', ';', '/']) {
            continue;
        }
        let mut alone = Login::default();
        if alone.connection_string(text, begin..begin + line.len()) && alone.is_whole() {
            found.push(alone);
        } else if line.starts_with('[')
            || line.ends_with(" {")
            || line.contains(": &")
            || (line.ends_with(':') && !line.contains('='))
        {
            section = (begin, line.to_ascii_lowercase());
        } else {
            if line.trim_start().starts_with("<Resource") {
                section = (begin, String::new());
            }
            let all = settings(line);
            let is_alone = all.len() == 1 && !line.contains("</");
            for (key, value) in all {
                let Some((prefix, key)) = KEYS.iter().find_map(|end| Some((key.strip_suffix(end)?, *end)))
                else {
                    continue;
                };
                let about = format!("{} {prefix}", section.1);
                let has = |words: &[&str]| words.iter().any(|word| about.contains(word));
                if has(&["mongo", "influx", "redis", "couch", "ldap", "smtp"]) {
                    continue;
                }
                let login = groups.entry((section.0, prefix.to_owned())).or_default();
                login.is_database |= has(&["db", "database", "datasource", "sql", " pg"]);
                login.engine = login.engine.or(engine_in(&about));
                let value = begin + value.start..begin + value.end;
                let place = if is_alone { begin..begin + line.len() } else { value.clone() };
                // Beside a host, `server` is something else, such as a monitoring server.
                if (key != "server" || login.host.is_empty()) && !login.connection_string(text, place) {
                    login.set(key, text, value);
                }
            }
        }
    }
    // `DBName` goes with `DBUser`, as `DB_DBNAME` goes with `DB_USER`.
    let names: Vec<_> = groups
        .iter()
        .map(|((section, prefix), login)| ((*section, format!("{prefix}db")), login.database.clone()))
        .collect();
    for (group, name) in names {
        if let Some(login) = groups.get_mut(&group).filter(|login| login.database.is_empty()) {
            login.database = name;
        }
    }
    found.extend(
        groups
            .into_values()
            .filter(|login| login.is_whole() && (login.is_database || login.engine.is_some())),
    );
    found.sort_by_key(|login| login.user_at.as_ref().map(|at| at.start));
    found
}

/// A login that takes the place of the application's. Neither part needs quoting.
#[derive(Clone, Copy)]
pub struct Substitute<'a> {
    /// Logins that name another database stay, unless they lead to the same server: with them the tool could write there.
    pub database: &'a str,
    /// Further databases that it migrates.
    pub others: &'a [String],
    pub user: &'a str,
    pub password: &'a str,
    /// `HOST:PORT` of the server, if the application connects to a pooler; else empty.
    pub server: &'a str,
    /// The same for a login to a Unix socket, at which the server may take no password.
    pub instead_of_socket: &'a str,
}

impl Substitute<'_> {
    fn migrates(&self, database: &str) -> bool {
        database == self.database || self.others.iter().any(|other| other == database)
    }

    /// Gives this login to the database's PostgreSQL URLs that have no password, as with peer authentication.
    fn in_urls(&self, text: &str) -> String {
        let completed = |line: &str| {
            let mut login = Login::default();
            login.connection_string(line, 0..line.trim_end().len());
            let is_ours = login.engine == Some(Engine::Postgres) && self.migrates(&login.database);
            let (before, rest) = line.split_once("://").filter(|_| is_ours && login.password_at.is_none())?;
            let (authority, rest) = rest.split_at(rest.find('/')?);
            let host = authority.rsplit('@').next()?;
            // JDBC would take a login for a host, and a variable has its value elsewhere.
            (!before.contains("jdbc:") && !line.contains(['{', '$', '<'])).then_some(())?;
            let is_socket = login.host.is_empty() || decoded(&login.host).starts_with('/');
            let host = if is_socket { self.instead_of_socket } else { host };
            Some(format!("{before}://{}:{}@{host}{rest}", self.user, self.password))
        };
        text.split_inclusive('\n').map(|line| completed(line).unwrap_or_else(|| line.to_owned())).collect()
    }

    /// The text with this login; none if it has no login for the database.
    pub fn in_text(&self, text: &str) -> Option<String> {
        // Where a login has a password, a URL without one is only a part of it.
        let completed = find(text).is_empty().then(|| self.in_urls(text));
        let text = completed.as_deref().unwrap_or(text);
        let all = find(text);
        let servers =
            Vec::from_iter(all.iter().filter(|login| self.migrates(&login.database)).map(Login::server));
        let logins = all
            .iter()
            .filter(|login| login.database.is_empty() || servers.contains(&login.server()))
            .cloned();
        let places = logins.flat_map(|login| {
            let is_socket = login.host.starts_with('/') && login.engine == Some(Engine::Postgres);
            let server = if is_socket { self.instead_of_socket } else { self.server };
            let (host, port) = server.rsplit_once(':').unwrap_or_default();
            let (host_at, with_port) = login.host_at.unzip();
            let host = if with_port == Some(true) { server } else { host.trim_matches(['[', ']']) };
            [
                (login.user_at, self.user),
                (login.password_at, self.password),
                (host_at, host),
                (login.port_at, port),
            ]
            .into_iter()
            .filter(|(_, new)| !new.is_empty())
        });
        let places: BTreeMap<_, _> =
            places.filter_map(|(at, new)| at.map(|at| (at.start, (at.end, new)))).collect();
        let (mut changed, mut copied) = (String::new(), 0);
        for (start, (end, new)) in &places {
            changed.extend([text.get(copied..*start)?, new]);
            copied = *end;
        }
        (!places.is_empty()).then(|| changed + &text[copied..])
    }

    /// The variables that this login changes.
    pub fn in_environment(&self, environment: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let lines = environment
            .iter()
            .filter(|(_, value)| !value.contains(['\n', '\r']))
            .map(|(name, value)| format!("{name}={value}\n"));
        let text = self.in_text(&lines.collect::<String>()).unwrap_or_default();
        let all = text
            .lines()
            .filter_map(|line| line.split_once('='))
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        all.filter(|(name, value)| environment.get(name) != Some(value)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEMPORARY: Substitute<'_> = Substitute {
        database: "shop",
        others: &[],
        user: "lk",
        password: "new",
        server: "",
        instead_of_socket: "",
    };

    #[test]
    fn a_url_without_a_password_gets_the_login_and_leaves_the_socket() {
        let by_tcp = Substitute { instead_of_socket: "127.0.0.1:5432", ..TEMPORARY };
        for (url, expected) in [
            ("postgres:///shop", Some("postgres://lk:new@127.0.0.1:5432/shop")),
            (
                "postgres://shop@/shop?host=/run/postgresql",
                Some("postgres://lk:new@127.0.0.1:5432/shop?host=127.0.0.1"),
            ),
            ("postgresql://%2Frun%2Fpostgresql/shop", Some("postgresql://lk:new@127.0.0.1:5432/shop")),
            ("postgres://shop@db/shop", Some("postgres://lk:new@db/shop")),
            ("postgres:///other", None),
            ("jdbc:postgresql://db/shop", None),
        ] {
            assert_eq!(by_tcp.in_text(&format!("URL={url}\n")), expected.map(|url| format!("URL={url}\n")));
        }
    }

    #[test]
    fn the_login_is_found_and_replaced_in_each_format() {
        for form in [
            "STORE=postgresql+psycopg2://USR:PWD@db:6000/shop?sslmode=require\nCACHE=redis://a:b@c/0\n",
            "url = \"jdbc:mariadb://db:6000/shop?user=USR&password=PWD\"\r\n",
            "DATABASE_URL=user=USR password='PWD' host=db port=6000 dbname=shop\n",
            "USER=é\nexport DB_HOST=db\nDB_PORT=6000\nDB_NAME=shop\nDB_USER=USR\nDB_PASS=\"PWD\"\nSMTP_USER=a\nSMTP_PASS=b",
            "db=postgres\ndb-username=USR\n#db-password=old\ndb-password=PWD\ndb-url=jdbc:postgresql://db:6000/shop\n",
            "DBHost=db\nDBName=shop\nDBUser=USR\nDBPassword=PWD\nDBPort=6000\nServer=monitor\n",
            "MB_DB_TYPE=postgres\nMB_DB_DBNAME=shop\nMB_DB_PORT=6000\nMB_DB_USER=USR\nMB_DB_PASS=PWD\nMB_DB_HOST=db\n",
            "<?php\n$DB['TYPE'] = 'MYSQL';\n$DB['SERVER'] = 'db';\n$DB['PORT'] = '6000';\n$DB['DATABASE'] = 'shop';\n\
             $DB['USER'] = 'USR';\n$DB['PASSWORD'] = 'PWD';\n",
            "$CONFIG = array (\n  'dbname' => 'shop',\n  'dbhost' => 'db:6000',\n  'dbuser' => 'USR',\n  'dbpassword' => 'PWD',\n);\n",
            "define( 'DB_NAME', 'shop' );\ndefine( 'DB_USER', 'USR' );\ndefine('DB_PASSWORD', 'PWD');\ndefine('DB_HOST', 'db:6000');\n",
            "<jdbc-datasource>\n <url>jdbc:postgresql://db:6000/shop</url>\n <username>USR</username>\n <password>PWD</password>\n",
            "<Resource url=\"jdbc:postgresql://db:6000/shop\" name=\"jdbc/a\"\n  username=\"USR\" password=\"PWD\"/>\n",
            "[database]\nHOST = db:6000\nNAME = shop\nUSER = USR\nPASSWD = PWD\n[mailer]\nUSER = a\nPASSWD = b\n",
            "production:\n  adapter: mysql2\n  database: shop\n  host: db\n  port: 6000\n  username: USR # x\n  password: 'PWD'\n\
             test:\n  database: other\n  username: a\n  password: b\n",
            "DATABASES = {\n 'default': {\n  'ENGINE': 'django.db.backends.postgresql',\n  'NAME': 'shop',\n  'USER': 'USR',\n  \
             'PASSWORD': 'PWD',\n  'HOST': 'db',\n  'PORT': '6000',\n }\n}\n",
        ] {
            let with = |user, password| form.replace("USR", user).replace("PWD", password);
            let text = with("app", "s3cr=t");
            let login = find(&text).into_iter().next().unwrap_or_else(|| panic!("{form}"));
            assert_eq!(
                (login.server(), &*login.database, &*login.user, &*login.password),
                (("db", 6000), "shop", "app", "s3cr=t"),
                "{form}"
            );
            assert_eq!(TEMPORARY.in_text(&text), Some(with("lk", "new")));
            let direct = Substitute { server: "primary:5433", ..TEMPORARY }.in_text(&text).unwrap();
            assert_eq!(find(&direct)[0].server(), ("primary", 5433), "{direct}");
            for (end, _) in text.char_indices() {
                let _must_not_panic = TEMPORARY.in_text(&text[..end]);
            }
        }
    }

    #[test]
    fn every_login_to_the_server_of_a_migrated_database_is_replaced() {
        let text = |near: &str| {
            format!("A=postgres://{near}@db/shop\nB=postgres://{near}@db/audit\nC=postgres://a:b@far/audit\n")
        };
        assert_eq!(TEMPORARY.in_text(&text("a:b")), Some(text("lk:new")));
        let both = Substitute { others: &["audit".to_owned()], ..TEMPORARY };
        assert_eq!(
            both.in_text("B=postgres://a:b@db/audit").as_deref(),
            Some("B=postgres://lk:new@db/audit")
        );
    }

    #[test]
    fn other_logins_stay() {
        for text in [
            "A=postgres://a:b@db/other",
            "ADMIN_USER=a\nADMIN_PASSWORD=b",
            "url: postgres://${U}:${P}@db/shop",
        ] {
            assert_eq!(TEMPORARY.in_text(text), None, "{text}");
        }
        assert_eq!(
            find("A=mysql://a:p%40ss@[::1]/shop").iter().map(|l| (l.server(), &*l.password)).next(),
            Some((("::1", 3306), "p@ss"))
        );
    }

    #[test]
    fn a_port_ends_before_its_separator() {
        for end in [",", ";", ", // pooler", ""] {
            let text = format!("\"db_port\": 6432{end}\n\"db_user\": \"app\",\n\"db_password\": \"old\"\n");
            let login = find(&text).remove(0);
            assert_eq!((login.port, &text[login.port_at.unwrap()]), (Some(6432), "6432"));
        }
    }
}
