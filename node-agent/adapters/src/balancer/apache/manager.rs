//! Requests to a balancer-manager. It ignores all parameters unless `Referer` names the server as Apache calls itself.

use super::page::{self, Pool};
use crate::{
    HostCode, http, secret,
    tls::{self, Trust},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::cluster::AdminLogin;
use lockkeeper_database::shared::shell::word;
use reqwest::{Client, StatusCode, Url, header, redirect};
use secrecy::{ExposeSecret as _, SecretString};
use std::{sync::OnceLock, time::Duration};
use tokio::sync::OnceCell;

/// For one request. The three of a change stay below the pause after which a drain does nothing more.
const ANSWER_LIMIT: Duration = Duration::from_secs(4);

/// The longest page read, in bytes: a worker takes about 1,000.
const PAGE_MAX: usize = 4 << 20;

type Form<'f> = &'f [(&'f str, &'f str)];

#[derive(Debug)]
pub(super) struct Manager {
    pub url: Url,
    login: Option<AdminLogin>,
    ca: Option<String>,
    client: OnceCell<(Client, Option<SecretString>)>,
    /// With `UseCanonicalName On`: a URL with Apache's `ServerName`.
    referer: OnceLock<String>,
}

impl Manager {
    pub fn new(url: &str, login: Option<&AdminLogin>, ca: Option<&str>) -> Result<Self, Failure> {
        let url = http::parse(url).ok_or_else(|| {
            HostCode::BalancerUnreachable.failure(format!("{url:?} is not the URL of a balancer-manager"))
        })?;
        Ok(Self {
            url,
            login: login.cloned(),
            ca: ca.map(str::to_owned),
            client: OnceCell::new(),
            referer: OnceLock::new(),
        })
    }

    pub fn is_at(&self, url: &str) -> bool {
        http::parse(url).is_some_and(|url| url == self.url)
    }

    /// The page for people. Only it has the nonce in every release.
    pub async fn html(&self) -> Result<String, Failure> {
        Ok(self.request(self.url.clone(), None).await?.0)
    }

    /// All balancers, after posting `form` if there is one.
    pub async fn pools(&self, form: Option<Form<'_>>) -> Result<Vec<Pool>, Failure> {
        let mut url = self.url.clone();
        url.query_pairs_mut().extend_pairs(form.unwrap_or_default()).append_pair("xml", "1");
        let (url, body) = match form {
            Some(_) => (self.url.clone(), url.query()),
            None => (url.clone(), None),
        };
        let (mut text, mut date) = self.request(url.clone(), body).await?;
        if let Some(name) = page::server_name(&text)
            && self.referer.set(format!("http://{name}/")).is_ok()
        {
            (text, date) = self.request(url, body).await?;
        }
        page::pools(&text, &date).map_err(|why| {
            HostCode::BalancerAnswer.failure(format!(
                "{} does not answer as a balancer-manager ({why}); it needs `SetHandler balancer-manager`, and `ProxyPass {} !` \
                 before the application's ProxyPass",
                self.url,
                self.url.path()
            ))
        })
    }

    /// The body of the response, and its `Date`.
    async fn request(&self, url: Url, form: Option<&str>) -> Result<(String, String), Failure> {
        let (client, password) = self.client.get_or_try_init(|| self.prepare()).await?;
        let mut request = match form {
            Some(form) => client
                .post(url)
                .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
                .body(form.to_owned()),
            None => client.get(url),
        };
        request =
            request.header(header::REFERER, self.referer.get().map_or(self.url.as_str(), String::as_str));
        if let Some((login, password)) = self.login.as_ref().zip(password.as_ref()) {
            request = request.basic_auth(&login.user, Some(password.expose_secret()));
        }
        let silent = |error: reqwest::Error| {
            self.failure(HostCode::BalancerUnreachable, &tls::root_cause(&error.without_url()))
        };
        let mut response = request.send().await.map_err(silent)?;
        self.check_status(response.status(), form.is_some())?;
        let date = response
            .headers()
            .get(header::DATE)
            .and_then(|date| date.to_str().ok())
            .unwrap_or_default()
            .to_owned();
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(silent)? {
            body.extend_from_slice(&chunk);
            if body.len() > PAGE_MAX {
                return Err(
                    self.failure(HostCode::BalancerAnswer, &format!("a page of more than {PAGE_MAX} bytes"))
                );
            }
        }
        Ok((String::from_utf8_lossy(&body).into_owned(), date))
    }

    async fn prepare(&self) -> Result<(Client, Option<SecretString>), Failure> {
        let failed = |why: String| self.failure(HostCode::BalancerRefused, &why);
        let trust = match self.url.scheme() {
            "https" => Some(Trust::load(self.ca.as_deref()).await.map_err(failed)?),
            _ => None,
        };
        // No connection is kept: after a reload it would lead to a process that still has the old states.
        let client = Client::builder()
            .tls_backend_preconfigured(tls::client(trust).map_err(failed)?)
            .pool_max_idle_per_host(0)
            .timeout(ANSWER_LIMIT)
            .redirect(redirect::Policy::none())
            .user_agent("lockkeeper")
            .no_proxy()
            .build();
        let password = match &self.login {
            Some(login) => Some(secret::resolve(&login.password).await?),
            None => None,
        };
        Ok((client.map_err(|error| failed(error.to_string()))?, password))
    }

    fn check_status(&self, status: StatusCode, posted: bool) -> Result<(), Failure> {
        let (code, advice) = match status {
            StatusCode::OK => return Ok(()),
            StatusCode::UNAUTHORIZED => (HostCode::BalancerRefused, "check `login`"),
            StatusCode::FORBIDDEN => {
                (HostCode::BalancerRefused, "its `Require` lines must let this host GET and POST")
            }
            _ => (
                HostCode::BalancerAnswer,
                "`manager` must be the location that has `SetHandler balancer-manager`",
            ),
        };
        let method = if posted { "POST" } else { "GET" };
        Err(self.failure(code, &format!("{method} was answered with {status}; {advice}")))
    }

    fn failure(&self, code: HostCode, why: &str) -> Failure {
        code.failure(format!("{}: {why}", self.url))
    }

    /// How a person asks for the page. curl asks for the password.
    pub fn curl(&self) -> String {
        let user = self.login.as_ref().map(|login| format!(" -u {}", word(&login.user))).unwrap_or_default();
        let ca = self.ca.as_ref().map(|ca| format!(" --cacert {}", word(ca))).unwrap_or_default();
        format!("curl -fsS{user}{ca} -e {url} {url}", url = word(self.url.as_str()))
    }
}
