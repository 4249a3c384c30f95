//! The port of a site, and who else has one.

use super::{
    iis::{self, Binding, IisSite},
    same,
};
use crate::HostCode;
use lockkeeper_agent::host::Failure;
use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    time::Duration,
};
use tokio::{net::TcpStream, time::timeout};

/// Who listens on this host accepts at once. Windows takes two seconds to say that nobody does.
const ACCEPTS_WITHIN: Duration = Duration::from_secs(1);

/// The bindings of a site that are on one of these ports, or all of them. They must share one port, which is the setting's value.
fn moving<'s>(site: &'s IisSite, among: &[u16]) -> Result<(u16, Vec<&'s Binding>), Failure> {
    let bindings: Vec<_> =
        site.bindings.iter().filter(|b| among.is_empty() || among.contains(&b.port)).collect();
    match bindings.first().map(|binding| binding.port) {
        Some(port) if bindings.iter().all(|binding| binding.port == port) => Ok((port, bindings)),
        Some(_) | None => {
            let ports: Vec<u16> = site.bindings.iter().map(|binding| binding.port).collect();
            let wanted = if among.is_empty() { String::new() } else { format!(" of {among:?}") };
            Err(HostCode::PartUnknown
                .failure(format!("{} has the ports {ports:?}, and not one{wanted}", site.name)))
        }
    }
}

pub async fn read(site: &str, among: &[u16]) -> Result<u16, Failure> {
    Ok(moving(iis::named(&iis::sites().await?, site)?, among)?.0)
}

/// Moves it. Each binding keeps address, name and flags; the certificate stays with the old port.
pub async fn write(site: &str, among: &[u16], to: u16) -> Result<(), Failure> {
    let sites = iis::sites().await?;
    let site = iis::named(&sites, site)?;
    for Binding { protocol, address, port, host } in
        moving(site, among)?.1.into_iter().filter(|b| b.port != to)
    {
        let which = format!("bindings.[protocol='{protocol}',bindingInformation='{address}:{port}:{host}']");
        iis::set(
            "site",
            &site.name,
            &format!("{which}.bindingInformation"),
            &format!("{address}:{to}:{host}"),
        )
        .await?;
    }
    Ok(())
}

/// Refuses a port that any site claims `but` these, started or stopped, or on whose loopback address another program listens.
pub async fn free(port: u16, but: &[String]) -> Result<(), Failure> {
    let sites = iis::sites().await?;
    let claim = sites.iter().filter(|site| site.bindings.iter().any(|binding| binding.port == port));
    let (excused, others): (Vec<_>, Vec<_>) =
        claim.partition(|site| but.iter().any(|name| same(name, &site.name)));
    if let Some(site) = others.first() {
        return Err(HostCode::PlaceTaken.failure(format!("the site {} claims port {port}", site.name)));
    }
    if excused.iter().any(|site| site.state == "Started") {
        return Ok(());
    }
    let accepts = async |address: IpAddr| {
        matches!(timeout(ACCEPTS_WITHIN, TcpStream::connect((address, port))).await, Ok(Ok(_)))
    };
    match tokio::join!(accepts(Ipv4Addr::LOCALHOST.into()), accepts(Ipv6Addr::LOCALHOST.into())) {
        (false, false) => Ok(()),
        _ => {
            Err(HostCode::PlaceTaken
                .failure(format!("a program listens on port {port}; netstat -abno names it")))
        }
    }
}
