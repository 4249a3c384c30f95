//! What the pages show, made once for all that are open, and only while one is. Each page is sent the sections that changed.

use crate::{
    api::{Api, readers::shown_to},
    limits,
};
use lockkeeper_core::{identity::Actor, view::Audience};
use lockkeeper_pages::{Page, actions::Visitor, former, personal_sections, sections};
use lockkeeper_proto::port::{Group as _, View};
use serde::Serialize;
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};
use tokio::sync::{Notify, watch};

/// Sections by the id of their place, each as JSON.
type Sections = BTreeMap<&'static str, Arc<str>>;

/// The newest of everything. Each audience's edition is made by its first reader.
struct Frame {
    view: Arc<View>,
    /// The section of the rollouts that are over.
    former: Arc<str>,
    for_operators: OnceLock<Edition>,
    for_others: OnceLock<Edition>,
}

/// What one audience is shown of a frame.
struct Edition {
    /// Whose knowledge it is, as JSON without its last brace.
    stamp: String,
    sections: Sections,
    /// What each reader makes its own sections from.
    view: View,
    page: Page,
}

#[derive(Default)]
pub struct News {
    newest: watch::Sender<Option<Arc<Frame>>>,
    asked: Notify,
}

/// What one page has been sent.
pub struct Reader {
    newest: watch::Receiver<Option<Arc<Frame>>>,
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
        // The rollouts that have ended. Cached, because they change only when another one ends.
        let mut over: (_, Arc<str>) = (None, Arc::from(""));
        loop {
            if self.newest.receiver_count() == 0 {
                self.asked.notified().await;
            }
            api.sightings.refresh().await;
            let view = views.borrow_and_update().clone();
            let history = &view.state.history;
            let last = history.back().map(|rollout| (history.len(), rollout.id, rollout.status()));
            if over.0 != last || over.1.is_empty() {
                over = (last, json(&former(&view.state, &unwritten)).into());
            }
            let frame = Frame {
                view,
                former: over.1.clone(),
                for_operators: OnceLock::new(),
                for_others: OnceLock::new(),
            };
            self.newest.send_replace(Some(Arc::new(frame)));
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
    pub async fn next(&mut self, api: &Api, actor: &Actor) -> Option<String> {
        self.newest.changed().await.ok()?;
        let (frame, audience) = (self.newest.borrow_and_update().clone()?, Audience::of(actor.role));
        let Edition { stamp, sections, view, page } = frame.edition(api, audience);
        let mut sections = sections.clone();
        let visitor = Visitor { state: &view.state, actor, quorum: view.quorum };
        sections.extend(
            personal_sections(page, &visitor, &unwritten)
                .map(|(id, section)| (id, audience.json(json(&section)).into())),
        );
        let changed = sections.iter().filter(|(id, section)| self.sent.get(*id) != Some(section));
        let changed: Vec<String> = changed.map(|(id, section)| format!("\"{id}\":{section}")).collect();
        let line = format!("{stamp},\"sections\":{{{}}}}}\n", changed.join(","));
        self.sent = sections;
        Some(line)
    }
}

impl Frame {
    fn edition(&self, api: &Api, audience: Audience) -> &Edition {
        let made = match audience {
            Audience::Operators => &self.for_operators,
            Audience::Others => &self.for_others,
        };
        made.get_or_init(|| {
            let view = shown_to(audience, &self.view);
            let status = api.status(&view);
            let stamp = json(&status.stamp).trim_end_matches('}').to_owned();
            let page = Page::of(&view.state, status);
            let mut all = Sections::from([("former", self.former.clone())]);
            all.extend(
                sections(&view.state, &page, &unwritten)
                    .map(|(id, section)| (id, audience.json(json(&section)).into())),
            );
            Edition { stamp, sections: all, view, page }
        })
    }
}

/// The page writes every moment in the reader's own time zone.
pub(crate) fn unwritten(_: u64) -> String {
    String::new()
}

fn json<T: Serialize>(value: &T) -> String {
    // Plain data with text keys always serialises.
    serde_json::to_string(value).unwrap_or_default()
}
