//! Browsers at the TLS port: people by their certificates, and guests while they are welcome.

use crate::support::*;
use lockkeeper_core::identity::Role;
use lockkeeper_proto::transport::SiteCertificate;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use tonic::Status;

/// As a browser asks, with this certificate or none.
async fn browse(
    port: &Port,
    own: Option<&lockkeeper_proto::transport::Credentials>,
) -> Result<String, Status> {
    who(raw_channel(port, raw_client(&[b"h2", b"http/1.1"], own))).await
}

#[tokio::test]
async fn a_browser_without_certificate_gets_in_only_while_guests_are_welcome() {
    let (ca, foreign) = (TestCa::new(), TestCa::new());
    let port = Port::open(ca.node("n1", 1)).await;
    assert!(browse(&port, None).await.is_err(), "nobody shows browsers anything yet");

    let welcome = Arc::new(AtomicBool::new(false));
    let (site, asked) = (ca.node("n1", 1), welcome.clone());
    let guests = Arc::new(move || asked.load(Ordering::Relaxed));
    port.tls.show(SiteCertificate { chain: site.chain, key: site.key, guests }).unwrap();
    assert!(browse(&port, None).await.is_err(), "nobody asked for guests");
    let anna = ca.operator("anna", Role::Viewer);
    assert_eq!(browse(&port, Some(&anna)).await.unwrap(), "viewer anna");

    let proxy = async || who(raw_channel(&port, raw_client(&[], Some(&anna)))).await;
    assert!(proxy().await.is_err());

    welcome.store(true, Ordering::Relaxed);
    // A proxy names no protocol, and lends its certificate to nobody.
    assert_eq!(proxy().await.unwrap(), browse(&port, None).await.unwrap());
    assert_eq!(browse(&port, None).await.unwrap(), "a browser without certificate");
    // Whoever shows a bad certificate is no guest.
    assert!(browse(&port, Some(&foreign.operator("anna", Role::Admin))).await.is_err());
    // Everybody else shows one still.
    assert!(who(raw_channel(&port, raw_client(&[b"h2"], None))).await.is_err());
}
