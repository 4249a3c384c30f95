//! Roles are those of the log; certificates and links end one by one; an expired certificate is renewed only by permission.

use crate::common::{
    SAMPLE,
    drive::{Group, person},
    scenario::{Scenario, code},
};
use lockkeeper_core::{
    identity::Role,
    ids::{CredentialId, Digest},
    rollout::{Command, TrustCommand, limits::LINKS_MAX, people::PeopleCommand},
    time::LogTime,
};

const DAY: u64 = 24 * 3_600_000;

/// Dropping the inner value replays the log from its stored bytes.
struct Team(Scenario);

fn id(text: &str) -> CredentialId {
    CredentialId(text.into())
}

impl Team {
    fn new() -> Self {
        let mut team = Self(Scenario { group: Group::new(SAMPLE) });
        team.issue("b1", "bea", Role::Approver);
        team.issue("o1", "ola", Role::Operator);
        team
    }

    /// Everybody claims to be an admin, as an old certificate may. Only ada is one.
    fn say(&mut self, who: &str, command: Command) -> String {
        self.0.group.clock += 1_000;
        code(&self.0.group.commit(Some(&person(who, Role::Admin)), command)).to_string()
    }

    fn change(&mut self, who: &str, command: PeopleCommand) -> String {
        self.say(who, Command::Trust(TrustCommand::People(command)))
    }

    fn certificate(&self, serial: &str, name: &str, role: Role, old: Option<&str>) -> PeopleCommand {
        let group = &self.0.group;
        let end = |old| group.state.trust.credentials.get(&id(old)).map_or(LogTime(0), |old| old.expires);
        let (expires, issuer) = (LogTime(group.clock + 30 * DAY), Digest::of(b"issuer"));
        let renews = old.map(|old| (id(old), end(old)));
        PeopleCommand::Certificate {
            id: id(serial),
            name: name.parse().unwrap(),
            role,
            expires,
            issuer,
            renews,
        }
    }

    fn issue(&mut self, serial: &str, name: &str, role: Role) {
        assert_eq!(self.change("ada", self.certificate(serial, name, role, None)), "applied");
    }

    fn renew(&mut self, old: &str, new: &str) -> String {
        self.change("bea", self.certificate(new, "bea", Role::Approver, Some(old)))
    }

    fn permit(&mut self, by: &str, names: &[&str]) -> String {
        self.change(
            by,
            PeopleCommand::PermitRenewal { names: names.iter().map(|n| n.parse().unwrap()).collect() },
        )
    }

    fn link(&mut self, link: &str, role: Role) -> String {
        let expires = LogTime(self.0.group.clock + DAY);
        self.change("bea", PeopleCommand::Link { id: id(link), role, expires, parent: Some(id("b1")) })
    }

    fn revoke(&mut self, by: &str, which: Option<&str>) -> String {
        self.change(
            by,
            PeopleCommand::Revoke { name: "bea".into(), id: which.map(id), reason: "lost".into() },
        )
    }

    fn approve(&mut self, with: &str) -> String {
        let plan = self.0.group.plan("26.5.0").hash;
        self.say("bea", Command::Approve { plan, reference: String::new(), credential: Some(id(with)) })
    }

    fn start(&mut self, who: &str) -> String {
        self.say(
            who,
            Command::Apply {
                plan: Box::new(self.0.group.plan("26.5.0")),
                skipped: [].into(),
                start_at: None,
            },
        )
    }
}

#[test]
fn a_demotion_ends_rights_and_approvals() {
    let mut team = Team::new();
    assert_eq!(team.approve("b1"), "applied");
    team.issue("o2", "ola", Role::Viewer);
    assert_eq!(team.start("ola"), "LK3027");
    team.issue("b2", "bea", Role::Viewer);
    assert_eq!(team.start("ada"), "LK3005");
    assert_eq!(team.approve("b1"), "LK3027");
}

#[test]
fn entries_from_before_the_feature_apply_as_they_did() {
    let mut team = Team(Scenario { group: Group::at_level(6, SAMPLE, "") });
    let (name, issuer) = ("ola".parse().unwrap(), Digest::of(b"issuer"));
    let demotion =
        TrustCommand::OperatorIssue { name, role: Role::Viewer, expires: LogTime(u64::MAX), issuer };
    assert_eq!(team.say("ada", Command::Trust(demotion)), "applied");
    assert_eq!(team.approve("b1"), "LK3062");
    let plan = team.0.group.plan("26.5.0");
    team.0.group.approve_and_start(&plan);
    assert_eq!(team.0.rollout().approvals, []);
}

#[test]
fn an_approval_ends_with_its_link_or_the_certificate_behind_that() {
    for (by, which) in [("bea", Some("link")), ("ada", Some("b1")), ("ada", None)] {
        let mut team = Team::new();
        assert_eq!(team.link("link", Role::Operator), "LK3027");
        assert_eq!([team.link("link", Role::Approver), team.approve("link")], ["applied"; 2]);
        assert_eq!(team.revoke("ola", which), "LK3027");
        assert_eq!(team.revoke(by, which), "applied");
        assert_eq!([team.start("ola"), team.approve("link")], ["LK3005", "LK3064"]);
        assert_eq!(team.approve("b1") == "applied", which != Some("b1"));
    }
}

#[test]
fn nobody_revokes_what_is_not_theirs_by_naming_themselves() {
    let mut team = Team::new();
    assert_eq!([team.revoke("bea", Some("o1")), team.revoke("bea", Some("unlisted"))], ["LK3025", "LK3027"]);
}

#[test]
fn an_admin_cannot_approve_with_a_second_certificate_and_start() {
    let mut team = Team::new();
    team.issue("b2", "bea", Role::Approver);
    assert_eq!([team.approve("b2"), team.start("ada")], ["applied", "LK3041"]);
    assert_eq!([team.approve("b1"), team.start("ada")], ["applied"; 2]);
    let certificate = team.0.rollout().approvals[0].certificate.clone().unwrap();
    assert_eq!((certificate.id, certificate.issued_by.as_str()), (id("b1"), "ada"));
}

#[test]
fn after_six_months_one_permission_renews_once() {
    let mut team = Team::new();
    team.0.group.clock += 183 * DAY;
    assert_eq!([team.renew("b1", "b2"), team.permit("bea", &[])], ["LK3027"; 2]);
    assert_eq!([team.permit("ada", &["ola"]), team.renew("b1", "b2")], ["applied", "LK3027"]);
    assert_eq!(team.permit("ada", &[]), "applied");
    assert_eq!(team.change("bea", team.certificate("b2", "bea", Role::Admin, Some("b1"))), "LK3027");
    assert_eq!([team.renew("b1", "lost on the way"), team.renew("b1", "b2")], ["applied"; 2]);
    assert_eq!(team.renew("b2", "b3"), "LK3027");
    assert_eq!([team.approve("b2"), team.start("ada")], ["applied"; 2]);
}

#[test]
fn a_revoked_or_replaced_certificate_and_a_late_request_are_not_renewed() {
    let reasons: [fn(&mut Team); 3] = [
        |team| assert_eq!(team.revoke("ada", Some("b1")), "applied"),
        |team| team.issue("b2", "bea", Role::Approver),
        |team| team.0.group.clock += 15 * DAY,
    ];
    for reason in reasons {
        let mut team = Team::new();
        team.0.group.clock += 183 * DAY;
        assert_eq!(team.permit("ada", &[]), "applied");
        reason(&mut team);
        assert_eq!(team.renew("b1", "b3"), "LK3027");
    }
}

#[test]
fn links_are_bounded_and_expired_ones_are_forgotten() {
    let mut team = Team::new();
    assert!((0..LINKS_MAX).all(|n| team.link(&n.to_string(), Role::Viewer) == "applied"));
    assert_eq!(team.link("more", Role::Viewer), "LK3029");
    team.0.group.clock += DAY;
    assert_eq!(team.link("more", Role::Viewer), "applied");
    assert_eq!(team.0.group.state.trust.credentials.len(), 3);
}
