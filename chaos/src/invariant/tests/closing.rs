//! What a closing text claims, against worlds made by hand.

use super::*;
use crate::watch::Claims;
use lockkeeper_core::{
    rollout::closing::{Data, Lost},
    view::{end::End, service::Users},
};

fn claim(scenario: &mut Scenario, end: End, users: Users) {
    claim_of_data(scenario, end, users, Data::MayBePartlyMigrated);
}

fn claim_of_data(scenario: &mut Scenario, end: End, users: Users, data: Data) {
    let seen = Seen::Closing(Claims { end: Some(end), users, data, without: [].into() });
    scenario.look(&[Observation { at: 1, who: member("n1"), seen }], &[], &[]);
}

fn is_caught(scenario: &Scenario) -> bool {
    scenario.broken().contains(&Name::ClosingIsTrue)
}

#[test]
fn a_false_claim_about_users_is_seen_in_both_directions() {
    for (admin, users, caught) in [
        (Admin::Ready, Users::Served, false),
        (Admin::Maint, Users::Served, true),
        (Admin::Ready, Users::NotServed, true),
        (Admin::Maint, Users::NotServed, false),
        (Admin::Maint, Users::Unknown, false),
    ] {
        let mut scenario = Scenario::new();
        scenario.world.balancer.servers.values_mut().for_each(|server| server.admin = admin);
        claim(&mut scenario, End::Halted, users);
        assert_eq!(is_caught(&scenario), caught, "{admin} {users:?}");
    }
}

#[test]
fn a_result_that_names_the_wrong_release_is_seen_in_both_directions() {
    for (schema, link, end, caught) in [
        (OLD.1, OLD.0, End::Failed, false),
        (OLD.1, OLD.0, End::Completed, true),
        (NEW.1, NEW.0, End::Completed, false),
        (NEW.1, NEW.0, End::Failed, true),
        (NEW.1, OLD.0, End::Completed, true),
    ] {
        let mut scenario = Scenario::new();
        scenario.world.database.schema = schema;
        scenario.world.sites.values_mut().for_each(|site| site.link = link.to_owned());
        claim(&mut scenario, end, Users::Unknown);
        assert_eq!(is_caught(&scenario), caught, "{schema} {link} {end:?}");
    }
}

#[test]
fn a_false_claim_about_the_data_is_seen_in_both_directions() {
    for (schema, lost, data, caught) in [
        (OLD.1, 0, Data::Unmodified, false),
        (NEW.1, 0, Data::Unmodified, true),
        (NEW.1, 0, Data::Migrated, false),
        (OLD.1, 0, Data::Migrated, true),
        (OLD.1, 0, Data::Restored(Lost::Nothing), false),
        (OLD.1, 1, Data::Restored(Lost::Nothing), true),
        (OLD.1, 1, Data::Restored(Lost::Something), false),
        (OLD.1, 0, Data::Restored(Lost::Something), true),
    ] {
        let mut scenario = Scenario::new();
        scenario.look(&[], &[], &[]);
        scenario.world.database.schema = schema;
        scenario.world.database.rows -= lost;
        let rows = scenario.world.database.rows;
        scenario.look(&[], &[line("n1", Fact::Restored { set: "s".into(), rows })], &[]);
        claim_of_data(&mut scenario, End::Halted, Users::Unknown, data);
        assert_eq!(is_caught(&scenario), caught, "{schema} {lost} {data:?}");
    }
}

#[test]
fn a_rollout_that_goes_on_by_itself_after_the_command_gave_up_is_seen() {
    for (text, caught) in [("the upgrade continues automatically", true), ("resumed by ola", false)] {
        let mut scenario = Scenario::new();
        claim(&mut scenario, End::Halted, Users::Unknown);
        scenario.tell(2, None, text);
        assert_eq!(is_caught(&scenario), caught, "{text}");
    }
}
