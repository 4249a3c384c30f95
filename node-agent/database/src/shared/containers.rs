//! The address of a Compose service's container, which changes whenever that is made or started anew.
//!
//! Each connection asks for it, so the daemon is asked on its socket, without a process.

use lockkeeper_core::compose::service_at;
use serde_json::Value;
use std::{io, time::Duration};

pub const SOCKET: &str = "/var/run/docker.sock";
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

#[cfg(unix)]
async fn running() -> io::Result<Vec<Value>> {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let (mut daemon, mut answer) = (tokio::net::UnixStream::connect(SOCKET).await?, String::new());
    // In this version of HTTP the body is not in chunks.
    daemon.write_all(b"GET /containers/json HTTP/1.0\r\nHost: docker\r\n\r\n").await?;
    daemon.read_to_string(&mut answer).await?;
    Ok(serde_json::from_slice(answer.split_once("\r\n\r\n").unwrap_or_default().1.as_bytes())?)
}

#[cfg(windows)]
async fn running() -> io::Result<Vec<Value>> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The addresses of a container, as the daemon lists or inspects it.
pub fn addresses(container: &Value) -> Vec<String> {
    if container["HostConfig"]["NetworkMode"] == "host" {
        return vec!["127.0.0.1".to_owned()];
    }
    let networks =
        container["NetworkSettings"]["Networks"].as_object().into_iter().flat_map(|all| all.values());
    let all =
        networks.flat_map(|network| ["IPAddress", "GlobalIPv6Address"].map(|key| network[key].as_str()));
    all.flatten().filter(|address| !address.is_empty()).map(str::to_owned).collect()
}

/// A container of `compose run` counts only while the service has none of its own.
fn address_in(running: &[Value], (project, service): (&str, &str)) -> Option<String> {
    let has = |container: &Value, name: &str, value: &str| {
        container["Labels"][format!("com.docker.compose.{name}")] == value
    };
    let own = running.iter().filter(|one| has(one, "project", project) && has(one, "service", service));
    addresses(own.min_by_key(|one| has(one, "oneoff", "True"))?).into_iter().next()
}

async fn listed() -> io::Result<Vec<Value>> {
    let answer = tokio::time::timeout(ANSWER_WITHIN, running()).await.unwrap_or_else(|late| Err(late.into()));
    answer.map_err(|error| io::Error::other(format!("Docker's daemon does not answer at {SOCKET}: {error}")))
}

/// What to connect to for a host's name: the name itself, unless it is that of a service.
pub async fn resolve(host: &str) -> io::Result<String> {
    let Some((project, service)) = service_at(host) else { return Ok(host.to_owned()) };
    address_in(&listed().await?, (project, service)).ok_or_else(|| {
        io::Error::other(format!("the service {service} of the project {project} has no running container"))
    })
}

/// Those of all running containers of this host.
pub async fn own_addresses() -> Vec<String> {
    listed().await.unwrap_or_default().iter().flat_map(addresses).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_services_own_container_comes_before_one_that_runs_once() {
        let one = |project, one_off, address| {
            let labels = [("project", project), ("service", "db"), ("oneoff", one_off)];
            let labels =
                Value::from_iter(labels.map(|(name, value)| (format!("com.docker.compose.{name}"), value)));
            json!({ "Labels": labels, "NetworkSettings": { "Networks": { "default": { "IPAddress": address } } } })
        };
        let all = [
            one("other", "False", "10.0.0.1"),
            one("shop", "True", "10.0.0.2"),
            one("shop", "False", "10.0.0.3"),
        ];
        let found = [3, 2, 1].map(|count| address_in(&all[..count], ("shop", "db")));
        assert_eq!(found, [Some("10.0.0.3".to_owned()), Some("10.0.0.2".to_owned()), None]);
    }
}
