//! An excluded member's application may still run: nobody stopped it, and its release would write into a schema that is not its
//! own. So a database whose schema may have changed stays locked.

use super::{Refusal, Survey, Wait};
use crate::rollout::advice::{Choice, manual};
use crate::{
    plan::{ActionKind, Step},
    rollout::{rejection::Rejection, why::Owner, word::Word},
};

pub(super) fn refuses<'a>(survey: &Survey<'a>, step: &Step) -> Option<Refusal<'a>> {
    let rollout = survey.rollout;
    if step.action.kind() != ActionKind::Unlock || !rollout.is_upgraded() {
        return None;
    }
    let member = rollout.excluded.may_run.first()?;
    let rejection = Rejection::MayRun { step: step.id, member: member.clone() };
    Some(Refusal::new(rejection, move |facts, text| {
        let off = Choice::Exclude { member: member.clone(), powered_off: true };
        if facts.is_alive(member, rollout) {
            let remedy = [off.after(
                "nothing to do: its agent is stopping the application; if that fails, stop it by hand",
            )];
            let owner = Owner::Agent(member.to_string());
            return Wait { owner, ..Wait::for_person(Word::MayRun, text, remedy) };
        }
        let remedy =
            [off.after("power off its host"), manual("bring its agent back, which stops the application")];
        Wait::for_person(Word::MayRun, text, remedy)
    }))
}
