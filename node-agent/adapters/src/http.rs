//! One HTTP/1.1 exchange on a connection of its own, plain or by TLS. Redirects are answers, not ways: what is behind one
//! would speak for another server.

use crate::tls::{self, Trust};
use lockkeeper_core::step::action::Https;
use reqwest::{Client, ClientBuilder, Method, Proxy, StatusCode, Url, header, redirect, retry};

/// The most of an answer's body that is read, in bytes; a status page is smaller.
const BODY_MAX: usize = 1024 * 1024;

#[derive(Debug)]
pub struct HttpResponse {
    pub status: StatusCode,
    pub headers: header::HeaderMap,
    pub body: Vec<u8>,
}

/// The address behind a URL, if it is one that can be asked.
pub fn parse(url: &str) -> Option<Url> {
    // `Url` repairs these as a browser does: `http:///health` would name the host `health`.
    if url.split_once("://")?.1.starts_with(['/', '\\']) || url.contains(char::is_whitespace) {
        return None;
    }
    Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"))
}

#[derive(Debug, Clone, Copy, Default)]
pub struct HttpRequest<'a> {
    /// What is handed over; none asks for a page.
    pub json: Option<&'a str>,
    /// It is put there, instead of posted.
    pub put: bool,
    /// What `Authorization` proves the caller with.
    pub token: Option<&'a str>,
    /// A PEM file that is trusted instead of the host's CAs.
    pub ca: Option<&'a str>,
    /// The name that is asked for and verified, instead of the URL's host. The request still goes to that host.
    pub server_name: Option<&'a str>,
    /// Any certificate is accepted.
    pub unverified: bool,
    /// The proxy to use. One in the environment is ignored: a health check must reach the member itself.
    pub proxy: Option<&'a Url>,
    /// The Unix socket to connect to, instead of the URL's host.
    pub socket: Option<&'a str>,
    /// Further headers. One of them may be `Host`; the request still goes to the URL's host.
    pub headers: &'a [(&'a str, &'a str)],
    /// A long body is cut short, instead of being an error.
    pub start_only: bool,
    /// The body of the response is not read.
    pub status_only: bool,
}

impl<'a> HttpRequest<'a> {
    /// Asks for a page, and accepts this certificate.
    pub fn trusting(https: &'a Https) -> Self {
        let set = |text: &'a String| (!text.is_empty()).then_some(text.as_str());
        Self {
            ca: set(&https.ca),
            server_name: set(&https.server_name),
            unverified: https.unverified,
            ..Self::default()
        }
    }
}

/// What to connect to for a host's name. A trial's sandbox has no daemon, and knows a service's name itself.
pub(crate) async fn container_address(host: &str) -> String {
    let found = if crate::spawn::is_in_sandbox() {
        None
    } else {
        lockkeeper_database::shared::containers::resolve(host).await.ok()
    };
    found.unwrap_or_else(|| host.to_owned())
}

/// Asks for a page, or hands JSON over. No error holds the URL.
pub async fn exchange(url: &Url, ask: HttpRequest<'_>) -> Result<HttpResponse, String> {
    let method = match ask {
        HttpRequest { json: None, .. } => Method::GET,
        HttpRequest { put: true, .. } => Method::PUT,
        HttpRequest { put: false, .. } => Method::POST,
    };
    let (mut builder, mut url) = (client(url, ask).await?, url.clone());
    if let Some(name) = url.domain().filter(|name| lockkeeper_core::compose::service_at(name).is_some()) {
        let addresses = tokio::net::lookup_host((container_address(name).await, 0)).await;
        let addresses = addresses.map_err(|_| format!("no container of {name} is running"))?;
        builder = builder.resolve_to_addrs(name, &Vec::from_iter(addresses));
    }
    if let Some(name) = ask.server_name {
        let host = format!(
            "{}:{}",
            url.host_str().unwrap_or_default(),
            url.port_or_known_default().unwrap_or_default()
        );
        let addresses = tokio::net::lookup_host(host).await.map_err(|error| error.to_string())?;
        url.set_host(Some(name)).map_err(|error| format!("the server name {name:?}: {error}"))?;
        // The name as the URL spells it. An address there would be asked instead of the host.
        let name = url.domain().ok_or_else(|| format!("the server name {name:?} is an address"))?;
        builder = builder.resolve_to_addrs(name, &Vec::from_iter(addresses));
    }
    let mut request =
        builder.build().map_err(describe)?.request(method, url).header(header::CONNECTION, "close");
    if let Some(json) = ask.json {
        request = request.header(header::CONTENT_TYPE, "application/json").body(json.to_owned());
    }
    for (name, value) in ask.headers {
        request = request.header(*name, *value);
    }
    if let Some(token) = ask.token {
        request = request.bearer_auth(token);
    }
    let mut response = request.send().await.map_err(describe)?;
    let mut body = Vec::new();
    while !ask.status_only
        && let Some(chunk) = response.chunk().await.map_err(describe)?
    {
        if body.len() + chunk.len() > BODY_MAX {
            if ask.start_only {
                break;
            }
            return Err(format!("the response exceeds the length limit of {BODY_MAX} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(HttpResponse { status: response.status(), headers: std::mem::take(response.headers_mut()), body })
}

async fn client(url: &Url, ask: HttpRequest<'_>) -> Result<ClientBuilder, String> {
    // Plain HTTP works on a host without any CA.
    let needs_tls = url.scheme() == "https" || ask.proxy.is_some_and(|proxy| proxy.scheme() == "https");
    let tls = match needs_tls {
        true if ask.unverified => lockkeeper_database::unverified_tls_client(Default::default()),
        true => tls::client(Some(Trust::load(ask.ca).await?))?,
        false => tls::client(None)?,
    };
    let mut builder = Client::builder()
        .tls_backend_preconfigured(tls)
        .user_agent("lockkeeper")
        .redirect(redirect::Policy::none())
        .retry(retry::never())
        .pool_max_idle_per_host(0)
        .no_proxy();
    #[cfg(unix)]
    if let Some(socket) = ask.socket {
        builder = builder.unix_socket(socket);
    }
    if let Some(proxy) = ask.proxy {
        builder = builder.proxy(Proxy::all(proxy.clone()).map_err(describe)?);
    }
    Ok(builder)
}

fn describe(error: reqwest::Error) -> String {
    tls::root_cause(&error.without_url())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair};
    use rustls_pki_types::PrivateKeyDer;
    use std::sync::Arc;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    /// A server that answers one request by TLS with what it was sent; its address, and the certificate that speaks for it.
    async fn server() -> (Url, String) {
        server_called("127.0.0.1").await
    }

    async fn server_called(name: &str) -> (Url, String) {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let certificate = CertificateParams::new([name.to_owned()]).unwrap().self_signed(&key).unwrap();
        let provider = Arc::new(lockkeeper_agent::crypto_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![certificate.der().clone()],
                PrivateKeyDer::Pkcs8(key.serialize_der().into()),
            )
            .unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri = format!("https://{}/hook?id=7", listener.local_addr().unwrap()).parse().unwrap();
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
        tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            // A client that does not trust it hangs up here.
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            let mut heard = vec![0; 4096];
            let mut length = 0;
            while !heard[..length].ends_with(b"}") {
                length += stream.read(&mut heard[length..]).await.unwrap();
            }
            heard.truncate(length);
            let head = format!("HTTP/1.1 202 Accepted\r\ncontent-length: {length}\r\n\r\n");
            stream.write_all(&[head.as_bytes(), &heard].concat()).await.unwrap();
            stream.shutdown().await.unwrap();
        });
        (uri, certificate.pem())
    }

    #[tokio::test]
    async fn a_server_is_asked_at_its_address_by_the_name_in_its_certificate() {
        let asked = async |server_name, pinned: bool, unverified| {
            let (uri, certificate) = server_called("admin.example").await;
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, certificate).unwrap();
            let ca = file.path().to_str().filter(|_| pinned);
            let answer = exchange(
                &uri,
                HttpRequest { json: Some("{}"), ca, server_name, unverified, ..HttpRequest::default() },
            )
            .await;
            answer.map(|answer| String::from_utf8(answer.body).unwrap())
        };
        assert!(asked(Some("Admin.example"), true, false).await.unwrap().contains("host: admin.example:"));
        assert!(asked(None, false, true).await.is_ok());
        assert!(asked(Some("admin.example"), false, false).await.is_err());
        assert!(asked(Some("127.0.0.2"), true, false).await.is_err());
    }

    #[test]
    fn a_mistyped_url_is_not_repaired() {
        for url in
            ["http:///health", "http:/n1/", "http://n1/a b", "ftp://n1/", "file:/etc/hook", "http://:80/"]
        {
            assert_eq!(parse(url), None, "{url}");
        }
        assert_eq!(parse("http://[::1]:8080").unwrap().host_str(), Some("[::1]"));
    }

    #[tokio::test]
    async fn a_certified_server_is_posted_to_and_an_unknown_client_is_not() {
        let (uri, certificate) = server().await;
        let ca = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&ca, certificate).unwrap();
        let ask =
            HttpRequest { json: Some("{\"id\":\"h1\"}"), ca: ca.path().to_str(), ..HttpRequest::default() };
        let answer = exchange(&uri, ask).await.unwrap();
        let heard = String::from_utf8(answer.body).unwrap();
        assert_eq!(answer.status.as_u16(), 202);
        assert!(
            heard.starts_with("POST /hook?id=7 HTTP/1.1") && heard.ends_with("{\"id\":\"h1\"}"),
            "{heard}"
        );

        let (uri, _) = server().await;
        let refused =
            exchange(&uri, HttpRequest { json: Some("{}"), ..HttpRequest::default() }).await.unwrap_err();
        assert!(refused.contains("certificate") && !refused.contains("hook"), "{refused}");
    }
}
