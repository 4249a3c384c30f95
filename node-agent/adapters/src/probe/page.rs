//! Visits a page as a browser would: with its redirects, cookies, scripts and style sheets.
//!
//! Every request goes to the member itself. A redirect to another name, such as the site's public one, changes only the headers
//! that a proxy would set.

use crate::http::{HttpRequest, HttpResponse, exchange, parse};
use futures::future::join_all;
use html5gum::{DefaultEmitter, Token, Tokenizer};
use lockkeeper_core::{
    plan::{
        action::Probe,
        trial::{PageDetail, PageFault, PageStatus, origin},
    },
    step::action::Https,
    time::Millis,
};
use reqwest::{Url, header};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// More redirects than these are a loop.
const REDIRECTS_MAX: usize = 10;

/// So many scripts and style sheets of a page are fetched.
const ASSETS_MAX: usize = 8;

/// For a page of the running release.
const OLD_WITHIN: Duration = Duration::from_secs(10);

/// A release that has just started may have to compile its first page.
const FIRST_WITHIN: Duration = Duration::from_secs(60);

/// A page that fails is asked for again for so long, because the application may still be warming up.
const WARM_UP: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(500);

/// The pages as the running release answers them.
pub async fn survey(probes: &[Probe], paths: &[String]) -> Vec<PageStatus> {
    let page = async |path: &String| {
        let (old, old_detail) = visit(probes, path, OLD_WITHIN).await.unzip();
        PageStatus { path: path.clone(), old, old_detail, ..PageStatus::default() }
    };
    join_all(paths.iter().map(page)).await
}

/// Adds what the new release answers. Ends at the first page that is broken, and returns it.
pub async fn compare(probes: &[Probe], pages: &mut [PageStatus]) -> Option<PageStatus> {
    for page in pages.iter_mut().filter(|page| page.works_today()) {
        let (began, limit) = (Instant::now(), Duration::from(page.time_limit()));
        let mut within = FIRST_WITHIN.max(limit);
        for nth in 1.. {
            let (new, detail) = visit(probes, &page.path, within).await.unzip();
            // A page that was slow at first is still called so if it then does not come in time.
            if new.is_some() || page.fault() != Some(PageFault::Slow) {
                (page.new, page.new_detail) = (new, detail);
            }
            if !page.is_broken() || (nth > 1 && began.elapsed() >= WARM_UP) {
                break;
            }
            within = limit;
            sleep(PAUSE).await;
        }
        if page.is_broken() {
            return Some(page.clone());
        }
    }
    None
}

/// None without an HTTP response in time.
async fn visit(probes: &[Probe], path: &str, within: Duration) -> Option<(u16, PageDetail)> {
    let member = parse(&format!("{}{path}", origin(probes)?))?;
    let mut browser = Browser { member: member.clone(), https: Https::of(probes), cookies: BTreeMap::new() };
    let began = Instant::now();
    let (url, answer, loops) = timeout(within, browser.follow(member)).await.ok()??;
    let took = Millis(u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX));
    let is_html = answer
        .headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
    let named = if is_html && answer.status.is_success() { assets(&url, &answer.body) } else { Vec::new() };
    let own = named.iter().filter(|asset| asset.host() == url.host()).take(ASSETS_MAX);
    let load = async |asset: &Url| {
        let answer = timeout(within, browser.get(asset, true)).await;
        answer.is_ok_and(|answer| answer.is_some_and(|answer| answer.status.as_u16() < 400))
    };
    let results = join_all(own.map(load)).await;
    let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    let loaded = results.iter().filter(|loaded| **loaded).count();
    let (assets, missing) = (count(named.len()), count(results.len() - loaded));
    Some((answer.status.as_u16(), PageDetail { took, loops, assets, loaded: count(loaded), missing }))
}

struct Browser {
    member: Url,
    https: Https,
    cookies: BTreeMap<String, String>,
}

impl Browser {
    /// The last address, its answer, and whether that is still a redirect.
    async fn follow(&mut self, mut url: Url) -> Option<(Url, HttpResponse, bool)> {
        let mut left = REDIRECTS_MAX;
        loop {
            let answer = self.get(&url, false).await?;
            for cookie in answer.headers.get_all(header::SET_COOKIE) {
                let pair = cookie.to_str().ok().and_then(|cookie| cookie.split(';').next()?.split_once('='));
                self.cookies.extend(pair.map(|(name, value)| (name.trim().to_owned(), value.to_owned())));
            }
            let location = answer.headers.get(header::LOCATION).filter(|_| answer.status.is_redirection());
            let next = location.and_then(|location| url.join(location.to_str().ok()?).ok());
            match next.filter(|next| matches!(next.scheme(), "http" | "https")) {
                Some(next) if left > 0 => (url, left) = (next, left - 1),
                next => return Some((url, answer, next.is_some())),
            }
        }
    }

    async fn get(&self, shown: &Url, status_only: bool) -> Option<HttpResponse> {
        let mut url = self.member.clone();
        url.set_path(shown.path());
        url.set_query(shown.query());
        let host =
            shown.host_str()?.to_owned() + &shown.port().map(|port| format!(":{port}")).unwrap_or_default();
        let cookies =
            Vec::from_iter(self.cookies.iter().map(|(name, value)| format!("{name}={value}"))).join("; ");
        let mut headers = vec![("accept", if status_only { "*/*" } else { "text/html, */*" })];
        headers.extend((!cookies.is_empty()).then_some(("cookie", cookies.as_str())));
        if shown.origin() != self.member.origin() {
            headers.extend([("host", host.as_str()), ("x-forwarded-proto", shown.scheme())]);
        }
        let ask = HttpRequest {
            headers: &headers,
            status_only,
            start_only: true,
            ..HttpRequest::trusting(&self.https)
        };
        exchange(&url, ask).await.ok()
    }
}

/// The scripts and style sheets that a page names.
fn assets(page: &Url, html: &[u8]) -> Vec<Url> {
    let (mut base, mut found, mut emitter) = (page.clone(), Vec::new(), DefaultEmitter::default());
    emitter.naively_switch_states(true);
    for token in Tokenizer::new_with_emitter(html, emitter).flatten() {
        let Token::StartTag(tag) = token else { continue };
        let value =
            |name: &str| tag.attributes.get(name.as_bytes()).map(|value| String::from_utf8_lossy(value));
        let url = |name: &str| value(name).filter(|url| !url.is_empty()).and_then(|url| base.join(&url).ok());
        let is_style = || {
            value("rel").is_some_and(|rel| rel.split(' ').any(|word| word.eq_ignore_ascii_case("stylesheet")))
        };
        match tag.name.as_slice() {
            b"base" => base = url("href").unwrap_or_else(|| base.clone()),
            b"script" => found.extend(url("src")),
            b"link" if is_style() => found.extend(url("href")),
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::{
        Router,
        http::{HeaderMap, StatusCode},
        response::{Html, IntoResponse as _, Redirect},
        routing::get,
    };

    const PAGE: &str = "<base href=/static/><script>'<link rel=stylesheet href=no.css>'</script><!-- <script src=no.js></script> -->
        <SCRIPT src='app.js?a&amp;b'></SCRIPT><link rel=icon href=no.ico><link rel=stylesheet href=//cdn.example/a.css>";

    /// `/` leads to the public name, which sets a cookie that the login page needs.
    async fn serving(login: Router) -> [Probe; 1] {
        let home =
            async |headers: HeaderMap| match (headers["host"].as_bytes(), headers.get("x-forwarded-proto")) {
                (b"shop.example", Some(_)) => {
                    ([("set-cookie", "seen=1; Path=/")], Redirect::to("login")).into_response()
                }
                _ => Redirect::to("https://shop.example/").into_response(),
            };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move { axum::serve(listener, login.route("/", get(home))).await });
        [Probe::Tcp { address, timeout: Millis(1) }]
    }

    fn login() -> Router {
        let page = async |headers: HeaderMap| match headers.get("cookie").map(header::HeaderValue::as_bytes) {
            Some(b"seen=1") => Html(PAGE).into_response(),
            _ => Redirect::to("/").into_response(),
        };
        Router::new().route("/login", get(page))
    }

    #[tokio::test]
    async fn a_page_behind_redirects_is_compared_with_its_scripts() {
        let whole = || login().route("/static/app.js", get(async || "1"));
        let before = survey(&serving(whole()).await, &["/".to_owned(), "/none".to_owned()]).await;
        let seen = before[0].old_detail.clone().unwrap();
        assert_eq!((before[0].old, before[1].old), (Some(200), Some(404)));
        assert_eq!((seen.assets, seen.loaded, seen.missing, seen.loops), (2, 1, 0, false));

        let instead = |route| Router::new().route("/login", route);
        let cases = [
            (whole(), None),
            (login(), Some(PageFault::Assets)),
            (instead(get(async || StatusCode::FORBIDDEN)), Some(PageFault::Status)),
            (instead(get(async || Redirect::to("/login"))), Some(PageFault::Loops)),
        ];
        let tried = cases.map(async |(release, fault)| {
            let broken = compare(&serving(release).await, &mut before.clone()).await;
            assert_eq!(broken.and_then(|page| page.fault()), fault);
        });
        join_all(tried).await;
    }
}
