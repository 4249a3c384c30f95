//! Shows what the demo tells: live lines on a terminal, a line a change elsewhere, nothing with `--json`.

use crate::{
    out,
    render::{changes, live::Live, moment::Moment, paint::Paint, status},
};
use lockkeeper_core::view::StatusView;
use lockkeeper_demo::say::Say;
use std::sync::{Mutex, PoisonError};

pub struct Teller {
    shown: Option<Mutex<Shown>>,
}

struct Shown {
    terminal: bool,
    live: Option<Live>,
}

impl Teller {
    /// Tells on stdout; `terminal` redraws the live lines.
    pub fn aloud(terminal: bool) -> Self {
        Self { shown: Some(Mutex::new(Shown { terminal, live: None })) }
    }

    /// Tells nothing: with `--json` stdout holds one object.
    pub fn silent() -> Self {
        Self { shown: None }
    }

    /// Replaces the live lines, where there is a terminal.
    fn live(&self, lines: &[String]) {
        self.with(|shown| {
            if shown.terminal {
                shown.live.get_or_insert_with(Live::start).show(lines);
            }
        });
    }

    /// Whether lines of changes are wanted instead of live ones.
    fn wants_lines(&self) -> bool {
        let mut lines = false;
        self.with(|shown| lines = !shown.terminal);
        lines
    }

    fn with(&self, tell: impl FnOnce(&mut Shown)) {
        if let Some(shown) = &self.shown {
            tell(&mut shown.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }
}

impl Say for Teller {
    fn line(&self, text: &str) {
        self.with(|shown| match &shown.live {
            Some(live) => live.note(text),
            // A reader that went away does not end the demo.
            None => drop(out::data(text)),
        });
    }

    fn rollout(&self, before: Option<&StatusView>, now: &StatusView) {
        if self.wants_lines() {
            for line in changes::lines(before, now, false) {
                // Evidence may have several lines; the first says what was done.
                self.line(&format!("  {}", line.lines().next().unwrap_or_default()));
            }
        } else {
            let moment = Moment::system();
            self.live(&status::screen(now, &moment.at(now.stamp.as_of), Paint(false), false));
        }
    }

    fn still(&self) {
        self.with(|shown| {
            if let Some(live) = &mut shown.live {
                live.clear();
            }
            shown.live = None;
        });
    }
}
