//! Answers that take long. Preflight checks can last minutes, so no time limit tells a page that its agent hangs. Instead the
//! agent sends a blank line for as long as it works, which JSON allows before a value.

use super::answers::{json, refused, streamed};
use crate::limits::{BROWSER_REQUEST_LATE, NEWS_EVERY};
use axum::{body::Body, http::StatusCode, response::Response};
use futures::{Stream, StreamExt as _, stream};
use lockkeeper_proto::port::Clock;
use serde_json::{Value, json};
use std::{convert::Infallible, future::poll_fn, pin::pin, sync::Arc, task::Poll};

type Outcome = Result<Value, String>;

/// The outcome of `work`. A refusal has a status of its own only if it comes before the first blank line.
pub async fn answer(clock: Arc<dyn Clock>, work: impl Future<Output = Outcome> + Send + 'static) -> Response {
    let mut beats = beats(clock, work).boxed();
    match beats.next().await.flatten() {
        Some(Ok(value)) => json(StatusCode::OK, &value),
        Some(Err(why)) => refused(&why),
        None => {
            let parts = stream::iter([None]).chain(beats).map(|beat| {
                Ok::<_, Infallible>(match beat {
                    None => "\n".to_owned(),
                    Some(outcome) => outcome.unwrap_or_else(|why| json!({ "refused": why })).to_string(),
                })
            });
            streamed("application/json", Body::from_stream(parts))
        }
    }
}

/// None at every beat, then the outcome. An agent that wakes from a hang drops the work, which its page has given up.
fn beats(clock: Arc<dyn Clock>, work: impl Future<Output = Outcome>) -> impl Stream<Item = Option<Outcome>> {
    async_stream::stream! {
        let (mut work, mut last) = (pin!(work), clock.boot());
        loop {
            let unless_late = poll_fn(|context| {
                if clock.boot().since(last) > BROWSER_REQUEST_LATE {
                    return Poll::Ready(Err("The agent hung, and has dropped the request.".to_owned()));
                }
                work.as_mut().poll(context)
            });
            let outcome = tokio::select! {
                biased;
                outcome = unless_late => Some(outcome),
                () = clock.sleep(NEWS_EVERY) => None,
            };
            let is_last = outcome.is_some();
            last = clock.boot();
            yield outcome;
            if is_last {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_core::time::{BootTime, Millis};
    use std::time::Duration;
    use tokio::time::{Instant, advance, sleep};

    struct Paused(Instant);

    #[async_trait::async_trait]
    impl Clock for Paused {
        fn boot(&self) -> BootTime {
            BootTime(self.0.elapsed().as_millis().try_into().unwrap())
        }

        fn wall_ms(&self) -> u64 {
            0
        }

        async fn sleep(&self, duration: Millis) {
            sleep(Duration::from_millis(duration.0)).await;
        }
    }

    async fn begin(seconds: u64) -> Response {
        let work = async move {
            sleep(Duration::from_secs(seconds)).await;
            Ok(json!({ "done": "yes" }))
        };
        answer(Arc::new(Paused(Instant::now())), work).await
    }

    async fn read(response: Response) -> (u64, Value) {
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        let beats = body.iter().take_while(|byte| **byte == b'\n').count();
        (beats as u64, serde_json::from_slice(&body).unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn long_work_is_heard_every_second_until_it_is_done() {
        let (beats, value) = read(begin(300).await).await;
        assert!(beats >= 300, "{beats}");
        assert_eq!(value, json!({ "done": "yes" }));
    }

    #[tokio::test(start_paused = true)]
    async fn work_does_not_go_on_after_a_hang() {
        let response = begin(5).await;
        advance(Duration::from_millis(BROWSER_REQUEST_LATE.0 + 1)).await;
        let (_, value) = read(response).await;
        assert!(value["done"].is_null() && value["refused"].is_string(), "{value}");
    }
}
