//! The health check: the product's, the balancer's own, or a usual path that answers.

use super::{
    DiscoveredSite,
    balancers::Entrance,
    draft::{Basis, Draft, list, literal},
    pools::{Check, paths, pools},
};
use lockkeeper_core::compose::Container;

const USUAL: [&str; 9] = [
    "/health/ready",
    "/health",
    "/healthz",
    "/healthcheck",
    "/api/health",
    "/api/healthz",
    "/server/health",
    "/up",
    "/status.php",
];
const VERSIONS: [&str; 3] = ["/version", "/api/version", "/api/v1/version"];
const NO_PAGE: &str = "/no-such-page";

/// A GET request to make on the first member.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct HealthRequest {
    /// Its answer is expected in the host's `responses`, by this name.
    pub url: String,
    /// The `Host` header; may be empty.
    pub host: String,
    /// The Unix socket to connect to; may be empty.
    pub socket: String,
}

/// A web server answers these without the application.
fn may_be_static(path: &str) -> bool {
    path == "/" || [".txt", ".html", ".htm", ".ico", ".png", ".gif"].iter().any(|end| path.ends_with(end))
}

/// `/shop/` for `/shop/api/health`.
fn first_directory(path: &str) -> Option<String> {
    Some(format!("/{}/", path.strip_prefix('/')?.split_once('/')?.0))
}

/// How to ask the application on the first member.
pub(super) struct Health<'a> {
    site: &'a DiscoveredSite<'a>,
    pub entrance: Entrance,
    /// Whether users were seen to come in there, or there is no other way in.
    is_certain: bool,
    check: Check,
    /// What the paths of the deployed applications begin with, or else those that proxies pass on.
    prefixes: Vec<String>,
}

impl DiscoveredSite<'_> {
    pub(super) fn health(&self) -> Option<Health<'_>> {
        let (first, pools, own) = (self.first(), self.pools(), self.entrances(self.first()));
        let balanced = pools.iter().flat_map(|pool| {
            let here = pool.servers.iter().filter_map(|(_, address)| self.behind(pool.host, address));
            here.filter(|(member, _)| member.ssh == first.ssh)
                .map(|(_, entrance)| (entrance, pool.check.clone()))
        });
        let is_main = |entrance: &Entrance| {
            first.listeners().any(|socket| {
                Some(socket.local.1) == entrance.port() && socket.unit == self.application.unit.id
            })
        };
        let used = balanced.min_by_key(|(entrance, check)| (!is_main(entrance), check.path.is_empty()));
        let used = used.or_else(|| Some((self.behind_own_proxy(first)?, Check::default())));
        let is_certain = used.is_some()
            || own.iter().filter(|entrance| matches!(entrance, Entrance::Port(_))).count() <= 1;
        // The application may open a Unix socket anywhere, so root asks only one that a proxy's configuration names.
        let (entrance, check) = used.or_else(|| {
            Some((own.iter().find(|entrance| entrance.port().is_some())?.clone(), Check::default()))
        })?;
        let leading =
            self.hosts.iter().flat_map(self::pools).filter(|pool| {
                pool.servers.iter().any(|(_, address)| self.behind(pool.host, address).is_some())
            });
        let deployed = self.application.deployed().into_iter().map(|one| one.prefix);
        let mut prefixes: Vec<String> = deployed.collect();
        if prefixes.is_empty() {
            let is_plain =
                |path: &String| path.len() < 100 && path.bytes().all(|byte| byte.is_ascii_graphic());
            prefixes.extend(std::collections::BTreeSet::from_iter(
                leading.flat_map(|pool| paths(&pool)).filter(is_plain),
            ));
        }
        prefixes.truncate(4);
        if prefixes.is_empty() {
            prefixes.push(String::new());
        }
        Some(Health { site: self, entrance, is_certain, check, prefixes })
    }

    /// What to ask the application.
    pub fn requests(&self) -> Vec<HealthRequest> {
        let Some(health) = self.health() else { return Vec::new() };
        let usual = USUAL.iter().chain(&VERSIONS).chain(&["/", NO_PAGE, "/health/no-such-page"]);
        let usual = health
            .prefixes
            .iter()
            .flat_map(|prefix| usual.clone().map(move |path| format!("{prefix}{path}")));
        let documented = self
            .products
            .iter()
            .flat_map(|product| [product.health.clone(), product.version_page.clone()])
            .flatten();
        let mut paths: Vec<String> = health.balancers_path().into_iter().chain(documented).collect();
        paths.extend(Vec::from_iter(paths.iter().filter_map(|path| first_directory(path))));
        paths.extend(usual);
        paths.sort();
        paths.dedup();
        let socket = if let Entrance::Socket(path) = &health.entrance { path.clone() } else { String::new() };
        let request = |path: String| HealthRequest {
            url: health.asked(&path),
            host: health.check.host.clone(),
            socket: socket.clone(),
        };
        paths.into_iter().map(request).collect()
    }
}

impl Health<'_> {
    /// A path may begin with another port, as in `:9000/health`.
    fn url(&self, path: &str, own_host: &str) -> String {
        let (port, path) = match path.strip_prefix(':').and_then(|rest| Some(rest.split_at(rest.find('/')?)))
        {
            Some((port, path)) => (port.parse().ok(), path),
            None => (self.entrance.port(), path),
        };
        let Some(port) = port else { return format!("http://localhost{path}") };
        let is_open = self.site.entrances(self.site.first()).contains(&Entrance::Port(port));
        let unpublished = self.site.application.composed.filter(|main| main.published.is_empty() && !is_open);
        let local = unpublished.map_or("127.0.0.1".to_owned(), Container::host);
        format!("http://{}:{port}{path}", if is_open { own_host } else { &local })
    }

    /// The key and the address that tell when a first start in a container like `main` serves. It needs no published port.
    pub(super) fn inside(&self, main: &Container) -> Option<(&'static str, String)> {
        let outer = self.entrance.port()?;
        let port =
            main.published.iter().find(|(_, own, _)| *own == outer).map_or(outer, |(.., inner)| *inner);
        Some(match self.path().filter(|(path, ..)| path.starts_with('/') && self.body(path).is_some()) {
            Some((path, ..)) => ("until", format!("http://{}:{port}{path}", main.host())),
            None => ("until_tcp", format!("{}:{port}", main.host())),
        })
    }

    fn asked(&self, path: &str) -> String {
        let own = self
            .site
            .first()
            .address()
            .map(|own| if own.is_ipv6() { format!("[{own}]") } else { own.to_string() });
        self.url(path, &own.unwrap_or_default())
    }

    fn balancers_path(&self) -> Option<String> {
        let port = self.check.port.map(|port| format!(":{port}")).unwrap_or_default();
        self.check.path.starts_with('/').then(|| format!("{port}{}", self.check.path))
    }

    /// Status and body.
    fn answer(&self, path: &str) -> Option<(u16, &str)> {
        self.site.first().responses.get(&self.asked(path)).map(|(status, body)| (*status, body.trim()))
    }

    fn body(&self, path: &str) -> Option<&str> {
        self.answer(path).filter(|(status, _)| *status == 200).map(|(_, body)| body)
    }

    /// Those of these paths that answer for a reason. An application may give its start page, or one answer, for any path.
    fn answering(&self, paths: &[&str]) -> Vec<String> {
        let each = self.prefixes.iter().flat_map(|prefix| paths.iter().map(move |path| (prefix, *path)));
        let is_real = |(prefix, path): &(&String, &str)| {
            let body = |path: &str| self.body(&format!("{prefix}{path}"));
            let below_health =
                body("/health/no-such-page").filter(|_| path.starts_with("/health") && *path != "/health");
            body(path).is_some_and(|own| {
                below_health != Some(own) && body(NO_PAGE).is_none_or(|any| any != own && !own.contains("</"))
            })
        };
        each.filter(is_real).map(|(prefix, path)| format!("{prefix}{path}")).collect()
    }

    /// The best path, how certain it is, and why.
    fn path(&self) -> Option<(String, Basis, String)> {
        let passes =
            |path: &String| self.answer(path).is_some_and(|(status, _)| (200..400).contains(&status));
        let (own, products) = (self.balancers_path(), &self.site.products);
        let documented = products.iter().find_map(|product| Some((product.health.clone()?, &product.name)));
        let checked = own
            .clone()
            .filter(|path| passes(path) && (!may_be_static(path) || !self.check.contains.is_empty()));
        // A balancer's check often passes without the database, on purpose.
        let is_better =
            |path: &String| checked.as_ref().is_none_or(|checked| checked != path && !may_be_static(path));
        if let Some((path, product)) = documented.clone().filter(|(path, _)| passes(path) && is_better(path))
        {
            return Some((path, Basis::Documented, format!("{product}; it answered")));
        }
        if let Some(path) = checked {
            return Some((path, Basis::Observed, "the balancer checks it, and it answered".to_owned()));
        }
        let usual = self.answering(&USUAL);
        if let Some(path) = usual.first() {
            let why = match usual.as_slice() {
                [_] => "the only usual health path that answered, while unknown paths do not".to_owned(),
                _ => format!("{} answered; take one that fails without the database", usual.join(", ")),
            };
            return Some((path.clone(), Basis::observed_if(usual.len() == 1 && self.is_certain), why));
        }
        let start_pages = self.prefixes.iter().map(|prefix| format!("{prefix}/"));
        if let Some(path) =
            self.answering(&VERSIONS).into_iter().chain(own.clone()).chain(start_pages).find(passes)
        {
            return Some((
                path,
                Basis::Guessed,
                "it answered, but may do so without the application or its database".to_owned(),
            ));
        }
        let silent = own.or(documented.map(|(path, _)| path))?;
        let status =
            self.answer(&silent).map_or("nothing".to_owned(), |(status, _)| format!("status {status}"));
        Some((
            silent,
            Basis::Guessed,
            format!("the balancer or the vendor names it, but it answered {status}"),
        ))
    }

    /// The health check's URL for a process on the member.
    pub(super) fn local_url(&self) -> Option<String> {
        if let Some(main) = self.site.application.composed {
            return self.inside(main).filter(|(key, _)| *key == "until").map(|(_, url)| url);
        }
        self.entrance.port().and(self.path()).map(|(path, ..)| self.url(&path, "127.0.0.1"))
    }

    pub(super) fn write(&self, draft: &mut Draft, version: &str) {
        let url = |path: &str| self.url(path, "{member.host}");
        let Some((path, basis, why)) = self.path() else {
            let why = "no health URL was recognised, and an open port says little; better give a URL, which is written as ready.http";
            return match self.entrance.port() {
                Some(_) => draft.guess("tcp", literal(url("").trim_start_matches("http://")), why),
                None => {
                    draft.ask("command", self.curl("/health"), "a command that exits with 0 when it is ready")
                }
            };
        };
        if self.entrance.port().is_none() || !self.check.host.is_empty() {
            return draft.put(basis, "command", self.curl(&path), why);
        }
        draft.put(basis, "http", literal(url(&path)), &why);
        let is_expected = |body: &str| !self.check.contains.is_empty() && body.contains(&self.check.contains);
        if self.balancers_path().as_ref() == Some(&path) && self.body(&path).is_some_and(is_expected) {
            draft.observed("contains", literal(&self.check.contains), "the balancer expects it");
        }
        if let Some((status @ 201..400, _)) = self.answer(&path) {
            if basis == Basis::Guessed {
                draft.guess("status", literal(status), "the answer of the URL above; keep both or neither");
            } else {
                draft.observed("status", literal(status), "its answer");
            }
        }
        let tells = |path: &String| {
            let words = self.body(path).filter(|body| body.len() < 2000).unwrap_or_default();
            words
                .split(|c: char| !c.is_ascii_alphanumeric() && !".-+".contains(c))
                .any(|word| word == version)
        };
        let products = &self.site.products;
        let documented =
            products.iter().find_map(|product| Some((product.version_page.clone()?, &product.name)));
        if let Some(path) = [self.answering(&USUAL), self.answering(&VERSIONS)]
            .concat()
            .into_iter()
            .find(|path| version.contains('.') && tells(path))
        {
            draft.observed(
                "version",
                literal(url(&path)),
                format!("its answer has the installed version, {version}"),
            );
        } else if let Some((path, product)) = documented.filter(|(path, _)| self.body(path).is_some()) {
            draft.put(Basis::Documented, "version", literal(url(&path)), format!("{product}; it answered"));
        }
    }

    /// Proposes the application's start pages. Beside an application below a path, `/` belongs to the web server.
    pub(super) fn write_pages(&self, draft: &mut Draft) {
        let health = self.path().map(|(path, ..)| path);
        let starts = self.prefixes.iter().map(|prefix| format!("{prefix}/"));
        let answers =
            |path: &String| self.answer(path).is_some_and(|(status, _)| (200..400).contains(&status));
        let mut pages: Vec<String> =
            starts.chain(health.as_deref().and_then(first_directory)).filter(answers).collect();
        pages.dedup();
        draft.table("trial");
        if pages.is_empty() {
            let why = "no start page answered; name one that needs no login, or a release whose pages fail can pass";
            draft.suggest("pages", list(["/login"]), why);
        } else {
            draft.chosen(
                "pages",
                list(pages),
                "they answered; the new release must show them before it gets users",
            );
        }
    }

    /// For what a URL cannot say.
    fn curl(&self, path: &str) -> String {
        let mut words = [
            "/usr/bin/curl",
            "-q",
            "--fail",
            "--silent",
            "--show-error",
            "--noproxy",
            "*",
            "--output",
            "/dev/null",
        ]
        .map(str::to_owned)
        .to_vec();
        if let Entrance::Socket(socket) = &self.entrance {
            words.extend(["--unix-socket".to_owned(), socket.clone()]);
        }
        if !self.check.host.is_empty() {
            words.extend(["--header".to_owned(), format!("Host: {}", self.check.host)]);
        }
        list(words.into_iter().chain([self.url(path, "{member.host}")]))
    }
}
