//! Answers to browsers, each with what the browser has to know to keep users' text a text and others out.

use axum::{
    body::Body,
    http::{HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse as _, Response},
};

/// For every answer: it is kept nowhere, tells no other site where it came from, and is never taken for something else.
const ALWAYS: [(HeaderName, &str); 3] = [
    (header::CACHE_CONTROL, "no-store, no-transform"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

pub fn answer(status: StatusCode, kind: &'static str, body: impl Into<Body>) -> Response {
    let mut response = (status, body.into()).into_response();
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    for (name, value) in ALWAYS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// A page of ours. Its scripts and styles come from this agent alone, nothing in it can be made of text, no other site can put it
/// into a frame, and it talks to nobody but this agent and `others`.
pub fn page(status: StatusCode, html: &'static str, others: &[String]) -> Response {
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self' {}; base-uri 'none'; form-action 'none'; \
         frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
        others.join(" ")
    );
    let mut response = answer(status, "text/html; charset=utf-8", html);
    // Addresses of nodes are hosts and ports, which every header can hold.
    if let Ok(policy) = HeaderValue::from_str(&policy) {
        response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
    }
    response
}

pub fn json(status: StatusCode, value: &serde_json::Value) -> Response {
    answer(status, "application/json", value.to_string())
}

/// An answer whose parts must reach the browser at once.
pub fn streamed(kind: &'static str, body: Body) -> Response {
    let mut response = answer(StatusCode::OK, kind, body);
    // Otherwise nginx holds them back until its buffer is full.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

pub fn refused(why: &str) -> Response {
    json(StatusCode::CONFLICT, &serde_json::json!({ "refused": why }))
}

/// For whoever has no pass, or one that has ended.
pub fn nobody() -> Response {
    json(
        StatusCode::UNAUTHORIZED,
        &serde_json::json!({ "refused": "The link is missing, expired or revoked. To get one: lockkeeper console" }),
    )
}
