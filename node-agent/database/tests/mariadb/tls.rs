//! Encrypted connections: `tls = { ca = "file:…" }` accepts servers of that authority alone, also for the engine's programs.

use super::bed::*;
use crate::certificates::certificates;
use lockkeeper_core::cluster::DatabaseTls;
use lockkeeper_database::{DatabaseAdapter, mariadb::MariaDb};
use std::{fs, os::unix::fs::PermissionsExt, path::Path};

#[tokio::test(flavor = "multi_thread")]
async fn only_the_declared_authority_is_trusted() {
    let place = tempfile::tempdir().unwrap();
    // The server reads them as its own user.
    fs::set_permissions(place.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let (authority, certificate, key) = certificates();
    let keep = |name: &str, text: String| {
        let file = place.path().join(name);
        fs::write(&file, text).unwrap();
        file
    };
    let (good, other) = (keep("ca.pem", authority), keep("other.pem", certificates().0));
    let certificate = format!("--ssl-cert={}", keep("server.crt", certificate).display());
    let key = format!("--ssl-key={}", keep("server.key", key).display());
    let bed = Bed::with(&[&certificate, &key, "--require-secure-transport=ON"]);
    let at = |host: &str, ca: Option<&Path>| {
        let mut spec = bed.spec.clone();
        spec.instances = vec![format!("{host}:{}", bed.server.port)];
        spec.tls = ca.map(|path| DatabaseTls { ca: path.display().to_string() });
        bed.adapter_for("n1", spec)
    };
    let encrypted = at("127.0.0.1", Some(&good));
    assert_eq!(encrypted.facts(SCHEMA).await.unwrap().schema, "23");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&encrypted, "n1", Do::Backup, token(12)).await;
    rollout.step(&encrypted, "n1", Do::Prove, token(13)).await;
    let code = async |adapter: MariaDb| adapter.facts(SCHEMA).await.unwrap_err().code;
    assert_eq!(code(at("127.0.0.1", Some(&other))).await, "LK5215");
    assert_eq!(code(at("127.0.0.1", Some(Path::new("/nowhere.pem")))).await, "LK5215");
    // Of the right authority, but not made for this name.
    assert_eq!(code(at("localhost", Some(&good))).await, "LK5215");
    // The server takes nothing that is not encrypted.
    assert_eq!(code(at("127.0.0.1", None)).await, "LK5217");
}
