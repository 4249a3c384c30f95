//! The time that one look at this host has, and what becomes of work that needs longer.

use futures::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use lockkeeper_core::{observe::Late, time::Millis};
use std::{
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, timeout_at};

/// How long an answer that came late waits for the next look. After that it says too little of the host as it is.
const ANSWER_KEPT: Duration = Duration::from_secs(300);

/// One look, and what it waits for in vain.
pub(super) struct Looking {
    until: Instant,
    late: Mutex<Vec<Late>>,
}

impl Looking {
    pub(super) fn begin(within: Duration) -> Self {
        Self { until: Instant::now() + within, late: Mutex::default() }
    }

    /// What `look` tells in time; none if it does not, which is noted.
    pub(super) async fn at<T>(&self, subject: &str, what: &str, look: impl Future<Output = T>) -> Option<T> {
        let begun = Instant::now();
        let told = timeout_at(self.until, look).await.ok();
        if told.is_none() {
            let waited = Millis::from_secs(begun.elapsed().as_secs());
            let late = Late { subject: subject.to_owned(), what: what.to_owned(), waited };
            // The list is whole after every statement.
            self.late.lock().unwrap_or_else(PoisonError::into_inner).push(late);
        }
        told
    }

    /// As [`Self::at`], but `work` always runs to its end. If it is late, the next look with the same question waits for it instead of
    /// beginning anew: otherwise a host that always needs longer than a look would never answer.
    pub(super) async fn at_slow<Q: PartialEq, T: Clone + Send + Sync + 'static>(
        &self,
        (subject, what): (&str, &str),
        overdue: &Overdue<Q, T>,
        question: Q,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Option<Option<T>> {
        let task = overdue.find(&question).unwrap_or_else(|| Task::begin(work));
        let told = self.at(subject, what, task.answer.clone()).await;
        let mut tasks = overdue.tasks();
        match &told {
            None if tasks.iter().all(|(asked, _)| *asked != question) => tasks.push((question, task)),
            None => {}
            Some(Some(answer)) if (overdue.stands)(answer) => {}
            Some(_) => tasks.retain(|(asked, _)| *asked != question),
        }
        told
    }

    pub(super) fn late(self) -> Vec<Late> {
        let mut late = self.late.into_inner().unwrap_or_else(PoisonError::into_inner);
        late.sort();
        late
    }
}

/// Work that outlasted its look, by its question.
pub(super) struct Overdue<Q, T> {
    tasks: Mutex<Vec<(Q, Task<T>)>>,
    /// Whether an answer is given for as long as it is fresh. Any other is given once: a person may mend what it tells.
    stands: fn(&T) -> bool,
}

impl<Q: PartialEq, T: Clone> Overdue<Q, T> {
    pub(super) fn new(stands: fn(&T) -> bool) -> Self {
        Self { tasks: Mutex::default(), stands }
    }

    // The list is whole after every statement.
    fn tasks(&self) -> MutexGuard<'_, Vec<(Q, Task<T>)>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn find(&self, question: &Q) -> Option<Task<T>> {
        let mut tasks = self.tasks();
        tasks.retain(|(_, task)| task.ended.get().is_none_or(|ended| ended.elapsed() < ANSWER_KEPT));
        tasks.iter().find(|(asked, _)| asked == question).map(|(_, task)| task.clone())
    }
}

#[derive(Clone)]
struct Task<T> {
    answer: Shared<BoxFuture<'static, Option<T>>>,
    ended: Arc<OnceLock<Instant>>,
}

impl<T: Clone + Send + 'static> Task<T> {
    fn begin(work: impl Future<Output = T> + Send + 'static) -> Self {
        let ended = Arc::new(OnceLock::new());
        let note = ended.clone();
        let answer = to_its_end(async move {
            let answer = work.await;
            note.get_or_init(Instant::now);
            answer
        });
        Self { answer: answer.boxed().shared(), ended }
    }
}

/// Whatever makes something takes it away again, also when nobody waits for its answer any more. None if it broke off.
pub(super) fn to_its_end<T: Send + 'static>(
    act: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Option<T>> + Send {
    let act = tokio::spawn(act);
    async { act.await.inspect_err(|error| tracing::error!(%error, "a preflight check was interrupted")).ok() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};
    use tokio::time::sleep;

    const LOOK: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn what_is_late_is_named_and_the_rest_is_told() {
        let looking = Looking::begin(Duration::from_millis(20));
        let seen =
            tokio::join!(looking.at("main", "the schema", pending::<u8>()), looking.at("", "x", ready(7)));
        assert_eq!(seen, (None, Some(7)));
        let late = looking.late();
        assert_eq!(late, [Late { subject: "main".into(), what: "the schema".into(), waited: Millis(0) }]);
        assert_eq!(late[0].to_string(), "the schema of main, for 0 ms so far");
    }

    /// One look at work that takes two and a half looks, and then answers `answer`.
    async fn look(overdue: &Overdue<char, u8>, question: char, answer: u8) -> Option<u8> {
        let work = async move {
            sleep(LOOK * 5 / 2).await;
            answer
        };
        Looking::begin(LOOK).at_slow(("", "it"), overdue, question, work).await.map(Option::unwrap)
    }

    #[tokio::test(start_paused = true)]
    async fn work_that_always_outlasts_a_look_answers_a_later_one_once() {
        let overdue = Overdue::new(|_| false);
        assert_eq!(tokio::join!(look(&overdue, 'a', 1), look(&overdue, 'a', 1)), (None, None));
        assert_eq!(look(&overdue, 'a', 2).await, None);
        assert_eq!(look(&overdue, 'a', 3).await, Some(1));
        assert_eq!(look(&overdue, 'a', 4).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_answer_is_for_the_same_question_and_only_while_it_is_fresh() {
        let overdue = Overdue::new(|_| true);
        assert_eq!(look(&overdue, 'a', 1).await, None);
        sleep(LOOK * 2).await;
        assert_eq!(look(&overdue, 'b', 2).await, None);
        assert_eq!(look(&overdue, 'a', 3).await, Some(1));
        assert_eq!(look(&overdue, 'a', 4).await, Some(1));
        sleep(ANSWER_KEPT).await;
        assert_eq!(look(&overdue, 'a', 5).await, None);
    }
}
