//! `lockkeeper hold` at a real HAProxy.

use crate::bed::Bed;
use lockkeeper_kit::{haproxy, wait};
use std::os::unix::net::UnixStream;

#[tokio::test]
async fn a_mistyped_backend_is_not_called_disabled() {
    let bed = Bed::new();
    let socket = bed.path("sock");
    let text = format!(
        "global\n stats socket {} level admin\nbackend two\n server a 127.0.0.1:1\n",
        socket.display()
    );
    let mut running = haproxy::spawn(haproxy::ALONE, &bed.write("haproxy.cfg", &text));
    wait::eventually("HAProxy's socket", || UnixStream::connect(&socket).is_ok()).await;
    let socket = format!("unix:{}", socket.display());
    let mut codes = Vec::new();
    for name in ["two", "tow"] {
        codes.push(bed.run_plain(&["hold", "disable", name, "--haproxy", &socket]).await.code);
    }
    running.kill().unwrap();
    running.wait().unwrap();
    assert_eq!(codes, [0, 1]);
}
