//! Ways to the demo's agents. Whoever runs the demo opens them: it reads an operator's context as for any other command.

use async_trait::async_trait;
use lockkeeper_proto::client::operator::{OperatorClient, ViewKind};
use std::path::Path;

/// Opens the ways that a context file names.
pub type Connect = fn(&Path) -> anyhow::Result<Box<dyn DemoSession>>;

/// Ways to all agents of the group.
#[async_trait(?Send)]
pub trait DemoSession: Send + Sync {
    fn agents(&self) -> Vec<OperatorClient>;

    /// One view as JSON, from whichever agent answers.
    async fn view(&self, kind: ViewKind) -> anyhow::Result<String>;
}
