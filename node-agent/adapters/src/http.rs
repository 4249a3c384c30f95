//! One HTTP/1.1 exchange on a connection of its own, plain or by TLS. Redirects are answers, not ways: what is behind one
//! would speak for another server.

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Method, Request, StatusCode, Uri, header};
use hyper_util::rt::TokioIo;
pub use lockkeeper_database::tls_client as client;
use rustls::RootCertStore;
use rustls_pki_types::ServerName;
use std::sync::Arc;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;

/// The most of an answer's body that is read, in bytes; a status page is smaller.
const BODY_MAX: usize = 1024 * 1024;

/// An answer, read whole.
#[derive(Debug)]
pub struct Answer {
    /// Status.
    pub status: StatusCode,
    /// Headers.
    pub headers: hyper::HeaderMap,
    /// Body.
    pub body: Bytes,
}

/// The address behind a URL, if it is one that can be asked.
pub fn parse(url: &str) -> Option<Uri> {
    let uri = url.parse::<Uri>().ok()?;
    (matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some()).then_some(uri)
}

/// What is asked of a server.
#[derive(Debug, Clone, Copy, Default)]
pub struct Ask<'a> {
    /// What is handed over; none asks for a page.
    pub json: Option<&'a str>,
    /// It is put there, instead of posted.
    pub put: bool,
    /// What `Authorization` proves the caller with.
    pub token: Option<&'a str>,
}

/// Asks for a page, or hands JSON over. A server that speaks TLS must be certified by an authority that this host trusts
/// (`SSL_CERT_FILE` and `SSL_CERT_DIR` name others). No error holds the address.
pub async fn exchange(uri: &Uri, ask: Ask<'_>) -> Result<Answer, String> {
    if uri.scheme_str() != Some("https") {
        return talk(connect(uri, 80).await?, uri, ask).await;
    }
    // Read anew each time: an authority that is added at night counts at once.
    let roots = tokio::task::spawn_blocking(trusted).await.map_err(|error| error.to_string())??;
    exchange_tls(uri, ask, roots).await
}

async fn exchange_tls(uri: &Uri, ask: Ask<'_>, roots: RootCertStore) -> Result<Answer, String> {
    let name = ServerName::try_from(host(uri).to_owned()).map_err(|error| error.to_string())?;
    let connector = TlsConnector::from(Arc::new(client(roots).map_err(|error| error.to_string())?));
    let stream = connector.connect(name, connect(uri, 443).await?).await.map_err(|e| format!("TLS: {e}"))?;
    talk(stream, uri, ask).await
}

/// The authorities that this host trusts.
pub fn trusted() -> Result<RootCertStore, String> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    let (added, _) = roots.add_parsable_certificates(found.certs);
    match (added, found.errors.first()) {
        (0, Some(error)) => Err(format!("this host's certificate authorities cannot be read: {error}")),
        (0, None) => Err("this host trusts no certificate authority: install ca-certificates".to_owned()),
        _ => Ok(roots),
    }
}

/// An IPv6 host stands in brackets, which are the URL's and not the address's.
fn host(uri: &Uri) -> &str {
    uri.host().unwrap_or_default().trim_matches(['[', ']'])
}

async fn connect(uri: &Uri, port: u16) -> Result<TcpStream, String> {
    TcpStream::connect((host(uri), uri.port_u16().unwrap_or(port))).await.map_err(|error| error.to_string())
}

async fn talk<S>(stream: S, uri: &Uri, ask: Ask<'_>) -> Result<Answer, String>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .map_err(|error| error.to_string())?;
    let exchange = async {
        let method = match ask {
            Ask { json: None, .. } => Method::GET,
            Ask { put: true, .. } => Method::PUT,
            Ask { put: false, .. } => Method::POST,
        };
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, uri.authority().map_or("", |authority| authority.as_str()))
            .header(header::USER_AGENT, "lockkeeper")
            .header(header::CONNECTION, "close");
        if ask.json.is_some() {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        if let Some(token) = ask.token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        let body = Full::new(Bytes::copy_from_slice(ask.json.unwrap_or_default().as_bytes()));
        let request = request.body(body).map_err(|error| error.to_string())?;
        let (head, body) =
            sender.send_request(request).await.map_err(|error| error.to_string())?.into_parts();
        let body =
            Limited::new(body, BODY_MAX).collect().await.map_err(|error| error.to_string())?.to_bytes();
        Ok(Answer { status: head.status, headers: head.headers, body })
    };
    tokio::pin!(exchange);
    tokio::select! {
        answer = &mut exchange => answer,
        // The connection may end first; the answer is complete then, or never will be.
        _ = connection => exchange.await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair};
    use rustls_pki_types::{CertificateDer, PrivateKeyDer};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    /// A server that answers one request by TLS with what it was sent; its address, and the certificate that speaks for it.
    async fn server() -> (Uri, CertificateDer<'static>) {
        let key = KeyPair::generate().unwrap();
        let certificate =
            CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().self_signed(&key).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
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
        (uri, certificate.der().clone())
    }

    #[tokio::test]
    async fn a_certified_server_is_posted_to_and_a_stranger_is_not() {
        let (uri, certificate) = server().await;
        let mut roots = RootCertStore::empty();
        roots.add(certificate).unwrap();
        let answer =
            exchange_tls(&uri, Ask { json: Some("{\"id\":\"h1\"}"), ..Ask::default() }, roots).await.unwrap();
        let heard = String::from_utf8(answer.body.to_vec()).unwrap();
        assert_eq!(answer.status.as_u16(), 202);
        assert!(
            heard.starts_with("POST /hook?id=7 HTTP/1.1") && heard.ends_with("{\"id\":\"h1\"}"),
            "{heard}"
        );

        let (uri, _) = server().await;
        let refused = exchange(&uri, Ask { json: Some("{}"), ..Ask::default() }).await.unwrap_err();
        assert!(refused.contains("certificate") && !refused.contains("hook"), "{refused}");
    }
}
