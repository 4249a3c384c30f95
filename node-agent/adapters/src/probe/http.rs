//! One HTTP request and what must be true of its answer.

use super::ProbeResult;
use crate::{
    code::HostCode,
    http::{HttpRequest, HttpResponse, exchange, parse},
};
use lockkeeper_core::{output::quoted, step::action::Https, time::Millis};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy)]
pub struct Wanted<'a> {
    pub status: u16,
    /// Text in the body; empty: any.
    pub contains: &'a str,
    /// Headers with exactly these values.
    pub headers: &'a BTreeMap<String, String>,
    /// JSON pointer -> value as text.
    pub json: &'a BTreeMap<String, String>,
    /// Of the whole exchange.
    pub timeout: Millis,
    /// The certificate.
    pub https: &'a Https,
}

pub async fn look(url: &str, wanted: &Wanted<'_>) -> ProbeResult {
    let Some(uri) = parse(url) else {
        let text = format!("{url:?} cannot be asked; allowed: http://HOST[:PORT]/PATH, or https://");
        return ProbeResult::Never(HostCode::ProbeInvalid.failure(text));
    };
    match tokio::time::timeout(wanted.timeout.into(), exchange(&uri, HttpRequest::trusting(wanted.https)))
        .await
    {
        Err(_) => ProbeResult::Missed(format!("{url}: no answer within {}", wanted.timeout)),
        Ok(Err(why)) => ProbeResult::Missed(format!("{url}: {why}")),
        Ok(Ok(answer)) => match check_answer(&answer, wanted) {
            Ok(seen) => ProbeResult::Passed(format!("{url}: {seen}")),
            Err(miss) => ProbeResult::Missed(format!("{url}: {miss}")),
        },
    }
}

fn check_answer(answer: &HttpResponse, wanted: &Wanted<'_>) -> Result<String, String> {
    let mut seen = vec![format!("status {}", answer.status.as_u16())];
    if answer.status.as_u16() != wanted.status {
        return Err(format!("expected status {}, found {}", wanted.status, answer.status.as_u16()));
    }
    for (name, value) in wanted.headers {
        let found = answer.headers.get(name).map(|v| String::from_utf8_lossy(v.as_bytes()).into_owned());
        if found.as_deref() != Some(value) {
            return Err(format!("header {name}: expected {value:?}, found {}", shown(found)));
        }
        seen.push(format!("{name}: {value}"));
    }
    let body = String::from_utf8_lossy(&answer.body);
    if !body.contains(wanted.contains) {
        return Err(format!("expected {:?} in the body, found {:?}", wanted.contains, quoted(&start(&body))));
    }
    if !wanted.contains.is_empty() {
        seen.push(format!("says {:?}", wanted.contains));
    }
    if !wanted.json.is_empty() {
        let json: serde_json::Value = serde_json::from_slice(&answer.body)
            .map_err(|_| format!("expected JSON, found {:?}", quoted(&start(&body))))?;
        for (pointer, value) in wanted.json {
            let found = json.pointer(pointer).map(as_text);
            if found.as_deref() != Some(value) {
                return Err(format!("{pointer}: expected {value:?}, found {}", shown(found)));
            }
            seen.push(format!("{pointer} = {value}"));
        }
    }
    Ok(seen.join(", "))
}

fn shown(found: Option<String>) -> String {
    found.map_or("none".to_owned(), |found| format!("{:?}", quoted(&found)))
}

/// A text without its quotes, anything else as JSON writes it.
fn as_text(value: &serde_json::Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn start(body: &str) -> String {
    body.trim().chars().take(120).collect()
}
