//! What could not be observed is told, and is never taken for nothing.

use super::{
    given, host,
    observed::{found, service, told},
};
use lockkeeper_core::observe::SiteQuery;
use lockkeeper_discover::{Basis, ProxyKind, Subject, Survey, unexplained};

const KIND: &str = "parameters.release.kind";

fn shop(command: &str, unread: Option<Subject>) -> Survey {
    let mut member = host("web", 1, &[["units", "", &service("shop", command, "")]]);
    if let Some(subject) = unread {
        member.take::<()>(subject, Err("the reason".to_owned()));
    }
    member
}

#[test]
fn a_value_that_rests_on_a_failed_observation_is_a_guess() {
    for (subject, key) in [
        (Subject::Package("/opt/shop/bin/shop".into()), KIND),
        (Subject::Files, KIND),
        (Subject::Sockets, "parameters.service.units"),
    ] {
        let proposal = |unread| found(&[shop("/opt/shop/bin/shop", unread)], &given("shop", &[]));
        let (seen, unseen) = (proposal(None), proposal(Some(subject)));
        assert_eq!([&seen, &unseen].map(|proposal| told(proposal, key).0), [Basis::Observed, Basis::Guessed]);
        assert!(unseen.notes().iter().any(|note| note.contains("the reason")));
    }
}

#[test]
fn the_kind_of_release_that_is_left_over_is_no_observation() {
    let proposal = found(&[shop("/usr/bin/docker compose up -d", None)], &given("shop", &[]));
    assert_eq!(told(&proposal, KIND), (Basis::Chosen, r#""in-place""#));
}

#[test]
fn check_tells_of_a_balancer_that_it_cannot_read() {
    let file = SiteQuery { units: vec!["shop".into()], ..SiteQuery::default() };
    let count = |unread| unexplained(&shop("/usr/bin/shop", unread), &file).len();
    assert_eq!((count(None), count(Some(Subject::Proxy(ProxyKind::Nginx)))), (0, 1));
}

#[test]
fn an_nginx_outside_the_usual_place_is_proposed_with_its_command() {
    let member = [
        ["units", "", &service("shop", "/usr/bin/shop", "")],
        ["sockets", "", "listen *:80 - shop.service shop"],
    ];
    let text = "# configuration file /n:\nhttp { server { location / { proxy_pass http://web:80; } } }";
    let hosts = [host("web", 1, &member), host("lb", 2, &[["nginx", "/opt/nginx -c /n", text]])];
    let proposal = found(&hosts, &given("shop", &[]));
    assert_eq!(
        told(&proposal, "balancers.front.command"),
        (Basis::Observed, r#"["/opt/nginx", "-c", "/n"]"#)
    );
}
