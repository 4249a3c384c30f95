//! A Compose project on one host, and on two.

use super::{cluster, confirmed, host, value};
use lockkeeper_core::{
    compose::{Container, GUARD_UNIT, Project},
    fault::FaultCode,
    profile::ProfileCatalog,
};
use lockkeeper_discover::{DiscoveredSite, Given, Proposal, Survey, application_unit};
use lockkeeper_setup::{THIS_HOST, read_hosts};

const LOGIN: &str = "postgres://shop:hunter2@db/shop";

fn container(project: &str, service: &str, image: &str, login: &str) -> Container {
    Container {
        project: Project {
            name: project.into(),
            directory: format!("/opt/{project}"),
            files: vec![format!("/opt/{project}/compose.yaml")],
            services: vec![service.into()],
            ..Project::default()
        },
        image: image.into(),
        state: "running".into(),
        environment: [("URL".to_owned(), login.to_owned())].into(),
        aliases: vec![service.into()],
        programs: vec![image.split(':').next().unwrap().into()],
        ..Container::default()
    }
}

fn project(name: &str) -> Vec<Container> {
    vec![
        container(name, "jobs", "shop:1.0", LOGIN),
        Container {
            published: vec![("0.0.0.0".into(), 5000, 80)],
            listens: vec![80],
            ..container(name, "web", "shop:1.0", LOGIN)
        },
        Container { listens: vec![5432], ..container(name, "db", "postgres:17", "") },
        container(name, "cache", "redis:7", ""),
    ]
}

fn with(name: &str, number: u8, containers: Vec<Container>) -> Survey {
    let health = format!("http://10.0.0.{number}:5000/health");
    let answers = "server PostgreSQL\nsuperuser shop\nowner shop\ncolumn django_migrations.id";
    let mut host = host(
        name,
        number,
        &[
            ["database", "server", answers],
            ["http", &health, "ok\n200"],
            ["http", &health.replace("health", "no-such-page"), "\n404"],
        ],
    );
    host.hostname = format!("app{number}");
    host.add_containers(containers);
    host
}

fn proposal(hosts: &[Survey]) -> Proposal {
    let given = Given { unit: application_unit(hosts, "").unwrap(), ..Given::default() };
    let mut proposal = DiscoveredSite::new(hosts, &given).unwrap().proposal();
    proposal.answer("parameters.upgrade.command", "migrate").unwrap();
    confirmed(proposal)
}

fn units(proposal: &Proposal) -> Vec<Vec<String>> {
    let spec = cluster(&proposal.cluster_file());
    let (mut hosts, _) = read_hosts("", &proposal.hosts_file(), Some(&spec)).unwrap();
    hosts.complete(&spec, ProfileCatalog::built_in().get(&spec.profile).unwrap());
    hosts.hosts.into_iter().map(|host| host.units).collect()
}

#[test]
fn one_host_with_its_database_as_a_service_can_be_upgraded() {
    let proposal = proposal(&[with(THIS_HOST, 1, project("shop"))]);
    for (key, expected) in [
        ("members.app1.address", r#""127.0.0.1:7440""#),
        ("parameters.release.services", r#"["web", "jobs"]"#),
        ("databases.main.instances", r#"["db.shop.compose:5432"]"#),
        ("databases.main.client_image", r#""postgres:17""#),
        ("databases.main.application", r#""shop""#),
    ] {
        assert_eq!(value(&proposal, key), expected, "{key}");
    }
    assert!(!format!("{proposal:?}").contains("hunter2"));
    assert_eq!(proposal.obstacles(), []);
    assert_eq!(units(&proposal), [[""; 0]]);
}

#[test]
fn members_that_can_miss_an_upgrade_get_the_guard() {
    let web = || vec![container("shop", "web", "shop:1.0", "postgres://shop:pw@10.0.0.9/shop")];
    let mut proposal = proposal(&[with("a", 1, web()), with("b", 2, web())]);
    proposal.answer("parameters.ready.http", "http://{member.host}/").unwrap();
    assert_eq!(units(&proposal), [[GUARD_UNIT], [GUARD_UNIT]]);
}

#[test]
fn what_the_planner_refuses_is_an_obstacle() {
    let mut proposal = proposal(&[with(THIS_HOST, 1, project("shop"))]);
    proposal.answer("parameters.upgrade.command", r#"["{no.such}"]"#).unwrap();
    let codes = Vec::from_iter(proposal.obstacles().into_iter().map(|fault| fault.code));
    assert_eq!(codes, [FaultCode::BadPlaceholder]);
}

#[test]
fn of_several_projects_one_must_be_named() {
    let hosts = [with(THIS_HOST, 1, [project("shop"), project("wiki")].concat())];
    assert!(application_unit(&hosts, "").is_err());
    assert_eq!(application_unit(&hosts, "wiki.service").unwrap(), "web.wiki.compose");
    assert!(application_unit(&[with(THIS_HOST, 1, Vec::new())], "").is_err());
}

#[test]
fn a_first_start_waits_for_the_health_page_that_was_answered() {
    let hosts = [with(THIS_HOST, 1, project("shop"))];
    let given = Given { unit: application_unit(&hosts, "").unwrap(), ..Given::default() };
    let mut proposal = DiscoveredSite::new(&hosts, &given).unwrap().proposal();
    proposal.answer("parameters.ready.http", "http://{member.host}:5000/deep/check").unwrap();
    assert_eq!(value(&proposal, "parameters.upgrade.until"), r#""http://web.shop.compose:80/deep/check""#);
}

#[test]
fn a_tag_that_names_no_version_is_noted() {
    let notes = |tag: &str| {
        let web = container("shop", "web", &format!("shop:{tag}"), LOGIN);
        proposal(&[with(THIS_HOST, 1, vec![web])]).notes().len()
    };
    assert_eq!(notes("latest"), notes("1.0") + 1);
}

#[test]
fn a_later_override_file_counts_only_for_containers_of_the_application() {
    let listed = Project { services: vec!["web".into()], ..container("shop", "web", "shop:1.0", "").project };
    let mut all = project("shop");
    let concerned = |all: &[Container]| {
        let unlisted = all.iter().filter(|one| one.unlisted_files(&listed, "shop").next().is_some());
        Vec::from_iter(unlisted.map(|one| one.service().to_owned()))
    };
    assert_eq!(concerned(&all), [""; 0]);
    all.iter_mut().for_each(|one| one.project.files.push("/opt/shop/compose.override.yaml".into()));
    assert_eq!(concerned(&all), ["jobs", "web"]);
}
