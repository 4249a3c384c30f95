//! Observes a host's units, sockets and balancers. `discover` sends the script over ssh, and an agent runs it for `check`.

use crate::{
    exec::{Job, direct},
    systemd,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    discover::{Survey, names_to_compare, unexplained},
    observe::SiteQuery,
    time::Millis,
};

/// Shell functions that print lines for [`item`].
pub const FUNCTIONS: &str = include_str!("observe.sh");

const WITHIN: Millis = Millis::from_secs(10);

/// Kind, name and text, from what follows the word `item` on a line.
pub fn item(line: &str) -> Option<[String; 3]> {
    let mut words = line.split(' ');
    let kind = words.next()?.to_owned();
    let mut next = || Some(String::from_utf8_lossy(&STANDARD.decode(words.next()?).ok()?).into_owned());
    Some([kind, next()?, next()?])
}

async fn call(function: &str) -> Result<Vec<[String; 3]>, Failure> {
    let job =
        Job::look(["/bin/sh", "-c", &format!("{FUNCTIONS}{function}")].map(str::to_owned).into(), WITHIN);
    let mut result = direct::whole(&job).await?;
    // Its output has the balancers' configuration, which stays out of a message.
    let items = std::mem::take(&mut result.stdout);
    result.judge("the observation", &[])?;
    Ok(items.lines().filter_map(|line| item(line.strip_prefix("item ")?)).collect())
}

async fn observe(file: &SiteQuery) -> Result<Survey, Failure> {
    let mut host = Survey { ssh: String::new(), items: call("observe").await? };
    let names: String =
        names_to_compare(&host, file).iter().map(|name| STANDARD.encode(name) + "\n").collect();
    if !names.is_empty() {
        host.items.extend(call(&format!("resolve <<END\n{names}END\n")).await?);
    }
    Ok(host)
}

/// What this host shows that the cluster file does not explain. Only root sees other accounts' sockets.
pub(crate) async fn compare(file: &SiteQuery) -> Vec<String> {
    if !systemd::is_running() || !lockkeeper_platform::process::is_root() {
        return Vec::new();
    }
    match observe(file).await {
        Ok(host) => unexplained(&host, file),
        Err(failure) => vec![format!("it is unknown what else runs here: {}", failure.text)],
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::call;

    #[tokio::test]
    async fn an_observation_that_breaks_off_is_not_an_empty_one() {
        assert_eq!(call("echo a | item kind name").await.unwrap(), [["kind", "name", "a\n"]]);
        let failure = call("echo a | item kind name; exit 3").await.unwrap_err();
        assert!(!failure.text.contains("item kind"), "{}", failure.text);
    }
}
