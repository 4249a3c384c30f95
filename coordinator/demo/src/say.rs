//! What the demo tells while it runs: the commands an operator would type, and what happens beside them. Whoever runs the demo
//! shows it; the demo does not know how, nor whether anybody reads along.

use lockkeeper_core::view::StatusView;

pub trait Say: Send + Sync {
    /// A line that stays.
    fn line(&self, text: &str);

    /// How the rollout stands, and how it stood when this was told last.
    fn rollout(&self, before: Option<&StatusView>, now: &StatusView);

    /// The rollout is over: takes away what was redrawn for it.
    fn still(&self);

    fn command(&self, words: &str) {
        self.line(&format!("$ lockkeeper {words}"));
    }
}
