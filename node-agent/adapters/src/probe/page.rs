//! Visits a page as a browser would: with its redirects, cookies, scripts and style sheets.
//!
//! Every request goes to the address of the probes, which is a member or a balancer. A redirect to another name, such as the site's public one, changes only the headers
//! that a proxy would set.

use crate::http::{HttpRequest, HttpResponse, exchange, parse};
use futures::future::join_all;
use html5gum::{DefaultEmitter, Token, Tokenizer};
use lockkeeper_core::{
    observe::PagesQuery,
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
    first_broken(probes, pages, FIRST_WITHIN).await
}

/// What is wrong with pages that users get already; none if they work as before the upgrade.
pub async fn revisit(query: &PagesQuery) -> Option<String> {
    let broken = first_broken(&query.probes, &mut query.pages.clone(), Duration::ZERO).await?;
    let counts = !query.only_assets || broken.fault() == Some(PageFault::Assets);
    counts.then(|| broken.text_of("the release before the upgrade", "the one that runs now"))
}

async fn first_broken(
    probes: &[Probe],
    pages: &mut [PageStatus],
    first_within: Duration,
) -> Option<PageStatus> {
    for page in pages.iter_mut().filter(|page| page.works_today()) {
        let (began, limit) = (Instant::now(), Duration::from(page.time_limit()));
        let mut within = first_within.max(limit);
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
    let is_own = |asset: &Url| {
        asset.host() == url.host() || asset.host_str() == Some(browser.https.server_name.as_str())
    };
    let own = named.iter().filter(|(asset, _)| is_own(asset)).take(ASSETS_MAX);
    let load = async |(asset, kind): &(Url, AssetKind)| {
        timeout(within, browser.load(asset, *kind)).await.is_ok_and(|loaded| loaded == Some(true))
    };
    let results = join_all(own.map(load)).await;
    let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    let loaded = results.iter().filter(|loaded| **loaded).count();
    let (assets, missing) = (count(named.len()), count(results.len() - loaded));
    Some((answer.status.as_u16(), PageDetail { took, loops, assets, loaded: count(loaded), missing }))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AssetKind {
    Script,
    Module,
    StyleSheet,
}

/// Where an answer redirects to.
fn location(url: &Url, answer: &HttpResponse) -> Option<Url> {
    let location = answer.headers.get(header::LOCATION).filter(|_| answer.status.is_redirection())?;
    url.join(location.to_str().ok()?).ok().filter(|next| matches!(next.scheme(), "http" | "https"))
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
            let answer = self.get(&url, "text/html, */*", false).await?;
            for cookie in answer.headers.get_all(header::SET_COOKIE) {
                let pair = cookie.to_str().ok().and_then(|cookie| cookie.split(';').next()?.split_once('='));
                self.cookies.extend(pair.map(|(name, value)| (name.trim().to_owned(), value.to_owned())));
            }
            match location(&url, &answer) {
                Some(next) if left > 0 => (url, left) = (next, left - 1),
                next => return Some((url, answer, next.is_some())),
            }
        }
    }

    /// Whether a browser could use what arrives. Many applications answer every unknown path with their start page and status 200.
    async fn load(&self, asset: &Url, kind: AssetKind) -> Option<bool> {
        let mut url = asset.clone();
        for _ in 0..REDIRECTS_MAX {
            let answer = self.get(&url, "*/*", true).await?;
            match location(&url, &answer) {
                // What another host delivers is not the release's.
                Some(next) if next.host() != url.host() => return Some(true),
                Some(next) => url = next,
                None if !answer.status.is_success() => return Some(false),
                None => return self.is_usable(&url, &answer, kind).await,
            }
        }
        Some(false)
    }

    async fn is_usable(&self, url: &Url, answer: &HttpResponse, kind: AssetKind) -> Option<bool> {
        let text = |name| answer.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let media = text(header::CONTENT_TYPE).split(';').next()?.trim().to_ascii_lowercase();
        let (has_type, may_guess) = match kind {
            AssetKind::StyleSheet => (media == "text/css", media.is_empty()),
            AssetKind::Script | AssetKind::Module => {
                (media.ends_with("javascript") || media.ends_with("ecmascript"), kind == AssetKind::Script)
            }
        };
        if has_type || !may_guess || text(header::X_CONTENT_TYPE_OPTIONS).eq_ignore_ascii_case("nosniff") {
            return Some(has_type);
        }
        // A browser tries it all the same, and generated scripts often come as HTML. A page begins with a tag.
        let body = self.get(url, "*/*", false).await?.body;
        Some(!String::from_utf8_lossy(&body).trim_start_matches('\u{feff}').trim_start().starts_with('<'))
    }

    async fn get(&self, shown: &Url, accept: &str, status_only: bool) -> Option<HttpResponse> {
        let mut url = self.member.clone();
        url.set_path(shown.path());
        url.set_query(shown.query());
        let host =
            shown.host_str()?.to_owned() + &shown.port().map(|port| format!(":{port}")).unwrap_or_default();
        let cookies =
            Vec::from_iter(self.cookies.iter().map(|(name, value)| format!("{name}={value}"))).join("; ");
        let mut headers = vec![("accept", accept)];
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
fn assets(page: &Url, html: &[u8]) -> Vec<(Url, AssetKind)> {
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
            b"script" => {
                let is_module = value("type").is_some_and(|kind| kind.eq_ignore_ascii_case("module"));
                let kind = if is_module { AssetKind::Module } else { AssetKind::Script };
                found.extend(url("src").map(|url| (url, kind)));
            }
            b"link" if is_style() => found.extend(url("href").map(|url| (url, AssetKind::StyleSheet))),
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
            (login().fallback(async || Html(PAGE)), Some(PageFault::Assets)),
            (login().fallback(async || Redirect::to("/login")), Some(PageFault::Assets)),
            (
                login().fallback(async || ([("x-content-type-options", "nosniff")], "1")),
                Some(PageFault::Assets),
            ),
            (login().fallback(async || ([("content-type", "text/javascript; charset=utf-8")], "<!--")), None),
            (login().fallback(async || Html("generated()")), None),
            (instead(get(async || StatusCode::FORBIDDEN)), Some(PageFault::Status)),
            (instead(get(async || Redirect::to("/login"))), Some(PageFault::Loops)),
        ];
        let tried = cases.map(async |(release, fault)| {
            let broken = compare(&serving(release).await, &mut before.clone()).await;
            assert_eq!(broken.and_then(|page| page.fault()), fault);
        });
        join_all(tried).await;
    }

    #[tokio::test]
    async fn style_sheets_and_modules_need_their_types() {
        let page = "<link rel=stylesheet href=a.css><script type=module src=a.js></script>";
        for (css, js, loaded) in [("text/css", "application/javascript", 2), ("text/plain", "text/plain", 0)]
        {
            let site = Router::new()
                .route("/page", get(async move || Html(page)))
                .route("/a.css", get(async move || ([("content-type", css)], "a")))
                .route("/a.js", get(async move || ([("content-type", js)], "a")));
            let (_, seen) = visit(&serving(site).await, "/page", OLD_WITHIN).await.unwrap();
            assert_eq!((seen.loaded, seen.missing), (loaded, 2 - loaded));
        }
    }
}
