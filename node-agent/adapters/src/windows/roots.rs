//! The directories that sites and applications are served from: whose they are, and the page that says that they are offline.

use super::iis;
use crate::HostCode;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::path::lies_in;
use lockkeeper_platform::fs as platform;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// What IIS puts into its default site.
const DELIVERED: [&str; 5] = ["iisstart.htm", "iisstart.png", "iis-85.png", "welcome.png", "aspnet_client"];

/// While a file of this name is in its directory, an ASP.NET application is ended and everybody gets the file.
const OFFLINE: &str = "app_offline.htm";

/// Ends a page of ours. Another one is neither replaced nor removed.
const MARK: &str = "<!-- put here by Lockkeeper -->";

/// What people see unless the site has a page of its own.
pub const PAGE: &str = "<!doctype html><meta charset=\"utf-8\"><title>Maintenance</title><p>This service is being upgraded.</p>\n";

/// With `%SystemDrive%` and its like filled in. What is not set stays, as Windows leaves it.
fn expanded(path: &str, variable: impl Fn(&str) -> Option<String>) -> String {
    let mut parts = path.split('%');
    let mut whole = parts.next().unwrap_or_default().to_owned();
    while let Some(name) = parts.next() {
        match parts.next() {
            Some(rest) => whole += &(variable(name).unwrap_or_else(|| format!("%{name}%")) + rest),
            None => whole += &format!("%{name}"),
        }
    }
    whole
}

fn here(path: &str) -> String {
    expanded(path, |name| std::env::var_os(name)?.into_string().ok())
}

/// The directory of `SITE` or `SITE/PATH`.
async fn directory(application: &str) -> Result<String, Failure> {
    let root = format!("{}/", application.trim_end_matches('/'));
    let path = iis::attribute("vdir", &root, "physicalPath").await;
    let unknown =
        |failure: Failure| format!("IIS has no directory for {application:?}: {}", failure.message());
    Ok(here(&path.map_err(|failure| HostCode::PartUnknown.failure(unknown(failure)))?))
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| HostCode::Files.failure(format!("{}: {error}", path.display()))
}

/// Refuses a site whose root is not `within` one of the product's directories, unless nothing is there but what IIS delivers.
pub async fn own(site: &str, within: &[String]) -> Result<String, Failure> {
    let root = directory(site).await?;
    if within.iter().any(|own| lies_in(&root, &here(own))) {
        return Ok(format!("{root} belongs to the product"));
    }
    for entry in fs::read_dir(&root).map_err(unreadable(Path::new(&root)))? {
        let name = entry.map_err(unreadable(Path::new(&root)))?.file_name().to_string_lossy().into_owned();
        if !DELIVERED.contains(&name.to_lowercase().as_str()) {
            return Err(
                HostCode::PlaceTaken.failure(format!("the root of {site} is {root}, which holds {name}"))
            );
        }
    }
    Ok(format!("{root} holds no application"))
}

/// The offline page's place, and whether ours is there.
async fn offline(application: &str) -> Result<(PathBuf, bool), Failure> {
    let path = Path::new(&directory(application).await?).join(OFFLINE);
    match fs::read(&path) {
        Ok(page) if page.ends_with(MARK.as_bytes()) => Ok((path, true)),
        Ok(_) => {
            Err(HostCode::PlaceTaken.failure(format!("{} was not put there by Lockkeeper", path.display())))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((path, false)),
        Err(error) => Err(unreadable(&path)(error)),
    }
}

/// Whether the application shows our offline page.
pub async fn is_offline(application: &str) -> Result<bool, Failure> {
    Ok(offline(application).await?.1)
}

/// Shows this page, or the application again.
pub async fn set_offline(application: &str, page: Option<&str>) -> Result<(), Failure> {
    let (path, there) = offline(application).await?;
    let done = match page {
        // Half a page would not be known as ours.
        Some(page) => {
            let aside = path.with_extension("lockkeeper");
            fs::write(&aside, format!("{page}{MARK}")).and_then(|()| platform::rename(&aside, &path))
        }
        None if there => fs::remove_file(&path),
        None => Ok(()),
    };
    done.map_err(unreadable(&path))
}

#[cfg(test)]
mod tests {
    use super::expanded;

    #[test]
    fn variables_are_filled_in_and_other_signs_stay() {
        let fill = |path| expanded(path, |name| (name == "SystemDrive").then(|| "C:".to_owned()));
        assert_eq!(fill(r"%SystemDrive%\inetpub\wwwroot"), r"C:\inetpub\wwwroot");
        assert_eq!((fill(r"%Other%\a"), fill(r"D:\100%")), (r"%Other%\a".to_owned(), r"D:\100%".to_owned()));
    }
}
