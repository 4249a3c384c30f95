//! Follows a rollout to its end, for `apply --follow` and `status --watch`. It only looks: ending it changes nothing.

use super::{
    Context, parse_visible,
    status::{floor, freshest_json},
};
use crate::{
    connect::Session,
    error::CliError,
    exit::Exit,
    out,
    render::{changes, halt, live::Live, moment::Moment, picture, status, visible},
    watch::{RolloutWatch, Update},
};
use lockkeeper_core::{
    ids::{LogIndex, RolloutId},
    rollout::Word,
    step::release::NOTE,
    view::{
        RolloutView, StatusView, StepState,
        end::{End, PATIENCE},
    },
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::Instant;

/// How often the clocks on a live screen move.
const TICK: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Lines that are redrawn.
    Live,
    /// One line a change.
    Lines,
    Json,
}

impl Format {
    /// Redrawn on a terminal, lines elsewhere.
    pub fn for_reader(context: &Context) -> Self {
        if context.style.terminal { Format::Live } else { Format::Lines }
    }
}

pub async fn active(context: &Context, session: &Session, format: Format) -> Result<Exit, CliError> {
    let json = freshest_json(session).await?;
    let first: StatusView = parse_visible("status", &json)?;
    match first.rollout.as_ref().filter(|r| !picture::is_over(r)) {
        Some(rollout) => follow(context, session, RolloutId(rollout.id), floor(&first), format).await,
        None => {
            out::say("no rollout is active");
            if format == Format::Json {
                out::data(&json)?;
            } else {
                out::view(&status::text(&first, &Moment::system(), context.paint(), context.verbose))?;
            }
            Ok(Exit::Done)
        }
    }
}

/// Follows one rollout until it has ended, or cannot go on without an operator. Views before log index `from` are not believed.
pub async fn follow(
    context: &Context,
    session: &Session,
    rollout: RolloutId,
    from: LogIndex,
    format: Format,
) -> Result<Exit, CliError> {
    Ok(outcome(context, session, (rollout, from), format, Until::End).await?.0)
}

/// How long a rollout is followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// Until it has ended, or cannot go on without an operator.
    End,
    Staged,
}

/// Like [`follow`], and also returns the status as it was last seen, unless Ctrl-C ended the watching.
pub async fn outcome(
    context: &Context,
    session: &Session,
    (rollout, from): (RolloutId, LogIndex),
    format: Format,
    until: Until,
) -> Result<(Exit, Option<StatusView>), CliError> {
    let mut watch = RolloutWatch::start(session, from);
    let mut shown = Shown {
        format,
        until,
        live: (format == Format::Live).then(Live::start),
        last: None,
        noted: BTreeSet::new(),
    };
    let mut tick = tokio::time::interval(TICK);
    let interrupt = tokio::signal::ctrl_c();
    tokio::pin!(interrupt);
    loop {
        tokio::select! {
            // In this order Ctrl-C is listened for before the first line is out: whoever reads it may answer at once.
            biased;
            _ = &mut interrupt => {
                shown.clear();
                let again = context.place.command("status --watch");
                out::say(&format!("rollout {rollout} continues; attach again with: {again}"));
                return Ok((Exit::Interrupted, None));
            }
            update = watch.next() => match update {
                Update::Note(text) => shown.note(&text),
                Update::End(error) => {
                    shown.clear();
                    return Err(error);
                }
                Update::View(view, json) => {
                    if let Some(exit) = shown.view(context, rollout, *view, &json)? {
                        return Ok((exit, shown.last.map(|(view, _)| view)));
                    }
                }
            },
            _ = tick.tick() => shown.tick(context),
        }
    }
}

/// What stands on the screen.
struct Shown {
    format: Format,
    until: Until,
    live: Option<Live>,
    /// The last view of the rollout, and when it came.
    last: Option<(StatusView, Instant)>,
    /// The [`notes`] that have been printed.
    noted: BTreeSet<(u32, String)>,
}

impl Shown {
    fn view(
        &mut self,
        context: &Context,
        wanted: RolloutId,
        view: StatusView,
        json: &str,
    ) -> Result<Option<Exit>, CliError> {
        // The agent may not know of the rollout yet, or know a later one already: then ours is over.
        let end = match &view.rollout {
            Some(rollout) if rollout.id == wanted.0 => {
                let staged = self.until == Until::Staged && is_staged(rollout);
                ended(rollout, view.stamp.as_of).or(staged.then_some(Exit::Changes))
            }
            Some(rollout) if rollout.id > wanted.0 => Some(Exit::Done),
            Some(_) | None => return Ok(None),
        };
        let moment = Moment::system();
        match self.format {
            Format::Json => out::data(json)?,
            Format::Lines => {
                let before = self.last.as_ref().map(|(view, _)| view);
                let mut lines = changes::timed(before, &view, context.verbose);
                lines.extend(
                    halt::news(before, &view, &Moment::system().at(view.stamp.as_of))
                        .into_iter()
                        .map(|line| (view.stamp.as_of, line)),
                );
                for (time, line) in lines {
                    out::data(&format!("{}  {line}", moment.stamp(time)))?;
                }
            }
            Format::Live => {}
        }
        let waits = view.rollout.as_ref().filter(|_| end.is_none()).and_then(patience);
        for note in notes(json).into_iter().chain(waits.map(|text| (0, text))) {
            if self.noted.insert(note.clone()) {
                self.note(&visible::line(&note.1));
            }
        }
        self.last = Some((view, Instant::now()));
        self.tick(context);
        if end.is_some() {
            self.finish(context)?;
        }
        Ok(end)
    }

    /// Redraws with the clocks moved on.
    fn tick(&self, context: &Context) {
        if let (Some(live), Some((view, came))) = (&self.live, &self.last) {
            // Ages count by the clock of the agent that answered, so that a wrong clock here shows none wrong.
            let on = u64::try_from(came.elapsed().as_millis()).unwrap_or(u64::MAX);
            let moment = Moment::system().at(view.stamp.as_of.saturating_add(on));
            live.show(&status::screen(view, &moment, context.paint(), context.verbose));
        }
    }

    fn note(&mut self, text: &str) {
        match &self.live {
            Some(live) => live.note(&format!("note: {text}")),
            None => out::say(&format!("note: {text}")),
        }
    }

    fn clear(&mut self) {
        if let Some(live) = self.live.take() {
            live.clear();
        }
    }

    fn finish(&mut self, context: &Context) -> Result<(), CliError> {
        self.clear();
        match (&self.last, self.format) {
            (Some((view, _)), Format::Live | Format::Lines) => out::view(&status::ending(
                view,
                &Moment::system().at(view.stamp.as_of),
                context.paint(),
                context.verbose,
            )),
            (Some(_), Format::Json) | (None, _) => Ok(()),
        }
    }
}

/// What finished steps have to say about the site's files, by step.
fn notes(json: &str) -> Vec<(u32, String)> {
    // The view that is shown has its lines joined.
    let view =
        json.contains(NOTE).then(|| serde_json::from_slice::<StatusView>(json.as_bytes()).ok()).flatten();
    let Some(rollout) = view.and_then(|view| view.rollout) else { return Vec::new() };
    let done =
        rollout.steps.iter().filter(|step| step.state == StepState::Done && step.undo == rollout.goes_back);
    done.flat_map(|step| {
        let member = step.member.as_deref().unwrap_or_default();
        step.text
            .lines()
            .filter_map(move |line| Some((step.id, format!("{member}: {}", line.strip_prefix(NOTE)?))))
    })
    .collect()
}

/// How following ends with this state, if it ends.
fn ended(rollout: &RolloutView, now: u64) -> Option<Exit> {
    Some(match rollout.end(now)? {
        End::Completed | End::RolledBack => Exit::Done,
        End::Failed => Exit::Rejected,
        End::Halted => Exit::Halted,
    })
}

/// What to do in a halt that ends by itself only if an agent returns. The failure screen is shown only at the end.
fn patience(rollout: &RolloutView) -> Option<String> {
    let why = rollout.why.first().filter(|why| rollout.continues && picture::is_persons(why))?;
    Some(format!(
        "{}. The rollout continues by itself if all agents answer again; waiting up to {PATIENCE}. Otherwise: {}",
        why.text, why.remedy
    ))
}

fn is_staged(rollout: &RolloutView) -> bool {
    rollout.current.is_empty() && waits_for(rollout, Word::StartTime) && !waits_for(rollout, Word::Ready)
}

fn waits_for(rollout: &RolloutView, word: Word) -> bool {
    rollout.why.iter().any(|why| why.code == word.as_str())
}
