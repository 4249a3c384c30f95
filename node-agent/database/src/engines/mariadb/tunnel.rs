//! Carries each connection of the client library to its server, through a port on this host.
//!
//! The library cannot use TLS "if offered": it would break off at a server without it, and servers block a host that does so too often.
//! Nor can it accept certificates of X.509 version 1. So the greeting is read here, and the TLS to the server is Lockkeeper's own. The
//! library's TLS ends here. It still needs one, because a login has other packets over TLS.

use super::packet::Packet;
use crate::shared::{authority::encrypt, instance::Instance};
use mysql_async::{Conn, Error, OptsBuilder, SslOpts};
use rustls::ServerConfig;
use rustls_pki_types::PrivatePkcs8KeyDer;
use std::{
    io,
    net::Ipv4Addr,
    sync::{Arc, LazyLock},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;

/// The tunnel's end of the library's TLS, and its certificate as PEM.
static LOCAL_END: LazyLock<Result<(TlsAcceptor, String), String>> =
    LazyLock::new(|| local_end().map_err(|error| format!("no local TLS certificate can be made: {error}")));

fn local_end() -> Result<(TlsAcceptor, String), Box<dyn std::error::Error>> {
    let made = rcgen::generate_simple_self_signed([Ipv4Addr::LOCALHOST.to_string()])?;
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(Arc::new(lockkeeper_agent::crypto_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key.into())?;
    Ok((TlsAcceptor::from(Arc::new(config)), made.cert.pem()))
}

/// A connection to the server, and its greeting.
pub(super) async fn greeted(instance: &Instance) -> io::Result<(TcpStream, Packet)> {
    let mut server =
        TcpStream::connect((crate::shared::containers::resolve(&instance.host).await?, instance.port))
            .await?;
    server.set_nodelay(true)?;
    let greeting = Packet::read(&mut server).await?;
    if instance.tls.is_some() && !greeting.offers_tls() && greeting.error().is_none() {
        return Err(io::Error::other("the server does not offer TLS"));
    }
    Ok((server, greeting))
}

/// Logs in to `instance` as `options` say.
pub(super) async fn log_in(instance: &Instance, options: OptsBuilder) -> Result<Conn, Error> {
    // It stays open until the login has ended, so that nobody else can take its port.
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let (server, greeting) = greeted(instance).await?;
    let local_end = greeting.offers_tls().then(|| LOCAL_END.clone()).transpose().map_err(io::Error::other)?;
    let tls = local_end.as_ref().map(|(_, certificate)| {
        SslOpts::default()
            .with_root_certs(vec![certificate.clone().into_bytes().into()])
            .with_disable_built_in_roots(true)
    });
    let options = options
        .ip_or_hostname(Ipv4Addr::LOCALHOST.to_string())
        .tcp_port(listener.local_addr()?.port())
        .prefer_socket(false)
        .ssl_opts(tls);
    let open = async {
        let (mut library, _) = listener.accept().await?;
        library.set_nodelay(true)?;
        greeting.write(&mut library).await?;
        match local_end {
            None => tokio::spawn(carry(library, server)),
            Some((acceptor, _)) => {
                let mut server = server;
                Packet::read(&mut library).await?.write(&mut server).await?;
                let server = encrypt(server, instance).await?;
                tokio::spawn(carry(acceptor.accept(library).await?, server))
            }
        };
        Ok(())
    };
    // The tunnel's error comes first: the library would see only a closed connection.
    let ((), connection) = tokio::try_join!(biased; open, Conn::new(options))?;
    Ok(connection)
}

/// Closes both connections as soon as one ends. The library reports that as an error of its own.
async fn carry(library: impl AsyncRead + AsyncWrite, server: impl AsyncRead + AsyncWrite) {
    let (mut from_library, mut to_library) = tokio::io::split(library);
    let (mut from_server, mut to_server) = tokio::io::split(server);
    tokio::select! {
        _ = tokio::io::copy(&mut from_library, &mut to_server) => {}
        _ = tokio::io::copy(&mut from_server, &mut to_library) => {}
    }
}
