//! Questions of this host to the agents of others. Whoever assembles the agent passes them on, over the agents' own connections.

use lockkeeper_agent::host::{FactsQuery, HostFacts};
use lockkeeper_core::ids::MemberName;
use std::sync::OnceLock;
use tokio::sync::{mpsc, oneshot};

pub struct Question {
    pub member: MemberName,
    pub query: FactsQuery,
    /// Takes the answer, or why there is none.
    pub answer: oneshot::Sender<Result<HostFacts, String>>,
}

#[derive(Default)]
pub(crate) struct Peers(OnceLock<mpsc::Sender<Question>>);

impl Peers {
    /// Only the first caller gets any.
    pub(crate) fn questions(&self) -> mpsc::Receiver<Question> {
        let (sender, questions) = mpsc::channel(1);
        self.0.get_or_init(|| sender);
        questions
    }

    pub(crate) async fn ask(&self, member: &MemberName, query: FactsQuery) -> Result<HostFacts, String> {
        let ((answer, answered), unheard) =
            (oneshot::channel(), "this agent has no connection to the others");
        let question = Question { member: member.clone(), query, answer };
        self.0.get().ok_or(unheard)?.send(question).await.map_err(|_| unheard)?;
        answered.await.map_err(|_| unheard)?
    }
}
