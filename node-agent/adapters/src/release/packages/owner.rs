//! Which package owns a file, for `discover`.

use super::dbconfig::{self, Variables};
use crate::spawn::Tool;
use lockkeeper_discover::{Dbconfig, PackageKind, Packages};
use std::path::Path;

/// The packages behind a file.
pub(crate) struct Owner {
    pub packages: Packages,
    /// The configuration files of the one that has it.
    pub configuration: Vec<String>,
}

/// None if no package manager knows the file.
pub(crate) async fn of(file: &str) -> Result<Option<Owner>, String> {
    if !file.starts_with('/') || !Path::new(file).exists() {
        return Ok(None);
    }
    if Tool::find("dpkg-query").is_some()
        && let Some(name) = deb_of(file).await?
    {
        return deb(file, &name).await.map(Some);
    }
    // Where rpm has no database, a query would create one.
    if Tool::find("rpm").is_none() || !Path::new(ask(&["rpm", "--eval", "%{_dbpath}"]).await?.trim()).is_dir()
    {
        return Ok(None);
    }
    rpm(file).await
}

fn text_if_present(file: &str) -> Result<String, String> {
    match std::fs::read_to_string(file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(|error| format!("{file}: {error}")),
    }
}

async fn ask(argv: &[&str]) -> Result<String, String> {
    Tool::new(argv.iter().copied()).printed().await
}

/// The services among the files of these packages. `list` is the command that prints those.
async fn services(list: &[&str], each: &[(String, String)]) -> Result<Vec<String>, String> {
    let files =
        Tool::new(list.iter().copied().chain(each.iter().map(|(name, _)| name.as_str()))).printed().await?;
    let names = files.lines().filter_map(|file| file.rsplit_once("/systemd/system/")).map(|(_, name)| name);
    Ok(names.filter(|name| name.ends_with(".service") && !name.contains('/')).map(str::to_owned).collect())
}

/// The lines of a table whose columns are separated by tabs.
fn rows<const N: usize>(table: &str) -> impl Iterator<Item = [&str; N]> {
    table.lines().filter_map(|line| Vec::from_iter(line.split('\t')).try_into().ok())
}

async fn deb_of(file: &str) -> Result<Option<String>, String> {
    // A package may list its files with or without /usr.
    for path in [file, &format!("/usr{file}"), file.strip_prefix("/usr").unwrap_or(file)] {
        let pattern = path.replace('\\', "\\\\").replace('*', "\\*").replace('?', "\\?").replace('[', "\\[");
        let found = Tool::new(["dpkg-query", "--search", &pattern]).found(1).await?.unwrap_or_default();
        // Lines about diversions begin with a sentence, the others with names.
        let mut first = found.lines().filter_map(|line| line.split([':', ',']).next());
        if let Some(name) = first.find(|name| !name.contains(' ')) {
            return Ok(Some(name.to_owned()));
        }
    }
    Ok(None)
}

/// Without the suffix of a rebuild, which only some packages of a source may have.
fn without_rebuild(version: &str) -> &str {
    let split = version.rsplit_once("+b").filter(|(_, number)| number.parse::<u32>().is_ok());
    split.map_or(version, |(version, _)| version)
}

async fn deb(file: &str, name: &str) -> Result<Owner, String> {
    let format = "${db:Status-Status}\t${source:Package}\t${Version}\t${Package}\n";
    let table = ask(&["dpkg-query", "-W", "-f", format]).await?;
    let present =
        || rows::<4>(&table).filter(|[status, .., package]| *status == "installed" || *package == name);
    let origin = present()
        .find(|row| row[3] == name)
        .map(|[_, source, version, _]| (source, without_rebuild(version)));
    let related =
        present().filter(|[_, source, version, _]| Some((*source, without_rebuild(version))) == origin);
    let each = Vec::from_iter(related.map(|[.., version, name]| (name.to_owned(), version.to_owned())));
    let has_script =
        ask(&["dpkg-query", "--control-list", name]).await?.lines().any(|file| file == "postinst");
    let script = if has_script {
        ask(&["dpkg-query", "--control-show", name, "postinst"]).await?
    } else {
        String::new()
    };
    // Without its cache files, apt writes nothing.
    let offers =
        ["apt-cache", "-o", "Dir::Cache::pkgcache=", "-o", "Dir::Cache::srcpkgcache=", "madison", name];
    let offers = Tool::new(offers).within(lockkeeper_core::time::Millis::from_secs(120));
    let is_offered = Tool::find("apt-cache").is_some() && !offers.printed().await?.trim().is_empty();
    let own = ask(&["dpkg-query", "-W", "-f", "${Conffiles}\n", name]).await?;
    let by_ucf = text_if_present("/var/lib/ucf/registry")?;
    let by_ucf =
        by_ucf.lines().filter_map(|line| line.split_once([' ', '\t'])).filter(|(owner, _)| *owner == name);
    let own = own.lines().filter_map(|line| line.split_whitespace().next());
    let mut configuration = Vec::from_iter(own.chain(by_ucf.map(|(_, file)| file.trim())).map(str::to_owned));
    let mut dbconfig = None;
    if let Some(name) = dbconfig::name_in(&script) {
        let upgrades = Variables::of(&text_if_present(&dbconfig::settings_file(name))?).upgrades();
        let include = Variables::of(&script).include().map(str::to_owned);
        let logins = Vec::from_iter(include.into_iter().chain([dbconfig::settings_file(name)]));
        configuration.extend(logins.iter().cloned());
        dbconfig = Some(Dbconfig { name: name.to_owned(), logins, upgrades });
    }
    let units = services(&["dpkg-query", "-L"], &each).await?;
    let packages =
        Packages { kind: PackageKind::Deb, file: file.to_owned(), each, units, script, is_offered, dbconfig };
    Ok(Owner { packages, configuration })
}

async fn rpm(file: &str) -> Result<Option<Owner>, String> {
    let search = Tool::new(["rpm", "-qf", "--qf", "%{SOURCERPM}\n", file]);
    let result = search.result().await?;
    match (result.end == crate::spawn::End::Exited(0), result.stderr.is_empty()) {
        (true, _) => {}
        // It has one status for "no owner" and for errors, and prints only errors there.
        (false, true) => return Ok(None),
        (false, false) => return Err(search.failure(&result)),
    }
    let table = ask(&["rpm", "-qa", "--qf", "%{SOURCERPM}\t%{NAME}\t%{VERSION}-%{RELEASE}\n"]).await?;
    let related = rows::<3>(&table).filter(|[source, ..]| Some(*source) == result.stdout.lines().next());
    let each = Vec::from_iter(related.map(|[_, name, version]| (name.to_owned(), version.to_owned())));
    let units = services(&["rpm", "-ql"], &each).await?;
    let script = ask(&["rpm", "-qf", "--qf", "%{POSTIN}\n%{POSTTRANS}\n", file]).await?;
    let own = ask(&["rpm", "-qcf", file]).await?;
    let configuration = own.lines().filter(|line| line.starts_with('/')).map(str::to_owned).collect();
    let is_offered = Tool::find("dnf").is_some();
    let packages = Packages {
        kind: PackageKind::Rpm,
        file: file.to_owned(),
        each,
        units,
        script,
        is_offered,
        dbconfig: None,
    };
    Ok(Some(Owner { packages, configuration }))
}
