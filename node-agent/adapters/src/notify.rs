//! Tells people, by a program, a web hook or a chat of theirs. Knows nothing of what is told.

use crate::{
    exec::{Job, direct},
    http::{HttpRequest, exchange, parse},
    secret,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    cluster::{Chat, NoticeRoute, SecretRef},
    time::Millis,
};
use reqwest::Url;
use secrecy::ExposeSecret as _;
use std::collections::BTreeMap;

/// Whoever pages somebody answers within seconds; one that hangs must not keep the next notice.
pub const LIMIT: Millis = Millis::from_secs(30);

/// Posts `json` to a URL, or to the one that a reference to a secret holds; any 2xx took the notice. No error shows the URL.
pub async fn post(address: &str, route: &NoticeRoute, json: &str) -> Result<(), String> {
    in_time(request(address, "", route, HttpRequest { json: Some(json), ..HttpRequest::default() })).await
}

/// Says `json` in a room. Matrix drops what it has got under the same id.
pub async fn chat(room: &Chat, route: &NoticeRoute, id: &str, json: &str) -> Result<(), String> {
    let Some(token) = &room.token else { return post(&room.address, route, json).await };
    in_time(async {
        let token = secret::resolve(token).await.map_err(|failure| failure.to_string())?;
        let ask = HttpRequest {
            json: Some(json),
            put: true,
            token: Some(token.expose_secret()),
            ..HttpRequest::default()
        };
        request(&room.address, &format!("/{id}"), route, ask).await
    })
    .await
}

/// Gives a delivery [`LIMIT`] to finish.
pub(crate) async fn in_time<T>(delivery: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    tokio::time::timeout(LIMIT.into(), delivery).await.map_err(|_| format!("no answer within {LIMIT}"))?
}

/// The URL behind an address, with `more` at its end.
async fn url(address: &str, more: &str) -> Result<Url, String> {
    if address.starts_with("http://") || address.starts_with("https://") {
        return parse(&format!("{address}{more}")).ok_or_else(|| "the URL is not valid".to_owned());
    }
    let url = secret::resolve(&SecretRef(address.to_owned())).await.map_err(|failure| failure.to_string())?;
    let url = parse(&format!("{}{more}", url.expose_secret()));
    url.ok_or_else(|| "the secret holds no http:// or https:// URL".to_owned())
}

async fn request(address: &str, more: &str, route: &NoticeRoute, ask: HttpRequest<'_>) -> Result<(), String> {
    let proxy = match &route.proxy {
        Some(proxy) => Some(url(proxy, "").await.map_err(|why| format!("proxy: {why}"))?),
        None => None,
    };
    // A 2xx whose body is cut off or too long must not cause a second notice.
    let ask = HttpRequest { status_only: true, ca: route.ca.as_deref(), proxy: proxy.as_ref(), ..ask };
    let why = match exchange(&url(address, more).await?, ask).await {
        Ok(answer) if answer.status.is_success() => return Ok(()),
        Ok(answer) => format!("the server answered {}", answer.status),
        // The library does not pass on the status that the proxy answered.
        Err(why) if why == "tunnel error: unsuccessful" => {
            "it refused CONNECT; check its login and rules, and that it reaches the server".to_owned()
        }
        Err(why) => why,
    };
    Err(if proxy.is_some() { format!("via the proxy: {why}") } else { why })
}

/// Runs `argv` with `input` on its standard input; it took the notice if it ends with status 0.
pub async fn run(argv: &[String], env: BTreeMap<String, String>, input: &str) -> Result<(), Failure> {
    let job = Job { env, ..Job::look(argv.to_vec(), LIMIT) };
    let result = direct::told(&job, input).await?;
    result.check_exit(argv.first().map_or("", String::as_str), &[])
}
