//! What the sandbox finds out about a new release that has started.

use super::support::{program, script};
use lockkeeper_adapters::{
    exec::{End, Job},
    sandbox::{
        Apart,
        examination::{Examination, Examined, FILE},
    },
};
use lockkeeper_core::{
    plan::{
        action::{Probe, Until},
        trial::PageStatus,
    },
    time::Millis,
};
use tokio::io::AsyncWriteExt as _;

/// `/ready` asks the database, and `/alive` does not.
const SERVER: &str = r#"exec python3 -c '
import http.server, socket
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        fails = self.path == "/broken" or self.path == "/ready" and not socket.create_connection(("db", 5432)).recv(1)
        self.send_response(500 if fails else 200)
        self.end_headers()
http.server.HTTPServer(("", 8080), Handler).serve_forever()'"#;

fn asks(path: &str) -> Probe {
    let (url, timeout) = (format!("http://127.0.0.1:8080{path}"), Millis(5000));
    Probe::Http {
        url,
        https: Default::default(),
        status: 200,
        contains: String::new(),
        headers: [].into(),
        json: [].into(),
        timeout,
    }
}

async fn examined(start: &str, within: u64, probe: Probe, page: &str, smoke: &str) -> (End, Examined) {
    let place = tempfile::tempdir().unwrap();
    let database = tokio::net::UnixListener::bind(Apart::socket(place.path())).unwrap();
    let serving = tokio::spawn(async move {
        while let Ok((mut session, _)) = database.accept().await {
            let _may_have_left = session.write_all(b"1").await;
        }
    });
    let pages = vec![PageStatus { path: page.into(), old: Some(200), ..PageStatus::default() }];
    let examination = Some(Examination {
        pages,
        smoke_user: String::new(),
        cuts_database: true,
        workers: Vec::new(),
        smoke: ["/bin/sh", "-c", smoke].map(String::from).into(),
    });
    let apart = Apart { servers: vec![("db".into(), 5432)], daemon: true, examination, ..Apart::default() };
    let (settle, interval, stop_wait) = (Millis(0), Millis(100), Millis(100));
    let until = Until { probes: vec![probe], settle, interval, stop_wait, log: String::new(), stays: false };
    let job =
        Job { timeout: Millis::from_secs(within), ..Job::new(&script(start), Vec::new()) }.until(Some(until));
    let end = apart.run(&program(), place.path(), &job).await.unwrap().end;
    serving.abort();
    (end, serde_json::from_slice(&std::fs::read(place.path().join(FILE)).unwrap()).unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_health_check_is_tried_without_the_database_and_without_the_application() {
    let smoke = r#"test "$LOCKKEEPER_TRIAL_URL" = http://127.0.0.1:8080"#;
    for (path, needs_database) in [("/ready", true), ("/alive", false)] {
        let (end, found) = examined(SERVER, 120, asks(path), "/", smoke).await;
        assert!(matches!(end, End::Through(_)) && !found.cannot_fail, "{end:?}");
        assert_eq!(
            (found.pages[0].new, found.smoke, found.needs_database),
            (Some(200), Some(Ok(())), Some(needs_database))
        );
    }
    let always = Probe::Command { command: script("true"), contains: String::new() };
    assert!(examined(SERVER, 120, always, "/", "true").await.1.cannot_fail);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_page_or_smoke_command_is_found_while_the_database_is_still_there() {
    let (_, found) = examined(SERVER, 120, asks("/ready"), "/broken", "true").await;
    assert_eq!((found.pages[0].new, found.needs_database), (Some(500), None));
    let (_, found) = examined(SERVER, 120, asks("/ready"), "/", "echo upload refused; exit 3").await;
    assert_eq!((found.smoke.unwrap().unwrap_err().code.as_str(), found.needs_database), ("LK5002", None));
    assert!(found.output.contains("upload refused"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_that_is_still_at_work_is_told_from_one_that_is_idle() {
    for (start, busy) in [("while :; do :; done", true), ("exec sleep 600", false)] {
        let (end, found) = examined(start, 4, asks("/ready"), "/", "true").await;
        assert!(matches!(end, End::Refuted(_)), "{end:?}");
        assert_eq!(found.busy, busy, "{start}");
    }
}
