//! `[databases.X]`.

use super::values::{self, Reference};
use crate::{
    cluster::{
        Access, AdminLogin, BackupMethod, ClientAddress, DatabaseSpec, DatabaseTls, Engine, Infrastructure,
        LockoutMethod, TrialServer,
    },
    decode::trimmed,
    document::{Item, Section, bad_name, canonical_host, split_address},
    fault::{Fault, FaultCode},
    ids::{DatabaseName, MemberName},
    inventory::{ACCEPTED_MAX, names_a_difference},
    spec::{BackupMethodKind, Capabilities, Instances, NamedInstance},
};
use std::{collections::BTreeMap, ops::Range};

/// More sessions than this no server has for one login.
const UPGRADE_CONNECTIONS_MAX: u32 = 10_000;

/// Each job is a session of the server's and keeps one of its processors busy.
const JOBS_MAX: u32 = 64;

#[derive(Debug)]
pub(super) struct ReadDatabase {
    pub(super) spec: DatabaseSpec,
    pub(super) name_at: Range<usize>,
    /// Where the lockout method is written, or the engine if it is not.
    pub(super) lockout_at: Range<usize>,
    /// Where the administrator is written.
    pub(super) admin_at: Range<usize>,
    pub(super) executors: Vec<Reference>,
}

pub(super) fn read(top: &Section<'_>) -> BTreeMap<DatabaseName, ReadDatabase> {
    let Some(table) = top.get("databases").and_then(|item| item.table()) else { return BTreeMap::new() };
    let mut all = BTreeMap::new();
    for (name, span, item) in table.entries() {
        let database = database(&item, span.clone());
        match (DatabaseName::new(name.as_str()), database) {
            (Ok(name), Some(database)) => {
                all.insert(name, database);
            }
            (Ok(_), None) => {}
            (Err(error), _) => table.document().at(span, bad_name(&name, &error)),
        }
    }
    super::switched::link(&table, &mut all);
    all
}

fn database(item: &Item<'_>, name_at: Range<usize>) -> Option<ReadDatabase> {
    let table = item.table()?;
    let engine_item = table
        .need("engine", "write engine = \"postgres\", \"mariadb\", \"mysql\", \"sqlserver\" or \"sqlite\"");
    let engine = engine_item.as_ref().and_then(|item| item.word(&Engine::by_key()));
    let instances = instances(&table, engine);
    let name = table
        .need("name", "name the database (SQLite: the file name without its extension)")
        .and_then(|item| item.filled());
    let admin_item = table.get("admin");
    let admin = admin_item.as_ref().and_then(|item| admin(item));
    match (engine.map(Engine::has_server), &admin_item) {
        (Some(true), None) => table.fault(
            Fault::new(FaultCode::MissingAdmin, format!("{} has no admin login", table.place()))
                .allowed("admin = { user = \"lockkeeper\", password = \"file:/PATH\" }")
                .help("Lockkeeper uses this login to lock out clients and to make and verify backups"),
        ),
        (Some(false), Some(item)) => item.fault(
            Fault::new(FaultCode::UnknownKey, "SQLite has no logins")
                .help("delete admin, or change the engine"),
        ),
        _ => {}
    }
    let tls_item = if engine.is_some_and(|engine| engine.capabilities().needs_tls) {
        table.need("tls", "write tls = { ca = \"file:/PATH\" }")
    } else {
        table.get("tls")
    };
    let tls = tls_item.and_then(|item| tls(&item, engine));
    let unproven = unproven(&table, engine);
    // Others are left to find it unknown.
    let backup_method = backup_method(&table, engine).unwrap_or_default();
    let jobs =
        key_if(&table, engine, |can| can.parallel_dump, "jobs").and_then(|item| item.number(1..=JOBS_MAX));
    let trial_server = key_if(&table, engine, |can| can.trial_server, "trial_server")
        .and_then(|item| trial_server(&item, instances.as_deref().unwrap_or_default(), &backup_method));
    let accept_differences = key_if(&table, engine, |can| can.unclassified_differences, "accept_differences")
        .and_then(|item| accepted(&item))
        .unwrap_or_default();
    let lockout_item = table.get_renamed("lockout", "door");
    let lockout = lockout_item.as_ref().map_or(engine.map(|engine| engine.capabilities().lockout), |item| {
        item.renamed_word(&[("login", LockoutMethod::Login), ("rename-file", LockoutMethod::PathPerEpoch)])
    });
    let owner = table.get("owner").and_then(|item| item.filled()).unwrap_or_default().to_owned();
    let infrastructure = infrastructure(&table);
    let access = access(&table, engine);
    let backups = table.get("backups").and_then(|item| values::path(&item));
    let executors = table.get("executors").map(|item| values::references(&item)).unwrap_or_default();
    let admin_at = admin_item.map_or(name_at.clone(), |item| item.span());
    let lockout_at = lockout_item.or(engine_item).map_or(name_at.clone(), |item| item.span());
    if let (Some(engine), Some(lockout)) = (engine, lockout)
        && engine.capabilities().lockout != lockout
    {
        table.document().at(
            lockout_at.clone(),
            Fault::new(FaultCode::LockoutNotForEngine, "this engine does not support this lockout method")
                .allowed("postgres, mariadb, mysql, sqlserver: login; sqlite: rename-file"),
        );
    }
    table.finish();
    let spec = DatabaseSpec {
        engine: engine.unwrap_or(Engine::Postgres),
        instances: instances.unwrap_or_default(),
        name: name.unwrap_or_default().to_owned(),
        admin,
        tls,
        lockout: lockout.unwrap_or(LockoutMethod::Login),
        owner,
        infrastructure,
        access,
        backups: backups.unwrap_or_else(|| "/var/lib/lockkeeper/backups".to_owned()),
        executors: executors.iter().map(|r| r.name.clone()).collect(),
        backup_method,
        jobs,
        trial_server,
        accept_differences,
        unproven: unproven.unwrap_or_default().to_owned(),
    };
    Some(ReadDatabase { spec, name_at, lockout_at, admin_at, executors })
}

fn backup_method(table: &Section<'_>, engine: Option<Engine>) -> Option<BackupMethod> {
    let methods = engine.unwrap_or(Engine::Postgres).capabilities().backup_methods;
    let has_program = methods.iter().any(|(_, method)| *method == BackupMethodKind::Program);
    let command = has_program.then(|| table.get("backup_command")).flatten();
    let chosen = (!methods.is_empty()).then(|| table.get_renamed("backup_method", "way_back")).flatten();
    // Which methods exist depends on the engine, whose error is already reported.
    engine?;
    let has_auto = methods.iter().any(|(_, method)| *method == BackupMethodKind::Auto);
    let default = if has_auto { BackupMethodKind::Auto } else { BackupMethodKind::Dump };
    match (chosen.map_or(Some(default), |item| item.word(methods))?, command) {
        (BackupMethodKind::Auto, None) => Some(BackupMethod::Auto),
        (BackupMethodKind::Dump, None) => Some(BackupMethod::Dump),
        (BackupMethodKind::Copy, None) => Some(BackupMethod::Copy),
        (BackupMethodKind::Snapshot, None) => Some(BackupMethod::Snapshot),
        (BackupMethodKind::Program, _) => {
            let help = "write backup_command = [\"/usr/local/lib/lockkeeper/pgbackrest\", \"STANZA\"]";
            values::program(&table.need("backup_command", help)?).map(BackupMethod::Program)
        }
        (_, Some(command)) => {
            let text = "\"backup_command\" is only for backup_method = \"program\"";
            command.fault(Fault::new(FaultCode::UnknownKey, text).help("delete it, or change backup_method"));
            None
        }
    }
}

fn accepted(item: &Item<'_>) -> Option<Vec<String>> {
    let entries = item.list()?;
    if entries.len() > ACCEPTED_MAX {
        item.fault(
            Fault::new(FaultCode::BadText, format!("{:?} has {} entries", item.path(), entries.len()))
                .allowed(format!("at most {ACCEPTED_MAX}"))
                .help("one entry can stand for all objects of a kind: \"column *: option NAME\""),
        );
    }
    let entry = |item: &Item<'_>| {
        let text = item.filled()?;
        if !names_a_difference(text) {
            item.fault(
                Fault::new(FaultCode::BadText, format!("{:?} names no difference", item.path()))
                    .found(format!("{text:?}"))
                    .allowed("\"KIND OBJECT: PROPERTY\", as lockkeeper check prints it"),
            );
        }
        Some(text.to_owned())
    };
    Some(entries.iter().filter_map(entry).collect())
}

/// A server that is none of the `live` ones.
fn trial_server(item: &Item<'_>, live: &[String], backup_method: &BackupMethod) -> Option<TrialServer> {
    let table = item.table()?;
    let instance = table.need("instance", "write instance = \"HOST:5432\"").and_then(|item| {
        let address = item.address()?;
        if live.iter().any(|instance| place(instance) == place(&address)) {
            item.fault(
                Fault::new(
                    FaultCode::DuplicateAddress,
                    "the trial server is one of the database's instances",
                )
                .found(format!("{address:?}"))
                .help("name a server outside of production, or delete trial_server"),
            );
        }
        Some(address)
    });
    let help = "write admin = { user = \"SUPERUSER\", password = \"file:/PATH\" }";
    let admin = table.need("admin", help).and_then(|item| admin(&item));
    let tls = table.get("tls").and_then(|item| tls(&item, Some(Engine::Postgres)));
    let standby = table.get("standby").and_then(|item| {
        if matches!(backup_method, BackupMethod::Program(_)) {
            let text = "with backup_method = \"program\" a trial reads from the backup, not from a standby";
            item.fault(Fault::new(FaultCode::UnknownKey, text).help("delete standby"));
        }
        item.address()
    });
    table.finish();
    Some(TrialServer { instance: instance?, admin: admin?, tls, standby })
}

/// A key that only engines with a capability have a use for. For others it is left to be found unknown; a mistyped engine makes
/// no fault of it.
fn key_if<'d>(
    table: &Section<'d>,
    engine: Option<Engine>,
    has: fn(&Capabilities) -> bool,
    key: &'static str,
) -> Option<Item<'d>> {
    engine.is_none_or(|engine| has(engine.capabilities())).then(|| table.get(key)).flatten()
}

/// Who accepts that the engine was never tried on a real server; asked for where that is so.
fn unproven<'d>(table: &Section<'d>, engine: Option<Engine>) -> Option<&'d str> {
    let item = match engine.map(Engine::capabilities) {
        Some(can) if can.tested => None,
        Some(can) => table.need_renamed(
            "accept_untested",
            "unproven",
            &format!(
                "{} was never tested on a real server: write accept_untested = \"WHO ACCEPTS THAT, AND WHY\"",
                can.title
            ),
        ),
        // A mistyped engine makes no fault of this key.
        None => table.get_renamed("accept_untested", "unproven"),
    };
    item?.filled()
}

fn instances(table: &Section<'_>, engine: Option<Engine>) -> Option<Vec<String>> {
    let item = table.need("instances", "list where the database is: instances = [\"HOST:5432\"]")?;
    let bad = |allowed: &str| -> Option<Vec<String>> {
        item.fault(
            Fault::new(FaultCode::BadInstances, "these instances do not fit the engine").allowed(allowed),
        );
        None
    };
    match engine?.capabilities().instances {
        Instances::Servers => {
            let list = item.list()?;
            if list.is_empty() {
                return bad("at least one \"HOST:PORT\", each instance that can become primary");
            }
            let named: Vec<String> = list.iter().filter_map(|item| item.address()).collect();
            list.iter().enumerate().for_each(|(at, item)| once(item, list.get(..at).unwrap_or_default()));
            Some(named)
        }
        Instances::Server => match item.list()?.as_slice() {
            [one] if engine?.capabilities().named_instances => Some(vec![named_or_plain(one)?]),
            [one] => Some(vec![one.address()?]),
            _ => bad("exactly one \"HOST:PORT\", the instance that takes writes"),
        },
        Instances::Directory => match item.list()?.as_slice() {
            [one] => Some(vec![values::path(one)?]),
            _ => bad("exactly one directory, shared by all members"),
        },
    }
}

/// An address, which may name an instance.
pub(super) fn named_or_plain(item: &Item<'_>) -> Option<String> {
    let text = item.text()?;
    if !text.contains(['\\', ',']) {
        return item.address();
    }
    let named = NamedInstance::parse(text).map(|_| text.to_owned());
    if named.is_none() {
        item.fault(
            Fault::new(FaultCode::BadAddress, format!("{:?} is not an address", item.path()))
                .found(format!("{text:?}"))
                .allowed(r"'HOST:PORT', 'HOST\NAME' or 'HOST\NAME:PORT', in single quotes"),
        );
    }
    named
}

/// Host and port, however they are spelt.
fn place(address: &str) -> Option<(String, u16)> {
    split_address(trimmed(address)).map(|(host, port)| (canonical_host(host), port))
}

/// Refuses an instance that stands among those before it, perhaps spelt in another way.
fn once(item: &Item<'_>, before: &[Item<'_>]) {
    let place = |item: &Item<'_>| place(item.value().as_str()?);
    if place(item).is_some_and(|this| before.iter().any(|other| place(other).as_ref() == Some(&this))) {
        item.fault(
            Fault::new(FaultCode::DuplicateAddress, "an instance is named twice")
                .found("the same address")
                .help("name every instance once"),
        );
    }
}

pub(super) fn admin(item: &Item<'_>) -> Option<AdminLogin> {
    let table = item.table()?;
    let user = table.need("user", "write user = \"LOGIN\"").and_then(|item| item.filled());
    let password =
        table.need("password", "write password = \"file:/PATH\"").and_then(|item| values::secret(&item));
    table.finish();
    Some(AdminLogin { user: user?.to_owned(), password: password? })
}

fn tls(item: &Item<'_>, engine: Option<Engine>) -> Option<DatabaseTls> {
    if engine.is_some_and(|engine| !engine.has_server()) {
        item.fault(
            Fault::new(FaultCode::UnknownKey, "SQLite has no connections to encrypt")
                .help("delete tls, or change the engine"),
        );
        return None;
    }
    let table = item.table()?;
    let ca = table.need("ca", "write ca = \"file:/PATH\"").and_then(|item| {
        let text = item.filled()?;
        let path = text.strip_prefix("file:").map(trimmed).filter(|path| values::names_file(path));
        if path.is_none() {
            item.fault(
                Fault::new(FaultCode::BadText, format!("{:?} names no file", item.path()))
                    .found(format!("{text:?}"))
                    .allowed("file:/PATH of the CA certificates (PEM), the same on every agent"),
            );
        }
        path
    });
    // MariaDB's programs verify the name too, or else go on without TLS where the server offers none.
    let modes = match engine {
        Some(Engine::Mariadb | Engine::Sqlserver) => [("full", false)].as_slice(),
        _ => &[("full", false), ("ca", true)],
    };
    let any_name = table.get("verify").map_or(Some(false), |item| item.word(modes));
    table.finish();
    Some(DatabaseTls { ca: ca?.to_owned(), any_name: any_name? })
}

/// How the application comes in.
fn access(table: &Section<'_>, engine: Option<Engine>) -> Access {
    let get = |has, key| key_if(table, engine, has, key);
    let application =
        get(|can| can.application_login, "application").and_then(|item| item.filled()).unwrap_or_default();
    let poolers = get(|can| can.poolers, "poolers").and_then(|item| item.list()).unwrap_or_default();
    let consent = get(|can| can.sysadmin || can.superuser_application, "accept_sysadmin");
    let needs_login =
        application.is_empty() && engine.is_some_and(|engine| engine.capabilities().superuser_application);
    if let Some(item) = consent.as_ref().filter(|_| needs_login) {
        item.fault(
            Fault::new(
                FaultCode::SharedLogin,
                "accept_sysadmin needs the name of the application's superuser",
            )
            .help("write application = \"LOGIN\", or delete accept_sysadmin"),
        );
    }
    let service_login = get(|can| can.sysadmin, "service_login");
    if let (Some(item), None) = (&service_login, &consent) {
        item.fault(
            Fault::new(FaultCode::SharedLogin, "service_login weakens the lockout and needs accept_sysadmin")
                .help("write accept_sysadmin = \"WHO ACCEPTS IT, AND WHY\", or delete service_login"),
        );
    }
    let switches = engine.is_none_or(|engine| engine.capabilities().server_settings);
    Access {
        migrated_with: None,
        switched: if switches { super::switched::read(table) } else { Default::default() },
        accept_sysadmin: consent.and_then(|item| item.filled()).unwrap_or_default().to_owned(),
        service_login: service_login.and_then(|item| item.filled()).unwrap_or_default().to_owned(),
        application: application.to_owned(),
        upgrade_connections: get(|can| can.connection_limit, "upgrade_connections")
            .and_then(|item| item.number(1..=UPGRADE_CONNECTIONS_MAX)),
        client_image: get(|can| can.poolers, "client_image")
            .and_then(|item| item.filled())
            .unwrap_or_default()
            .to_owned(),
        poolers: poolers.iter().filter_map(pooler).collect(),
        pooler_reset: get(|can| can.poolers, "pooler_reset")
            .and_then(|item| item.texts())
            .unwrap_or_default(),
        migration_accounts: engine
            .is_none_or(|engine| engine.capabilities().windows_accounts)
            .then(|| table.get_renamed("migration_accounts", "holders"))
            .flatten()
            .and_then(|item| migration_accounts(&item))
            .unwrap_or_default(),
    }
}

/// An account of Windows for each member, and no account twice.
fn migration_accounts(item: &Item<'_>) -> Option<BTreeMap<MemberName, String>> {
    let table = item.table()?;
    let mut all: BTreeMap<MemberName, String> = BTreeMap::new();
    for (member, span, item) in table.entries() {
        let Some(account) = item.filled() else { continue };
        if !account.split_once('\\').is_some_and(|(domain, user)| !domain.is_empty() && !user.is_empty()) {
            let fault = Fault::new(FaultCode::BadText, format!("{:?} is not a Windows account", item.path()));
            item.fault(fault.found(format!("{account:?}")).allowed(r"'DOMAIN\NAME', in single quotes"));
        }
        if let Some((other, _)) = all.iter().find(|(_, taken)| taken.to_lowercase() == account.to_lowercase())
        {
            item.fault(
                Fault::new(FaultCode::SharedLogin, format!("{member} and {other} share an account"))
                    .help("give each member its own account, so that it can be locked out separately"),
            );
        }
        match MemberName::new(member.as_str()) {
            Ok(member) => drop(all.insert(member, account.to_owned())),
            Err(error) => table.document().at(span, bad_name(&member, &error)),
        }
    }
    Some(all)
}

/// An address as the server tells it of a session.
fn pooler(item: &Item<'_>) -> Option<ClientAddress> {
    let text = item.text()?;
    let address = text.parse().ok();
    if address.is_none() {
        item.fault(
            Fault::new(FaultCode::BadAddress, format!("{:?} is not a client address", item.path()))
                .found(format!("{text:?}"))
                .allowed(
                    "an IP address as the server sees the pooler, or \"local\" for the server's own socket",
                ),
        );
    }
    address
}

fn infrastructure(table: &Section<'_>) -> Vec<Infrastructure> {
    let Some(items) = table.get("infrastructure").and_then(|item| item.list()) else { return Vec::new() };
    items
        .iter()
        .filter_map(|item| {
            let table = item.table()?;
            let text = |key| -> String {
                table.get(key).and_then(|item| item.text()).unwrap_or_default().to_owned()
            };
            let login = table.need("login", "write login = \"LOGIN\"").and_then(|item| item.filled());
            let (host, program) = (text("host"), text("program"));
            table.finish();
            Some(Infrastructure { login: login?.to_owned(), host, program })
        })
        .collect()
}
