//! What a browser may ask for.

use super::{
    Console, Pass,
    answers::{answer, nobody, page, refused, streamed},
    pulse,
};
use crate::{
    api::{Api, operator_service},
    limits,
};
use axum::{
    Extension, Router,
    body::{Body, to_bytes},
    extract::{Query, State},
    http::{HeaderMap, HeaderValue, StatusCode, Uri, header},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse as _, Redirect, Response},
    routing::{get, post},
};
use futures::TryFutureExt as _;
use lockkeeper_core::{identity::Right, observe::OutputQuery, time::Millis};
use lockkeeper_pages::{LOOKS, dialog::Confirmation};
use lockkeeper_proto::{port::Group as _, transport::PeerInfo};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::json;
use std::convert::Infallible;

/// The largest request: a plan file, as over gRPC.
const BODY_MAX: usize = limits::ENVELOPE_MAX;

/// How much is read of a request without a valid pass, and for how long.
const UNAUTHORISED_BODY_MAX: usize = 16 * 1024;
const UNAUTHORISED_WAIT: Millis = Millis::from_secs(2);

/// How long a browser remembers that it may ask this agent from another one's page, in seconds.
const ASKED_FOR: &str = "600";

/// All routes.
pub(super) fn router(console: Console) -> Router {
    // Clients in other languages may offer the protocols of browsers, and go on to speak gRPC.
    let operator = operator_service(console.api.clone());
    Router::new()
        .route("/", get(index))
        .route(
            "/console.js",
            get(async || answer(StatusCode::OK, "text/javascript", include_str!("console.js"))),
        )
        .route("/console.css", get(looks))
        .route("/watch", get(watch).options(asked))
        .route("/plan", post(plan).options(asked))
        .route("/ask", post(ask).options(asked))
        .route("/dialog", post(dialog).options(asked))
        .route("/log", post(log).options(asked))
        .fallback(unknown)
        .layer(from_fn_with_state(console.clone(), for_our_pages))
        .with_state(console)
        .route_service("/lockkeeper.v1.Operator/{call}", operator)
}

#[derive(Deserialize)]
struct Shown {
    #[serde(default)]
    pass: String,
    /// The page has its pass from the fragment of its address, which no proxy sees or logs.
    open: Option<String>,
}

/// The page, which holds nothing yet; or, for whoever is nobody, what to do about that.
async fn index(
    State(console): State<Console>,
    Extension(info): Extension<PeerInfo>,
    Query(shown): Query<Shown>,
) -> Response {
    if console.by_certificate(&info).is_some() || console.by_pass(&shown.pass).is_some() {
        return page(StatusCode::OK, include_str!("page.html"), &console.others());
    }
    if shown.open.is_some() {
        return page(StatusCode::OK, include_str!("page.html"), &[]);
    }
    page(StatusCode::FORBIDDEN, include_str!("forbidden.html"), &[])
}

/// The page's relative addresses need the final slash of the public path.
async fn unknown(State(console): State<Console>, uri: Uri) -> Response {
    if uri.path() == console.prefix() {
        return Redirect::temporary(&format!("{}/?{}", uri.path(), uri.query().unwrap_or_default()))
            .into_response();
    }
    answer(
        StatusCode::NOT_FOUND,
        "text/plain",
        "Not found. To serve the console under a path, set [console] public_url in agent.toml.\n",
    )
}

async fn looks() -> Response {
    answer(StatusCode::OK, "text/css", concat!(include_str!("console.css"), "\n").to_owned() + LOOKS)
}

/// News, a line each time something changed: first who watches, then what there is to see.
async fn watch(
    State(console): State<Console>,
    Extension(info): Extension<PeerInfo>,
    headers: HeaderMap,
) -> Response {
    let pass = console.by_header(&headers).or_else(|| console.by_certificate(&info));
    let Some(pass) = pass.filter(|pass| console.counts(pass)) else { return nobody() };
    let pass = pass.opened();
    // The page may have to go on with another agent, where it has only this pass.
    // The log admits the guests of a longer link, until it is revoked.
    let usual = Pass::made(String::new(), pass.role, console.api.clock.wall_ms());
    console.api.guests.welcome(pass.ends.min(usual.ends));
    let actor = pass.actor(console.api.me.as_str());
    let mut reader = console.news.read();
    let lines = async_stream::stream! {
        yield Ok::<_, Infallible>(console.greeting(&pass));
        while let Some(line) = reader.next(&console.api, &actor).await {
            if !console.counts(&pass) {
                // The page empties itself now, because it may not be let in again even to be refused.
                let applied = console.api.group.follow().borrow().applied;
                yield Ok(format!("{}\n", json!({ "withdrawn": true, "applied": applied })));
                return;
            }
            yield Ok(line);
        }
    };
    streamed("application/x-ndjson", Body::from_stream(lines))
}

#[derive(Deserialize)]
struct Asked {
    /// The same if the page asks another agent again.
    id: String,
    /// When the page sent it, by the agents' clock.
    sent: Option<u64>,
    #[serde(flatten)]
    ask: Confirmation,
}

/// Reads a short body first: leaving it unread resets the HTTP/2 stream, and some clients then discard the response.
async fn turn_away(console: &Console, body: Body) -> Response {
    tokio::select! {
        biased;
        _read = to_bytes(body, UNAUTHORISED_BODY_MAX) => {}
        () = console.api.clock.sleep(UNAUTHORISED_WAIT) => {}
    }
    nobody()
}

/// What a plan file says.
async fn plan(State(console): State<Console>, headers: HeaderMap, body: Body) -> Response {
    let Some(pass) = console.by_header(&headers) else { return turn_away(&console, body).await };
    let text = to_bytes(body, BODY_MAX).await.ok().and_then(|body| String::from_utf8(body.into()).ok());
    let Some(text) = text else { return refused("this is no plan file") };
    let api = console.api;
    pulse::answer(api.clock.clone(), async move { api.explain(&pass.actor(api.me.as_str()), &text).await })
        .await
}

/// Answers a JSON request of somebody who has a pass.
async fn call<Q: DeserializeOwned, A: Serialize, F: Future<Output = Result<A, String>> + Send + 'static>(
    console: Console,
    headers: HeaderMap,
    body: Body,
    serve: impl FnOnce(Api, Pass, Q) -> F,
) -> Response {
    let Some(pass) = console.by_header(&headers) else { return turn_away(&console, body).await };
    let Ok(body) = to_bytes(body, BODY_MAX).await else { return refused("the request is too large") };
    let request = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return refused(&error.to_string()),
    };
    let (clock, work) = (console.api.clock.clone(), serve(console.api, pass, request));
    pulse::answer(clock, work.map_ok(|done| json!({ "done": done }))).await
}

/// Does what a person asks for.
async fn ask(State(console): State<Console>, headers: HeaderMap, body: Body) -> Response {
    call(console, headers, body, |api, pass, asked: Asked| async move {
        // It may have lain in the socket of an agent that hung.
        let age = asked.sent.map_or(0, |sent| api.clock.wall_ms().saturating_sub(sent));
        if age > limits::BROWSER_REQUEST_LATE.0 {
            return Err(format!(
                "The request reached {} over a minute late, or the agents' clocks differ.",
                api.me
            ));
        }
        api.ask(&pass, asked.id, asked.ask).await
    })
    .await
}

async fn dialog(State(console): State<Console>, headers: HeaderMap, body: Body) -> Response {
    call(console, headers, body, |api, pass, open| async move {
        api.dialog(&pass.actor(api.me.as_str()), open).await
    })
    .await
}

async fn log(State(console): State<Console>, headers: HeaderMap, body: Body) -> Response {
    call(
        console,
        headers,
        body,
        |api, pass, query: OutputQuery| async move { api.step_log(&pass, query).await },
    )
    .await
}

/// A browser asks first whether a page of another agent may ask us; [`for_our_pages`] says so.
async fn asked() -> Response {
    answer(StatusCode::NO_CONTENT, "text/plain", Body::empty())
}

/// Lets pages of our other agents read the answers, and no others.
async fn for_our_pages(
    State(console): State<Console>,
    request: axum::extract::Request,
    next: Next,
) -> Response {
    let origin = request.headers().get(header::ORIGIN).cloned();
    let mut response = next.run(request).await;
    let ours =
        origin.filter(|origin| console.others().iter().any(|other| other.as_bytes() == origin.as_bytes()));
    if let Some(origin) = ours {
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        let allowed = HeaderValue::from_static("authorization, content-type");
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, allowed);
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static(ASKED_FOR));
    }
    response
}

impl Console {
    /// The path of the public address without its final slash; empty for none.
    pub(super) fn prefix(&self) -> String {
        let public = self.api.public_url.get().and_then(|url| url.parse::<Uri>().ok());
        public.map(|url| url.path().trim_end_matches('/').to_owned()).unwrap_or_default()
    }

    /// Where the other agents' pages are.
    fn others(&self) -> Vec<String> {
        let state = self.api.group.follow().borrow().state.clone();
        let others = state.nodes.iter().filter(|(name, _)| **name != self.api.me);
        others.map(|(_, node)| format!("https://{}", node.address)).collect()
    }

    fn counts(&self, pass: &Pass) -> bool {
        pass.counts(&self.api.group.follow().borrow().state, self.api.clock.wall_ms())
    }

    /// Who watches, what they may do, and how to go on elsewhere.
    fn greeting(&self, pass: &Pass) -> String {
        let may = |right: Right| pass.role.may(right);
        let state = self.api.group.follow().borrow().state.clone();
        let greeting = json!({
            "origin": state.nodes.get(&self.api.me).map(|node| format!("https://{}", node.address)),
            "me": self.api.me,
            "others": self.others(),
            "pass": pass.signed(&self.api.keys),
            "name": pass.name,
            "role": pass.role,
            "may": { "operate": may(Right::Operate), "approve": may(Right::Approve) },
        });
        format!("{greeting}\n")
    }
}
