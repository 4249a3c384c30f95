//! When a connection is used again, and when a new one is made.

use super::*;
use std::{
    cell::Cell,
    sync::atomic::{AtomicUsize, Ordering},
};

const HERE: &str = "n2.example:7400";

/// Counts its channels, of which none is ever called.
#[derive(Default)]
struct Counting(AtomicUsize);

impl Dialer for Counting {
    fn channel(&self, _address: &str, _expect: ExpectedPeer) -> Channel {
        self.0.fetch_add(1, Ordering::SeqCst);
        lockkeeper_proto::transport::channel(std::future::pending::<std::io::Result<tokio::io::Empty>>)
    }
}

/// Links after one greeting that was answered, and how many channels were made so far.
async fn greeted() -> (Links, MemberName, impl Fn() -> usize) {
    let dialer = Arc::new(Counting::default());
    let (links, n2) = (Links::new(dialer.clone()), MemberName::new("n2").expect("a name"));
    assert!(links.greet(&n2, HERE, async |_| Ok(())).await.is_some());
    (links, n2, move || dialer.0.load(Ordering::SeqCst))
}

#[tokio::test(start_paused = true)]
async fn questions_take_the_connection_of_the_greetings() {
    let (links, n2, dialled) = greeted().await;
    let refused = links.greet(&n2, HERE, async |_| Err::<(), _>(Status::permission_denied("no"))).await;
    assert!(matches!(refused, Some(Err(_))), "a refusal is an answer");
    assert!(links.ask(&n2, HERE, async |_| Ok(())).await.is_ok());
    assert_eq!(dialled(), 1);
    assert!(links.ask(&n2, "elsewhere.example:7400", async |_| Ok(())).await.is_ok());
    assert_eq!(dialled(), 2, "a member that moved is asked where it is now");
    links.retain(|_| false);
    assert_eq!(links.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_connection_without_an_answer_is_not_used_again() {
    let (links, n2, dialled) = greeted().await;
    assert!(links.greet(&n2, HERE, |_| std::future::pending::<Result<(), Status>>()).await.is_none());
    assert_eq!((links.count(), dialled()), (0, 1));
    assert!(links.greet(&n2, HERE, async |_| Err::<(), _>(Status::unavailable("reset"))).await.is_none());
    assert_eq!((links.count(), dialled()), (0, 2));
}

#[tokio::test(start_paused = true)]
async fn a_question_is_repeated_only_if_its_old_connection_ended_at_once() {
    let (links, n2, _) = greeted().await;
    for (after, status, times) in [
        (0, Status::cancelled("the connection was closed"), 2),
        (45, Status::cancelled("timeout expired"), 1),
        (0, Status::invalid_argument("no such question"), 1),
    ] {
        let calls = Cell::new(0);
        let fails = async |_| {
            calls.set(calls.get() + 1);
            tokio::time::advance(Duration::from_secs(after)).await;
            Err::<(), _>(status.clone())
        };
        assert!(links.ask(&n2, HERE, &fails).await.is_err());
        assert_eq!(calls.get(), times, "{status} after {after} s");
    }
}
