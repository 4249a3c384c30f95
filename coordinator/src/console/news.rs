//! What the pages show, made once for all that are open, and only while one is. Each page is sent the sections that changed.

use crate::{api::Api, limits};
use lockkeeper_core::{
    identity::Actor,
    page::{Page, actions::Visitor, former, personal_sections, sections},
};
use lockkeeper_proto::port::{Group as _, View};
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::{Notify, watch};

/// Sections by the id of their place, each as JSON.
type Sections = BTreeMap<&'static str, Arc<str>>;

/// The newest of everything.
#[derive(Default)]
struct Frame {
    /// Whose knowledge it is, as JSON without its last brace; empty before the first.
    stamp: String,
    sections: Sections,
    /// What each reader makes its own sections from.
    source: Option<(Arc<View>, Page)>,
}

/// See the module.
#[derive(Default)]
pub struct News {
    newest: watch::Sender<Arc<Frame>>,
    asked: Notify,
}

/// What one page has been sent.
pub struct Reader {
    newest: watch::Receiver<Arc<Frame>>,
    sent: Sections,
}

impl News {
    /// For a page that was opened just now.
    pub fn read(&self) -> Reader {
        let newest = self.newest.subscribe();
        self.asked.notify_one();
        Reader { newest, sent: Sections::new() }
    }

    /// Makes the news until the group stops.
    pub async fn make(&self, api: Api) {
        let mut views = api.group.follow();
        // Of all rollouts that are over: it changes once a night.
        let mut over: (_, Arc<str>) = (None, Arc::from(""));
        loop {
            if self.newest.receiver_count() == 0 {
                self.asked.notified().await;
            }
            api.sightings.refresh().await;
            let view = views.borrow_and_update().clone();
            let last = view.state.history.back().map(|rollout| (rollout.id, rollout.way()));
            if over.0 != last || over.1.is_empty() {
                over = (last, json(&former(&view.state, &unwritten)).into());
            }
            self.newest.send_replace(Arc::new(frame(&api, &view, &over.1)));
            // A rollout changes many times a second, and nobody reads that fast.
            api.clock.sleep(limits::NEWS_APART).await;
            tokio::select! {
                changed = views.changed() => if changed.is_err() { return },
                () = self.asked.notified() => {}
                // Signs of life are in no log.
                () = api.clock.sleep(limits::NEWS_EVERY) => {}
            }
        }
    }
}

impl Reader {
    /// The next line for the page; none when the group stops.
    pub async fn next(&mut self, actor: &Actor) -> Option<String> {
        self.newest.changed().await.ok()?;
        let frame = self.newest.borrow_and_update().clone();
        let mut sections = frame.sections.clone();
        if let Some((view, page)) = &frame.source {
            let visitor = Visitor { state: &view.state, actor, quorum: view.quorum };
            sections.extend(
                personal_sections(page, &visitor, &unwritten)
                    .map(|(id, section)| (id, json(&section).into())),
            );
        }
        let changed = sections.iter().filter(|(id, section)| self.sent.get(*id) != Some(section));
        let changed: Vec<String> = changed.map(|(id, section)| format!("\"{id}\":{section}")).collect();
        let line = format!("{},\"sections\":{{{}}}}}\n", frame.stamp, changed.join(","));
        self.sent = sections;
        Some(line)
    }
}

fn frame(api: &Api, view: &Arc<View>, over: &Arc<str>) -> Frame {
    let status = api.status(view);
    let stamp = json(&status.stamp);
    let page = Page::of(&view.state, status);
    let mut all = Sections::from([("former", over.clone())]);
    all.extend(sections(&view.state, &page, &unwritten).map(|(id, section)| (id, json(&section).into())));
    Frame { stamp: stamp.trim_end_matches('}').to_owned(), sections: all, source: Some((view.clone(), page)) }
}

/// The page writes every moment in the reader's own time zone.
pub(crate) fn unwritten(_: u64) -> String {
    String::new()
}

fn json<T: Serialize>(value: &T) -> String {
    // Plain data with text keys always serialises.
    serde_json::to_string(value).unwrap_or_default()
}
