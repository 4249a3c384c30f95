//! Named instances, with a scripted SQL Server Browser.

use super::{bed::Bed, lockout::granted};
use crate::steps::*;
use lockkeeper_database::DatabaseAdapter as _;
use secrecy::ExposeSecret as _;
use tokio::net::UdpSocket;

/// The instance UWM, and its port.
fn named() -> (Bed, String) {
    let bed = Bed::new();
    let port = bed.spec.instances[0].rsplit(':').next().unwrap().to_owned();
    bed.world().address = format!(r"DB1\UWM:{port}");
    (bed, port)
}

/// Loses the first request, and ignores unknown names as the protocol says.
async fn browser(socket: UdpSocket, port: String) {
    let mut request = [0; 64];
    socket.recv_from(&mut request).await.unwrap();
    while let Ok((length, client)) = socket.recv_from(&mut request).await {
        let (name, transport) = match &request[..length] {
            b"\x04UWM\0" => ("UWM", format!("tcp;{port}")),
            b"\x04PIPES\0" => ("PIPES", r"np;\\DB1\pipe\sql\query".to_owned()),
            _ => continue,
        };
        let text =
            format!("ServerName;DB1;InstanceName;{name};IsClustered;No;Version;16.0.1000.6;{transport};;");
        let length = u16::try_from(text.len()).unwrap().to_le_bytes();
        socket.send_to(&[[5].as_slice(), &length, text.as_bytes()].concat(), client).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_named_instance_is_found_by_the_browser_and_may_change_its_port() {
    let (mut bed, port) = named();
    tokio::spawn(browser(UdpSocket::bind("127.0.0.1:1434").await.unwrap(), port.clone()));
    // The fencing table knows the server with its port.
    let mut rollout = granted(&bed).await;
    bed.spec.instances = vec![r"127.0.0.1\UWM".into()];
    let values =
        bed.adapter("n2").migration_values(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();
    let told = ["server", "host", "port"].map(|key| values[&format!("credential.{key}")].expose_secret());
    assert_eq!(told, [r"127.0.0.1\UWM", "127.0.0.1", port.as_str()]);
    bed.world().address = r"DB1\UWM:50999".into();
    rollout.step(&bed.adapter("n1"), "n1", Do::Close, token(20)).await;

    bed.world().address = r"CLONE\UWM:50999".into();
    let twin = bed.adapter("n1").before_start("").await.unwrap_err();
    assert_eq!(twin.code, lockkeeper_database::DatabaseCode::TwinDatabase.as_str());
    for name in ["PIPES", "TYPO"] {
        bed.spec.instances = vec![format!(r"127.0.0.1\{name}")];
        assert_eq!(bed.adapter("n1").before_start("").await.unwrap_err().code, "LK5215", "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fixed_port_must_belong_to_the_named_instance() {
    let (mut bed, port) = named();
    bed.spec.instances = vec![format!(r"127.0.0.1\uwm:{port}")];
    bed.adapter("n1").before_start("").await.unwrap();
    bed.spec.instances = vec![format!(r"127.0.0.1\TEST:{port}")];
    assert_eq!(bed.adapter("n1").before_start("").await.unwrap_err().code, "LK5228");
}
