//! `HOST:PORT`, read by one rule in every file.

use super::Item;
use crate::fault::{Fault, FaultCode};
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Host and port of `host:port` or `[v6]:port`.
pub fn split_address(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let digits = port.bytes().all(|byte| byte.is_ascii_digit());
    let port: u16 = port.parse().ok().filter(|port| *port > 0 && digits)?;
    let good = match host.strip_prefix('[').and_then(|h| h.strip_suffix(']')) {
        Some(v6) => v6.parse::<Ipv6Addr>().is_ok(),
        None => is_host(host),
    };
    good.then_some((host, port))
}

/// A host name or IPv4 address.
pub fn is_host(host: &str) -> bool {
    let label = |l: &str| {
        !l.is_empty()
            && l.len() <= 63
            && !l.starts_with('-')
            && !l.ends_with('-')
            && l.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'))
    };
    // What is made of digits only must be a whole IPv4 address: `10.77.0` is nobody's name.
    let numbers = host.chars().all(|c| c.is_ascii_digit() || c == '.');
    host.len() <= 253 && host.split('.').all(label) && (!numbers || host.parse::<Ipv4Addr>().is_ok())
}

/// The IP address that a host is written as; none of a name but this host's own.
fn ip(host: &str) -> Option<IpAddr> {
    if host.eq_ignore_ascii_case("localhost") {
        return Some(Ipv4Addr::LOCALHOST.into());
    }
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    bare.parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

/// The host in the one spelling that tells whether two are the same.
pub fn canonical_host(host: &str) -> String {
    ip(host).map_or_else(|| host.to_ascii_lowercase(), |ip| ip.to_string())
}

/// Host and port of a URL or of `HOST:PORT`.
pub fn endpoint(address: &str) -> (&str, u16) {
    let (scheme, rest) = address.split_once("://").unwrap_or(("", address));
    let authority =
        rest.split(['/', '?']).next().and_then(|part| part.rsplit('@').next()).unwrap_or_default();
    let named = authority.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = named.unwrap_or((authority, if scheme == "https" { 443 } else { 80 }));
    (host.trim_matches(['[', ']']), port)
}

/// Whether only the host itself reaches this address.
pub fn is_loopback(host: &str) -> bool {
    ip(host).is_some_and(|ip| ip.is_loopback())
}

impl Item<'_> {
    pub fn address(&self) -> Option<String> {
        let text = self.text()?;
        let fault = match split_address(text) {
            None => Fault::new(FaultCode::BadAddress, format!("{:?} is not an address", self.path()))
                .help("give host and port"),
            Some((host, _))
                if ip(host).is_some_and(|ip| {
                    ip.is_unspecified() || ip.is_multicast() || ip == IpAddr::V4(Ipv4Addr::BROADCAST)
                }) =>
            {
                Fault::new(FaultCode::BadAddress, format!("{:?} is not an address others can reach", self.path()))
                    .help("write the host's own name or address, the same in the cluster file and in its agent.toml")
            }
            Some(_) => return Some(text.to_owned()),
        };
        self.fault(
            fault.found(format!("{text:?}")).allowed(
                "HOST:PORT, such as \"10.77.0.11:7440\", \"n1.example:7440\" or \"[fd00::11]:7440\"",
            ),
        );
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_a_host_and_a_port() {
        for good in ["10.77.0.11:7440", "n1.example:1", "[fd00::11]:7440", "localhost:65535"] {
            assert!(split_address(good).is_some(), "{good}");
        }
        for bad in [
            "10.77.0.11",
            "10.77.0:7440",
            ":7440",
            "a b:1",
            "n1:0",
            "n1:70000",
            "[zz]:1",
            "-x:1",
            "n1:",
            "n1:+7440",
        ] {
            assert!(split_address(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn a_host_has_one_canonical_spelling() {
        for (one, other) in [
            ("[fd00::11]", "[fd00:0::0011]"),
            ("N1.Example", "n1.example"),
            ("localhost", "127.0.0.1"),
            ("[::ffff:10.0.0.1]", "10.0.0.1"),
        ] {
            assert_eq!(canonical_host(one), canonical_host(other));
        }
        assert!(is_loopback("[::1]") && is_loopback("127.0.0.2") && !is_loopback("n1"));
    }
}
