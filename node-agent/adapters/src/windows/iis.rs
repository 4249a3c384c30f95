//! What IIS has, by `appcmd.exe`, which speaks no language but its own:
//! <https://learn.microsoft.com/iis/get-started/getting-started-with-iis/getting-started-with-appcmdexe>.

use super::{run, same, told};
use crate::{HostCode, spawn::End};
use lockkeeper_agent::host::Failure;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IisSite {
    pub name: String,
    pub bindings: Vec<Binding>,
    /// `Started`, `Stopped`, on its way there, or `Unknown` while the web server itself is stopped.
    pub state: String,
}

/// `https/*:4433:admin.example.org`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Binding {
    /// `http` or `https`.
    pub protocol: String,
    /// An address of this host, or `*`.
    pub address: String,
    pub port: u16,
    /// The name by which it is asked; may be empty.
    pub host: String,
}

/// An application: `SITE/PATH`, and `SITE/` for a site's root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IisApplication {
    pub name: String,
    /// The pool whose processes serve it.
    pub pool: String,
}

/// Where the tool is. It is not in Windows' search path.
pub fn appcmd() -> String {
    if cfg!(unix) {
        return "appcmd.exe".to_owned();
    }
    let windows = std::env::var_os("SystemRoot").unwrap_or_else(|| r"C:\Windows".into());
    format!(r"{}\System32\inetsrv\appcmd.exe", windows.display())
}

/// Every object of a kind, as its name and what stands in the brackets behind it.
pub(super) async fn list(kind: &str) -> Result<Vec<(String, String)>, Failure> {
    let ran = run(&[&appcmd(), "list", kind]).await?;
    // So it ends where there is none.
    if ran.end == End::Exited(1) && ran.stdout.trim().is_empty() && ran.stderr.trim().is_empty() {
        return Ok(Vec::new());
    }
    ran.check_exit(&format!("appcmd.exe list {kind}"), &[])?;
    let lines = ran.stdout.lines().map(str::trim).filter(|line| !line.is_empty());
    let unread = |line| HostCode::ServiceUnknown.failure(format!("appcmd.exe list {kind} answers {line:?}"));
    lines.map(|line| object(line).ok_or_else(|| unread(line))).collect()
}

/// Of `SITE "Default Web Site" (id:1,bindings:http/*:80:,state:Started)`. No name has a quote in it.
fn object(line: &str) -> Option<(String, String)> {
    let (name, rest) = line.split_once(" \"")?.1.split_once("\" (")?;
    Some((name.to_owned(), rest.strip_suffix(')')?.to_owned()))
}

fn site((name, about): (String, String)) -> IisSite {
    let (before, state) = about.rsplit_once(",state:").unwrap_or((&about, ""));
    let bindings = before.split_once("bindings:").map_or("", |(_, bindings)| bindings);
    IisSite { name, bindings: bindings.split(',').filter_map(binding).collect(), state: state.to_owned() }
}

/// Other protocols, such as `net.pipe`, have no such parts.
fn binding(text: &str) -> Option<Binding> {
    let (protocol, place) = text.split_once('/')?;
    let (rest, host) = place.rsplit_once(':')?;
    let (address, port) = rest.rsplit_once(':')?;
    let [protocol, address, host] = [protocol, address, host].map(str::to_owned);
    Some(Binding { protocol, address, port: port.parse().ok()?, host })
}

pub async fn sites() -> Result<Vec<IisSite>, Failure> {
    Ok(list("site").await?.into_iter().map(site).collect())
}

/// The site of this name, or an error that says which there are.
pub fn named<'s>(sites: &'s [IisSite], name: &str) -> Result<&'s IisSite, Failure> {
    sites.iter().find(|site| same(&site.name, name)).ok_or_else(|| no_site(sites, name))
}

pub(super) fn no_site(sites: &[IisSite], name: &str) -> Failure {
    let there: Vec<&str> = sites.iter().map(|site| site.name.as_str()).collect();
    HostCode::PartUnknown.failure(format!("IIS has no site {name:?}; it has {there:?}"))
}

pub async fn applications() -> Result<Vec<IisApplication>, Failure> {
    let application = |(name, about): (String, String)| {
        let pool = about.strip_prefix("applicationPool:").unwrap_or(&about).to_owned();
        IisApplication { name, pool }
    };
    Ok(list("app").await?.into_iter().map(application).collect())
}

/// One attribute of a `site`, an `apppool` or a `vdir`.
pub(super) async fn attribute(kind: &str, name: &str, attribute: &str) -> Result<String, Failure> {
    Ok(told(&[&appcmd(), "list", kind, name, &format!("/text:{attribute}")]).await?.trim().to_owned())
}

pub(super) async fn set(kind: &str, name: &str, attribute: &str, value: &str) -> Result<(), Failure> {
    told(&[&appcmd(), "set", kind, &format!("/{kind}.name:{name}"), &format!("/{attribute}:{value}")])
        .await
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_site_is_read_with_every_binding_that_has_a_port() {
        let line = r#"SITE "Shop (old)" (id:2,bindings:http/*:80:,net.tcp/808:*,net.pipe/*,https/[::1]:4433:a.example.org,state:Stopped)"#;
        let read = site(object(line).unwrap());
        assert_eq!((read.name.as_str(), read.state.as_str()), ("Shop (old)", "Stopped"));
        let bindings: Vec<_> =
            read.bindings.iter().map(|b| (&*b.protocol, &*b.address, b.port, &*b.host)).collect();
        assert_eq!(bindings, [("http", "*", 80, ""), ("https", "[::1]", 4433, "a.example.org")]);
        assert_eq!(site(object(r#"SITE "a" (id:3,bindings:,state:Unknown)"#).unwrap()).bindings, []);
    }

    #[test]
    fn an_error_is_no_object() {
        assert_eq!(object("ERROR ( message:Configuration error )"), None);
        assert_eq!(object(r#"ERROR ( message:Cannot find SITE object with identifier "a". )"#), None);
    }
}
