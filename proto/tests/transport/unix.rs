//! The local socket: the kernel says who calls.

use crate::support::*;
use lockkeeper_proto::transport::*;
use std::{
    os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _},
    sync::mpsc,
    task::{Context, Poll},
    time::Duration,
};
use tonic::{
    body::Body,
    codegen::{Service, http},
    server::NamedService,
};

async fn serve(path: &std::path::Path) -> tokio::task::JoinHandle<()> {
    let incoming = listen_local(path, None).unwrap();
    tokio::spawn(async move {
        peer_server().add_service(Who).serve_with_incoming(incoming).await.unwrap();
    })
}

#[tokio::test]
async fn the_caller_is_known_by_uid_gid_and_pid() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("agent.sock");
    let mut incoming = listen_local(&path, None).unwrap();
    let _caller = tokio::net::UnixStream::connect(&path).await.unwrap();
    let accepted = futures::StreamExt::next(&mut incoming).await.unwrap().unwrap();
    let me = std::fs::metadata("/proc/self").unwrap();
    let pid = i32::try_from(std::process::id()).unwrap();
    let expected = PeerIdentity::Unix { uid: me.uid(), gid: me.gid(), pid: Some(pid) };
    assert_eq!(*accepted.info(), PeerInfo { identity: expected, address: None, certificate: None });
}

#[tokio::test]
async fn calls_go_over_the_socket_and_only_owner_and_group_may_open_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("agent.sock");
    let server = serve(&path).await;
    let found = std::fs::metadata(&path).unwrap();
    assert!(found.file_type().is_socket());
    assert_eq!(found.permissions().mode() & 0o777, 0o660);
    let seen = who(local_channel(path.clone())).await.unwrap();
    assert_eq!(seen, format!("uid {} on this machine", found.uid()));
    // Nothing else is left in the directory.
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
    server.abort();
}

#[tokio::test]
async fn a_stale_socket_is_replaced_and_a_live_one_is_not() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("agent.sock");
    let server = serve(&path).await;
    let Err(error) = listen_local(&path, None) else { panic!("two agents on one socket") };
    assert_eq!(error.code(), "LK4017");
    server.abort();
    wait_for("the first is gone", || async { tokio::net::UnixStream::connect(&path).await.is_err() }).await;
    assert!(path.exists(), "a killed agent leaves its socket");
    let second = serve(&path).await;
    assert!(who(local_channel(path.clone())).await.is_ok());
    second.abort();
}

#[tokio::test]
async fn a_missing_socket_and_a_missing_directory_have_codes() {
    let directory = tempfile::tempdir().unwrap();
    let status = who(local_channel(directory.path().join("none.sock"))).await.unwrap_err();
    assert_eq!(code_of(&status), Some("LK4012"));
    let Err(error) = listen_local(&directory.path().join("missing/agent.sock"), None) else { panic!("made") };
    assert_eq!(error.code(), "LK4016");
}

/// Answers as [`Who`], on a machine that gives it no processor time for three seconds.
#[derive(Clone)]
struct Starved;

impl NamedService for Starved {
    const NAME: &'static str = Who::NAME;
}

impl Service<http::Request<Body>> for Starved {
    type Response = http::Response<Body>;
    type Error = std::convert::Infallible;
    type Future = <Who as Service<http::Request<Body>>>::Future;
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }
    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let (_open, nothing) = mpsc::channel::<()>();
        // The only thread of its runtime stands still, so no ping is answered either.
        assert!(nothing.recv_timeout(Duration::from_secs(3)).is_err());
        Who.call(request)
    }
}

#[tokio::test]
async fn a_starved_agent_is_silent_for_the_hasty_and_answers_the_patient() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("agent.sock");
    let (served, end) = (path.clone(), tokio::sync::oneshot::channel::<()>());
    let server = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let incoming = listen_local(&served, None).unwrap();
            let ended = async { drop(end.1.await) };
            peer_server().add_service(Starved).serve_with_incoming_shutdown(incoming, ended).await.unwrap();
        });
    });
    wait_for("the socket", || async { tokio::net::UnixStream::connect(&path).await.is_ok() }).await;
    let hasty = who(local_channel(path.clone())).await.unwrap_err();
    assert_eq!((hasty.code(), code_of(&hasty)), (tonic::Code::Unavailable, None), "{hasty}");
    assert!(who(patient_local_channel(path)).await.is_ok());
    drop(end.0);
    tokio::task::spawn_blocking(|| server.join().unwrap()).await.unwrap();
}
