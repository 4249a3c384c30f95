//! One process of a balancer is not all of it: it reloads, restarts, and one of a pair dies.

use super::{
    balancer_site::{Site, applications},
    support::{carry_out, host, wait_for},
    web::{Page, get},
};
use lockkeeper_adapters::{SystemHost, balancer::Haproxy};
use lockkeeper_agent::host::{Done, Host, Precheck, Work};
use lockkeeper_core::plan::Action;
use std::time::Duration;

const PLAIN: &[(&str, &str)] = &[("app", "  server n1 N1 check\n  server n2 N2 check")];

/// As the agent does: what is blocked is looked at again.
async fn once_it_can(host: &SystemHost, work: &Work) -> Done {
    let goes = async {
        while matches!(host.precheck(work).await, Precheck::Blocked(_)) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        carry_out(host, work).await.unwrap()
    };
    tokio::time::timeout(Duration::from_secs(60), goes).await.expect("it goes on by itself")
}

/// A pair behind one address is two balancers: one may be away while the other serves.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_a_pair_may_restart_before_an_admission() {
    let webs = applications().await;
    let addresses = webs.each_ref().map(|web| web.as_ref().unwrap().address);
    let (active, mut passive) =
        (Site::start(addresses, PLAIN, "up").await, Site::start(addresses, PLAIN, "up").await);
    let host = host(&active.root.path().join("data"));
    for (id, site) in [(1, &active), (2, &passive)] {
        carry_out(&host, &site.step(id, "app", "n1", Action::Drain)).await.unwrap();
    }
    passive.end();
    let admit = |site: &Site, id| Work {
        captured: Some("ready".into()),
        ..site.step(id, "app", "n1", Action::Admit)
    };
    carry_out(&host, &admit(&active, 3)).await.unwrap();
    active.all_serve().await;
    let Precheck::Blocked(silent) = host.precheck(&admit(&passive, 4)).await else { panic!("it is away") };
    assert!(silent.code == "LK5501" && silent.text.contains("run.sock"), "{silent:?}");
    let work = admit(&passive, 4);
    let (done, ()) = tokio::join!(once_it_can(&host, &work), passive.begin());
    assert_eq!(done.read_back.as_deref(), Some("ready"), "{done:?}");
    passive.all_serve().await;
}

/// Between the look and the act, and in the midst of it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_balancer_may_restart_while_it_is_worked() {
    let webs = applications().await;
    let mut site = Site::start(webs.each_ref().map(|web| web.as_ref().unwrap().address), PLAIN, "up").await;
    let host = host(&site.root.path().join("data"));
    let drain = site.step(1, "app", "n1", Action::Drain);
    let admit = Work { captured: Some("ready".into()), ..site.step(2, "app", "n1", Action::Admit) };
    for work in [drain, admit] {
        site.end();
        let mut acts = host.perform(&work, &|_| {});
        let early = tokio::time::timeout(Duration::from_millis(300), &mut acts).await;
        assert!(early.is_err(), "nobody answered: {early:?}");
        site.begin().await;
        tokio::time::timeout(Duration::from_secs(60), acts).await.expect("it goes on").unwrap();
        carry_out(&host, &work).await.unwrap();
    }
    site.all_serve().await;
}

/// HAProxy's new worker does not know what the old one still serves.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_after_a_reload_says_from_when_on_it_was_counted() {
    let webs = applications().await;
    let site = Site::start(webs.each_ref().map(|web| web.as_ref().unwrap().address), PLAIN, "up").await;
    for web in webs.iter().flatten() {
        web.set(Page { delay: Duration::from_secs(60), ..Page::ok("long") });
    }
    let front = site.fronts[0];
    let long = tokio::spawn(async move { get(front, "").await });
    wait_for("a long download", || webs.iter().flatten().any(|web| web.count() == 1)).await;
    site.reload().await;
    site.all_serve().await;
    let host = host(&site.root.path().join("data"));
    for (id, server) in [(1, "n1"), (2, "n2")] {
        let done = carry_out(&host, &site.step(id, "app", server, Action::Drain)).await.unwrap();
        assert!(done.evidence.contains("0 sessions; HAProxy's counters were reset"), "{done:?}");
    }
    assert!(!long.is_finished(), "it goes on, and no worker that is asked knows of it");
    for web in webs.iter().flatten() {
        web.set(Page::ok("long"));
    }
    assert!(matches!(long.await.unwrap(), Ok((200, _))));
}

/// No answer at all looks like HAProxy's "done".
#[tokio::test]
async fn an_answer_that_breaks_off_is_none() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("run.sock");
    for answer in ["", "1\n# be_id be_name srv_id srv_name\n3 app 1 n1\n"] {
        let _old = std::fs::remove_file(&path);
        let listener = tokio::net::UnixListener::bind(&path).unwrap();
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let _asked = stream.read(&mut [0; 512]).await.unwrap();
            stream.write_all(answer.as_bytes()).await.unwrap();
        });
        let balancer = Haproxy::new(&format!("unix:{}", path.display()), "app").unwrap();
        let failure = balancer.read("n1").await.unwrap_err();
        assert!(failure.code == "LK5501" && failure.text.contains("was truncated"), "{failure}");
        server.await.unwrap();
    }
}
