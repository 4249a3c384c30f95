//! `[accounts]`, and what plans say of a command's account.

use crate::{
    common::{SAMPLE, cluster, drive::BEFORE, member, observed, plan},
    linux,
    products::shipped,
};
use lockkeeper_core::{
    cluster::read_cluster,
    command_line::{Host, Named, Usage},
    fault::FaultCode,
    plan::{Plan, commands},
    preflight::Needs,
    rollout::Command,
    stored::fields_feature,
};
use std::collections::BTreeSet;

fn planned(file: &str, accounts: &str, [from, to]: [&str; 2]) -> Plan {
    let spec = cluster(&format!("{file}\n[accounts]\n{accounts}"));
    plan(&spec, &observed(&spec, from, BEFORE), to).unwrap().0
}

fn users(plan: &Plan, purpose: &str) -> Vec<String> {
    let all = commands(plan).into_iter().filter(|command| command.purpose == purpose);
    BTreeSet::from_iter(all.map(|command| command.user)).into_iter().collect()
}

const VERSIONS: [&str; 2] = ["20.6.1", "26.5.0"];

#[test]
fn the_services_account_is_the_default_of_the_applications_commands_only() {
    let (service, deb) = ("service = 'shop'", linux::site(linux::DEB));
    for file in [SAMPLE, &deb] {
        assert_eq!(users(&planned(file, service, VERSIONS), "migrate"), ["shop"]);
        assert_eq!(
            users(&planned(file, "service = 'shop'\nmigration = 'root'", VERSIONS), "migrate"),
            ["root"]
        );
    }
    let alfresco =
        planned(&shipped("alfresco-playbook"), "service = 'shop'\nsteps = 'root'", ["23.4.0", "23.4.1"]);
    assert_eq!(users(&alfresco, "check"), ["root", "shop"]);
    let keycloak = planned(&shipped("keycloak"), service, ["26.5.0", "26.5.1"]);
    assert_eq!(users(&keycloak, "migrate"), ["undeclared"], "setpriv needs root");
    assert!(!users(&keycloak, "start").contains(&"shop".to_owned()));

    let trial = "[trial]\nstart = ['/s']\nsmoke = ['runuser', 'x']\nservices = [{ command = ['a'], port = 1 }, { command = ['b'], port = 2, user = 'redis' }]";
    let trial = cluster(&format!("{SAMPLE}\n[accounts]\n{service}\n{trial}")).trial;
    assert_eq!(
        [&trial.start_user, &trial.smoke_user, &trial.services[0].user, &trial.services[1].user],
        ["shop", "", "shop", "redis"]
    );
}

#[test]
fn a_plan_shows_what_hosts_said_of_undeclared_commands() {
    let mut plan = planned(SAMPLE, "", VERSIONS);
    let feature = |plan: &Plan| fields_feature(&Command::Submit { plan: Box::new(plan.clone()) });
    assert!(feature(&plan) < 10);
    assert_eq!(feature(&planned(SAMPLE, "service = 'shop'", VERSIONS)), 10, "an older agent would use root");
    let asked = Needs::of(&plan, &cluster(SAMPLE)).accounts(&member("n1"));
    let migration = asked.into_iter().find(|query| query.purpose == "migrate").unwrap();
    plan.bound.accounts.insert(migration.id, ["root".into(), "shop".into()].into());
    assert_eq!(users(&plan, "migrate"), ["root|shop"]);
}

#[test]
fn a_wrong_account_is_refused() {
    for (line, code) in [
        ("service = 'a:b'", FaultCode::BadText),
        ("health = 0", FaultCode::WrongType),
        ("helth = 'a'", FaultCode::UnknownKey),
    ] {
        let read = read_cluster(
            "cluster.toml",
            &format!("{SAMPLE}\n[accounts]\n{line}"),
            &lockkeeper_core::profile::ProfileCatalog::built_in(),
        );
        assert!(read.unwrap_err().has(code), "{line}");
    }
}

/// A host without accounts and scripts.
struct Bare;

impl Host for Bare {
    fn is_account(&self, _: &str) -> bool {
        false
    }
    fn script(&self, _: &str) -> Option<String> {
        None
    }
}

/// They move and give away the application's directories.
#[test]
fn alfrescos_own_scripts_run_none_of_their_parameters() {
    let profiles =
        [include_str!("../../profiles/alfresco.toml"), include_str!("../../profiles/alfresco-v2.toml")]
            .concat();
    let scripts = profiles.split("\"-c\", '").skip(1).filter_map(|rest| rest.split('\'').next());
    let scripts: Vec<&str> =
        scripts.filter(|script| script.contains("chown") || script.contains("note=")).collect();
    assert!(scripts.len() > 4);
    for script in scripts {
        let named = Named::by(&["/bin/sh", "-c", script, "/srv/content"].map(str::to_owned), &Bare);
        assert_eq!(named.paths.last().unwrap().1, Usage::Parameter, "{script}");
    }
}

#[test]
fn the_text_before_a_substitution_is_no_program() {
    let run = |script: &str| {
        let named = Named::by(&["/bin/sh", "-c", script].map(str::to_owned), &Bare);
        let programs = named.paths.into_iter().filter(|(_, usage)| *usage == Usage::Program);
        Vec::from_iter(programs.map(|(path, _)| path).skip_while(|path| path != "rm"))
    };
    assert_eq!(run(r#"rm -rf "webapps/$(basename "$war" .war)""#), ["rm", "basename"]);
    assert_eq!(run("rm \"webapps/`bin/name`\""), ["rm", "bin/name"]);
}
