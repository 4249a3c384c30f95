//! What the built-in profiles know of products that live on Windows: installers, people, the order of databases; and of every
//! product's automatic starts.

use crate::{
    common::{
        SAMPLE, cluster,
        drive::{Group, done, person},
        observed, plan,
    },
    products::{PRODUCTS, planned, sample, waits},
};
use lockkeeper_core::{
    cluster::{ClusterSpec, read_cluster},
    fault::{FaultCode, Report},
    identity::Role,
    lint::lint,
    plan::{
        Action, ActionKind, Phase, Step,
        action::{Probe, ServiceSpec},
    },
    profile::ProfileCatalog,
    rollout::{Assignment, Command, Word, command::BlockedReport, next, note_assigned},
};
use std::collections::BTreeMap;

/// Such an installer has done its work, and one that was busy has done nothing: past the point of no return neither may halt.
#[test]
fn an_installer_may_want_a_restart_or_find_another_at_work() {
    for (product, count) in [(PRODUCTS[1], 5), (PRODUCTS[2], 8), (PRODUCTS[3], 9)] {
        let (plan, _) = planned(product);
        let installers = plan.steps.iter().chain(&plan.restore).filter_map(|step| match &step.action {
            Action::UpgradeDatabase(upgrade) => Some(&upgrade.command),
            Action::Run(run) if run.command.argv.ends_with(&["remove".to_owned()]) => Some(&run.command),
            Action::ChangeSetting(setting) | Action::RestoreSetting(setting)
                if setting.name.as_str() == "installation" =>
            {
                Some(&setting.write)
            }
            _ => None,
        });
        let codes: Vec<_> = installers.map(|run| [&run.restart[..], &run.busy[..]]).collect();
        assert_eq!(codes, vec![[&[3010, 1641][..], &[1618][..]]; count], "{}", product.0);
    }
}

/// By their names the people would come first.
#[test]
fn management_is_upgraded_before_personalization_whatever_they_are_called() {
    let (_, from, to, schema) = PRODUCTS[3];
    let text = sample("uwm")
        .replace("[databases.management]", "[databases.servers]")
        .replace("[databases.personalization]", "[databases.people]");
    let refused = read_cluster("cluster.toml", &text, &ProfileCatalog::built_in()).expect_err("other names");
    assert!(refused.has(FaultCode::UnknownReference) && refused.text().contains("management"), "{refused}");

    let said = "\n[parameters]\ndatabases = [\"servers\", \"people\"]\n";
    let spec = cluster(&text.replace("\n[parameters]\n", said));
    let (plan, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let upgraded = plan.steps.iter().filter_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) => Some(upgrade.database.as_str()),
        _ => None,
    });
    assert_eq!(upgraded.collect::<Vec<_>>(), ["servers", "people", "site-b"]);
}

#[test]
fn the_tools_of_windows_may_work_a_service() {
    let service = SAMPLE.lines().find(|line| line.starts_with("service = ")).unwrap();
    let with = |parts: &str| {
        SAMPLE.replace(service, "") + &format!("\n[parameters.service]\nkind = \"windows\"\n{parts}\n")
    };
    let spec = cluster(&with("sites = [\"Management\", \"Personalization\"]"));
    let (plan, _) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap_or_else(|r| panic!("{r}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let services = plan.steps.iter().filter_map(|step| match &step.action {
        Action::StopService(service) | Action::StartService(service) => Some(&service.service),
        _ => None,
    });
    let kept =
        |service: &&ServiceSpec| matches!(service, ServiceSpec::Windows(kept) if kept.sites.len() == 2);
    assert_eq!(services.filter(kept).count(), 6);

    let refused = read(&with("")).expect_err("no names");
    assert!(refused.text().contains("names no site, no pool and no service"), "{refused}");

    let told = |parts: &str| read(&with(parts)).map(|(_, report)| report).unwrap();
    assert!(told("sites = [\"Management\"]").has(FaultCode::SitesWithoutPools));
    let codes = |parts: &str| Vec::from_iter(told(parts).faults.iter().map(|fault| fault.code));
    assert_eq!(codes("sites = [\"Management\"]\npools = [\"Management\"]"), []);
    assert_eq!(codes("services = [\"W3SVC\"]"), [], "all sites at once");
    let both = read(&with("sites = [\"Management\"]\npools = [\"Management\"]\nservices = [\"w3svc\"]"));
    assert!(both.unwrap_err().text().contains("cannot be stopped together with its own sites"));
}

/// Else the outage would begin, and the old site could not get out of the way.
#[test]
fn the_port_that_a_site_moves_to_is_free_before_anybody_is_out() {
    let (plan, _) = planned(PRODUCTS[2]);
    let before = plan.steps.iter().take_while(|step| step.action.kind() != ActionKind::Drain);
    let looks = before.filter(|step| match &step.action {
        Action::Prove(prove) => prove.probes.iter().any(|probe| match probe {
            Probe::Command { command, .. } => command.argv == ["/opt/prysm/site", "unclaimed", "4435"],
            _ => false,
        }),
        _ => false,
    });
    assert_eq!(looks.count(), 3, "on every server");
}

/// Support may take weeks. What was verified before its word could be wrong by the time when users are put
/// out.
#[test]
fn support_authorises_first_and_the_installer_comes_last() {
    let (plan, _) = planned(PRODUCTS[2]);
    let first = |fact: &str| plan.steps.iter().find(|step| step.facts.iter().any(|f| f == fact)).unwrap().id;
    // Support, credentials, maintenance, the old site's port, stop, start type, backup, installer.
    let order = ["P-03", "P-08", "P-16", "P-27", "P-35", "P-36", "P-18", "P-38"];
    for pair in order.map(first).windows(2) {
        assert!(waits(&plan, pair[1], pair[0]), "step {} does not wait for {}", pair[1], pair[0]);
    }
}

/// A password, an account, a maintenance: a person may have to see to it, so nobody is out yet. And nobody gets around it by a
/// cluster file that does not speak of it.
#[test]
fn what_a_server_lacks_is_waited_for_before_anybody_is_out() {
    let (plan, _) = planned(PRODUCTS[2]);
    for fact in ["P-08", "P-09", "P-10", "P-11", "P-12", "P-13", "P-14", "P-15", "P-16"] {
        let looks = plan.steps.iter().filter(|step| {
            let by_hand = matches!(&step.action, Action::Prove(prove) if !prove.by_hand.is_empty());
            by_hand && step.phase == Phase::Before && step.facts.iter().any(|f| f == fact)
        });
        assert_eq!(looks.count(), 3, "{fact}, on every server");
    }
    let text = sample("prysm-chc");
    let without =
        |word: &str| text.lines().filter(|line| !line.contains(word)).collect::<Vec<_>>().join("\n");
    // Where no command is named, a person is asked on every server.
    for word in ["credentials", "account", "maintenance"] {
        let (spec, (_, from, to, schema)) = (cluster(&without(word)), PRODUCTS[2]);
        let (plan, _) = crate::common::plan(&spec, &observed(&spec, from, schema), to).unwrap();
        let asks = |step: &&Step| format!("{step:?}").contains(&format!("\"confirmed\", \"{word}\""));
        assert_eq!(plan.steps.iter().filter(asks).count(), 3, "{word}");
    }
    for (word, missing) in [("autostart", "autostart.read"), ("shown", "shown.services")] {
        let read = read_cluster("cluster.toml", &without(word), &ProfileCatalog::built_in());
        let refused = read.expect_err(missing);
        assert!(refused.has(FaultCode::MissingParameter) && refused.text().contains(missing), "{refused}");
    }
}

/// Both pages answer 200 whoever has the port and whatever is stopped.
#[test]
fn a_page_proves_nothing_without_its_words() {
    let (plan, _) = planned(PRODUCTS[2]);
    for (way, pages) in [(&plan.steps, 6), (&plan.undo, 3), (&plan.restore, 3)] {
        let proofs = way.iter().filter_map(|step| match &step.action {
            Action::Prove(prove) => Some(&prove.probes),
            _ => None,
        });
        let words = proofs.flatten().filter_map(|probe| match probe {
            Probe::Http { contains, .. } => Some(contains.as_str()),
            _ => None,
        });
        let words: Vec<&str> = words.collect();
        assert!(words.len() == pages && !words.contains(&""), "{words:?}");
    }
}

/// Whoever configures Profisee's primary once more makes members stale that were checked before.
#[test]
fn all_members_are_proven_once_more_when_the_last_one_is_configured() {
    let (plan, _) = planned(PRODUCTS[1]);
    let of = |kind: ActionKind| plan.steps.iter().filter(move |step| step.action.kind() == kind);
    let started = of(ActionKind::StartService).map(|step| step.id).max().unwrap();
    let admitted = of(ActionKind::Admit).map(|step| step.id).min().unwrap();
    let again = plan.steps.iter().filter(|step| {
        let waits_for_all = step.after_all.or(step.after.first().copied()) > Some(started);
        step.action.kind() == ActionKind::Prove && waits_for_all && step.id < admitted
    });
    assert_eq!(again.count(), 3, "{:?}", plan.steps);
}

/// Support's word is waited for as long as it takes. What comes after it has a limit.
#[test]
fn nobody_is_late_who_waits_for_a_person() {
    let mut group = Group::new(&sample("prysm-chc"));
    let plan = group.bound_here(planned(PRODUCTS[2]).0);
    group.approve_and_start(&plan);
    let people = loop {
        group.lead();
        let by_hand = |a: &Assignment| matches!(&a.step.action, Action::Prove(p) if !p.by_hand.is_empty());
        let (people, others): (Vec<_>, Vec<_>) = group.assignments().into_iter().partition(by_hand);
        for assignment in &others {
            group.finish(assignment);
        }
        if !people.is_empty() {
            break people;
        }
    };
    let report = |group: &mut Group, blocked: Option<BlockedReport>| {
        for assignment in &people {
            let attempt = assignment.attempt.clone();
            group.must(None, Command::ReportBlocked { attempt, blocked: blocked.clone() });
        }
    };
    let mut assigned = BTreeMap::new();
    let mut halts_after = |group: &mut Group, hours: u64| {
        group.clock += hours * 3_600_000;
        let mut facts = group.facts();
        note_assigned(&mut assigned, &group.state, facts.now);
        facts.assigned.clone_from(&assigned);
        next(&group.state, &facts).iter().any(|command| matches!(command, Command::Halt { .. }))
    };
    let text = || "not yet".to_owned();
    report(&mut group, Some(BlockedReport { code: Word::ByHand.into(), text: text(), remedy: text() }));
    for day in 0..30 {
        assert!(!halts_after(&mut group, 24), "day {day}");
    }
    report(&mut group, None);
    assert!(!halts_after(&mut group, 1));
    assert!(halts_after(&mut group, 24), "the control");
}

/// A server that is restarted in mid-upgrade would bring the old release back, so a cluster file has to say how automatic
/// starts are taken away.
#[test]
fn nothing_starts_by_itself_before_its_server_is_upgraded() {
    let takes =
        |step: &&Step| matches!(&step.action, Action::ChangeSetting(s) if s.name.as_str() == "auto-start");
    for (name, from, to, schema) in PRODUCTS {
        let text = sample(name);
        let (head, rest) = text.split_once("[parameters.autostart]").unwrap();
        let (_, rest) = rest.split_once("\n\n").unwrap_or_default();
        let refused = read_cluster("cluster.toml", &format!("{head}{rest}"), &ProfileCatalog::built_in())
            .expect_err("its servers may start by themselves");
        assert!(refused.has(FaultCode::MissingParameter), "{refused}");
        assert!(refused.text().contains("autostart.read"), "{refused}");
        let spec = cluster(&text);
        let (made, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
        assert_eq!(lint(&made).errors(), 0, "{}", lint(&made));
        let stops = |taken: &Step| {
            let own = made.steps.iter().filter(|step| step.target == taken.target);
            own.skip_while(|step| step.id <= taken.id).any(|s| s.action.kind() == ActionKind::StopService)
        };
        assert_eq!(made.steps.iter().filter(takes).filter(|step| stops(step)).count(), 3, "{name}");
        for aborts in [false, true] {
            let mut group = Group::new(&text);
            let plan = group.bound_here(made.clone());
            group.approve_and_start(&plan);
            if aborts {
                group.work(|group| done(group, &plan, 0).contains(&ActionKind::Backup));
                group.must(Some(&person("ola", Role::Operator)), Command::Abort { reason: "no".into() });
            }
            group.work(|_| false);
            let rollout = group.state.history.back().unwrap_or_else(|| panic!("{name} does not end"));
            let changes =
                rollout.temporary_changes.iter().filter(|(key, _)| key.0.ends_with("/auto-start")).count();
            assert_eq!((changes, rollout.changes_to_revert().count()), (3, 0), "{name}, aborted: {aborts}");
        }
    }
}

/// The vendor would upgrade the Management Server alone then. A person decides what becomes of the other application, and no cluster
/// file gets around that.
#[test]
fn the_websites_root_is_free_before_anybody_is_out() {
    let (plan, _) = planned(PRODUCTS[3]);
    let before = plan.steps.iter().take_while(|step| step.action.kind() != ActionKind::Drain);
    let looks = |probe: &Probe| match probe {
        Probe::Command { command, .. } => command.argv == ["/opt/uwm/site", "root"],
        _ => false,
    };
    let waits = before.filter(|step| match &step.action {
        Action::Prove(prove) => {
            let told = prove.by_hand.join("; ");
            let ways = ["give the other application a website", "first move Personalization Server"];
            prove.probes.iter().any(looks) && ways.iter().all(|way| told.contains(way))
        }
        _ => false,
    });
    assert_eq!(waits.count(), 3, "on every server");
    let text = sample("uwm");
    let silent: Vec<&str> = text.lines().filter(|line| !line.starts_with("website ")).collect();
    let read = read_cluster("cluster.toml", &silent.join("\n"), &ProfileCatalog::built_in());
    let refused = read.expect_err("nobody looks at the root");
    assert!(refused.has(FaultCode::MissingParameter) && refused.text().contains("website.own"), "{refused}");
}

/// They are added by a person, who is waited for while users are served.
#[test]
fn names_of_a_staged_upgrade_are_known_before_anybody_is_out() {
    let (profile, from, to, schema) = PRODUCTS[3];
    let asks = |text: &str| {
        let spec = cluster(text);
        let (plan, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
        let before = plan.steps.iter().take_while(|step| step.action.kind() != ActionKind::Drain);
        let looks = |probe: &Probe| match probe {
            Probe::Command { command, .. } => command.argv == ["/opt/uwm/site", "names"],
            _ => false,
        };
        let waits = |step: &&Step| match &step.action {
            Action::Prove(prove) => !prove.by_hand.is_empty() && prove.probes.iter().any(looks),
            _ => false,
        };
        before.filter(waits).count()
    };
    let said = "\n[parameters]\nnames = { known = [\"/opt/uwm/site\", \"names\"] }\n";
    let silent = sample(profile);
    assert_eq!((asks(&silent), asks(&silent.replace("\n[parameters]\n", said))), (0, 3));
}

fn read(text: &str) -> Result<(ClusterSpec, Report), Report> {
    read_cluster("cluster.toml", text, &ProfileCatalog::built_in())
}

/// A sample as a site on Windows writes it.
fn with_drives(profile: &str) -> String {
    let mut text = sample(profile)
        .replace("\"file:/etc/lockkeeper/secrets/db\"", r"'file:C:\ProgramData\Lockkeeper\db.txt'")
        .replace("\"/var/lib/lockkeeper/backups\"", r"'E:\Backups'")
        .replace("\"/srv/profisee/{from}/Attachments\"", r"'\\files\Profisee\{from}\Attachments'")
        .replace("\"/srv/profisee/{to}/Attachments\"", r"'\\files\Profisee\{to}\Attachments'");
    for name in ["profisee", "prysm", "uwm"] {
        text = text
            .replace(&format!("\"/opt/{name}/site\""), r"'C:\Program Files\Site\site.cmd'")
            .replace(&format!("\"/opt/{name}\""), r"'D:\Media'")
            .replace(&format!("\"/etc/{name}/answers.template\""), r"'D:\Media\answers.txt'");
    }
    text
}

#[test]
fn a_site_names_its_places_by_drives_and_shares() {
    for (profile, from, to, schema) in &PRODUCTS[1..] {
        let (spec, warnings) = read(&with_drives(profile)).unwrap_or_else(|r| panic!("{r}"));
        assert!(!warnings.has(FaultCode::ProgramWithBlanks), "{warnings}");
        let (plan, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
        let staged = plan.steps.iter().find_map(|step| match &step.action {
            Action::StageRelease(stage) => Some(stage.directory.clone()),
            _ => None,
        });
        assert_eq!(staged, Some(format!(r"D:\Media\{to}")));
    }
}

#[test]
fn slips_in_paths_of_windows_are_found() {
    for (right, wrong, words) in [
        (r"E:\Backups", "E:Backups", r"with a drive (D:\)"),
        (r"'D:\Media'", r"'Media\Profisee'", r"with a drive (D:\)"),
        (r"Lockkeeper\db.txt", r"Lockkeeper\", "names no file"),
        (r"Profisee\{to}\Attachments", r"PROFISEE\{from}\attachments\new", "their own directory"),
        (r"Site\site.cmd'", r"Site\run.exe /c site.cmd'", "blanks"),
    ] {
        let (Ok((_, report)) | Err(report)) = read(&with_drives("profisee").replace(right, wrong));
        let told = report.text();
        assert!(told.contains(words), "{wrong}: {told}");
    }
}
