//! The console: one page on every agent, for people with a browser. It shows what `lockkeeper status`, `changes` and `history` show,
//! and asks what the command line asks, with the same rights.
//!
//! It answers on the agents' port, where a browser is told from everybody else by the protocols it offers. What is shown is made
//! by `lockkeeper_pages`; here are sockets, passes, and who may see what.

mod answers;
mod guests;
mod news;
mod pass;
mod pulse;
mod routes;
pub mod site;
mod who;

pub use guests::Guests;
pub(crate) use news::unwritten;
pub use pass::Pass;

use crate::api::Api;
use futures::{StreamExt as _, future::BoxFuture};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto,
    service::TowerToHyperService,
};
use lockkeeper_proto::transport::{Incoming, PeerIo};
use news::News;
use std::{sync::Arc, time::Duration};
use tokio::task::JoinSet;
use tower::ServiceExt as _;

/// How long a browser may take for the head of a request, and how long it may keep a connection for the next one.
const HEAD_WITHIN: Duration = Duration::from_secs(60);

/// What every request needs.
#[derive(Clone)]
struct Console {
    api: Api,
    news: Arc<News>,
}

/// Serves browsers until `stop`. Open pages are cut off then, and go on with another agent.
pub async fn serve(api: Api, mut browsers: Incoming, stop: BoxFuture<'static, ()>) {
    let news = Arc::new(News::default());
    let console = Console { api: api.clone(), news: news.clone() };
    let prefix = console.prefix();
    let router = routes::router(console);
    let mut tasks = JoinSet::new();
    tasks.spawn(async move { news.make(api).await });
    tokio::pin!(stop);
    loop {
        tokio::select! {
            () = &mut stop => return,
            next = browsers.next() => match next {
                Some(Ok(io)) => drop(tasks.spawn(one(router.clone(), prefix.clone(), io))),
                Some(Err(error)) => tracing::debug!(%error, "no browser"),
                None => return,
            },
            Some(_) = tasks.join_next() => {}
        }
    }
}

/// One connection to its end.
async fn one(router: axum::Router, prefix: String, io: PeerIo) {
    let info = io.info().clone();
    let service = router.map_request(move |mut request: axum::http::Request<_>| {
        request.extensions_mut().insert(info.clone());
        // A proxy may pass the public path on, or remove it.
        let rest = request.uri().path_and_query().and_then(|target| target.as_str().strip_prefix(&prefix));
        if let Some(uri) =
            rest.filter(|rest| !prefix.is_empty() && rest.starts_with('/')).and_then(|rest| rest.parse().ok())
        {
            *request.uri_mut() = uri;
        }
        request
    });
    let mut server = auto::Builder::new(TokioExecutor::new());
    server.http1().timer(TokioTimer::new()).header_read_timeout(HEAD_WITHIN);
    server.http2().timer(TokioTimer::new()).keep_alive_interval(HEAD_WITHIN);
    if let Err(error) = server.serve_connection(TokioIo::new(io), TowerToHyperService::new(service)).await {
        // A closed laptop ends like this.
        tracing::debug!(%error, "a browser's connection ended");
    }
}
