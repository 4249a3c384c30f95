//! Alfresco's profile where it reads settings and leans on small programs of its own: those are run here, as a member would.

use crate::{
    common::{cluster, observed, plan},
    products::{PRODUCTS, planned, sample},
};
use lockkeeper_core::{
    cluster::read_cluster,
    fault::FaultCode,
    plan::{Action, ActionKind, Glyphs, Phase, Plan, Step, action::Probe},
    profile::ProfileCatalog,
};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

/// Probes of a step that verifies something.
fn probes(step: &Step) -> &[Probe] {
    match &step.action {
        Action::Prove(prove) => &prove.probes,
        _ => &[],
    }
}

/// The program that says this when it refuses: each member has it, before anybody is out or later.
fn program(plan: &Plan, early: bool, says: &str) -> Vec<String> {
    program_in(plan.steps.iter().filter(|step| (step.phase == Phase::Before) == early), says)
}

fn program_in<'a>(steps: impl Iterator<Item = &'a Step>, says: &str) -> Vec<String> {
    let programs = steps.flat_map(probes).filter_map(|probe| match probe {
        Probe::Command { command, .. } => Some(command.argv.clone()),
        _ => None,
    });
    let found: Vec<Vec<String>> = programs.filter(|argv| argv[2].contains(says)).collect();
    assert_eq!(found.len(), 3, "every member asks for itself: {found:?}");
    found[0].clone()
}

/// What it says when it refuses, and nothing when it is content.
fn refusal(argv: &[String]) -> Option<String> {
    let ran = Command::new(&argv[0]).args(&argv[1..]).output().unwrap();
    (!ran.status.success()).then(|| String::from_utf8(ran.stderr).unwrap())
}

fn directory(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    if directory.exists() {
        fs::remove_dir_all(&directory).unwrap();
    }
    fs::create_dir_all(&directory).unwrap();
    directory
}

/// The old content is what the old installation has, not what somebody believes; and a new Solr that writes into the old indexes
/// would spoil the rollback.
#[test]
fn settings_of_both_installations_are_read_on_every_member() {
    let (plan, _) = planned(PRODUCTS[0]);
    let global = "tomcat/shared/classes/alfresco-global.properties";
    let (old, new) = (format!("/opt/alfresco/5.1.5/{global}"), format!("/opt/alfresco/5.2.7/{global}"));
    let core = |name: &str| format!("/opt/alfresco/5.2.7/solrhome/{name}/conf/solrcore.properties");
    let database = "jdbc:postgresql://10.77.0.20:5432/alfresco";
    for (file, key, value) in [
        (&old, "dir.root", "/srv/alfresco/5.1.5/alf_data"),
        (&new, "dir.root", "/srv/alfresco/5.2.7/alf_data"),
        (&new, "db.url", database),
        (&core("alfresco"), "data.dir.root", "/srv/alfresco/5.2.7/solr"),
        (&core("archive"), "data.dir.root", "/srv/alfresco/5.2.7/solr"),
    ] {
        let reads = |probe: &&Probe| match probe {
            Probe::Settings { file: read, values } => {
                read == file && values.get(key).is_some_and(|wanted| wanted == value)
            }
            _ => false,
        };
        let early = plan.steps.iter().filter(|step| step.phase == Phase::Before);
        assert_eq!(early.flat_map(probes).filter(reads).count(), 3, "{file}: {key}");
    }
}

/// Its first start would upgrade what serves, without a lockout and without a backup.
#[test]
fn a_new_release_is_never_tried_on_production() {
    let right = program(&planned(PRODUCTS[0]).0, true, "the try would work on");
    assert_eq!(refusal(&right), None);
    // Its database and its content, and what production has: one database, the old content, the new.
    for (own, theirs) in [(3, 5), (4, 6), (4, 7)] {
        let mut wrong = right.clone();
        wrong[own] = right[theirs].clone();
        let said = refusal(&wrong).expect("it is production's");
        assert!(said.contains(&right[theirs]), "{said}");
    }
    let text = sample("alfresco");
    let (others, own) = text.split_once("[parameters.blank]").unwrap();
    for key in ["settings", "database", "content"] {
        let line = own.lines().find(|line| line.starts_with(key)).unwrap();
        let text = format!("{others}[parameters.blank]{}", own.replacen(line, "", 1));
        let refused = read_cluster("cluster.toml", &text, &ProfileCatalog::built_in()).expect_err(key);
        assert!(refused.has(FaultCode::MissingParameter), "{refused}");
        assert!(refused.text().contains(&format!("blank.{key}")), "{refused}");
    }
}

#[test]
fn files_of_old_multi_tenancy_are_looked_for_before_anybody_is_out() {
    let mut look = program(&planned(PRODUCTS[0]).0, true, "back it up and delete it");
    let directory = directory("multi-tenancy");
    look[3] = directory.join("extension/mt").display().to_string();
    let said = refusal(&look).expect("extensions lie elsewhere");
    assert!(said.contains("extension is not there"), "{said}");
    fs::create_dir(directory.join("extension")).unwrap();
    assert_eq!(refusal(&look), None, "there never was any");
    look[3] = directory.display().to_string();
    assert_eq!(refusal(&look), None);
    for file in ["mt-context.xml", "mt-admin-context.xml", "mt-contentstore-context.xml"] {
        fs::write(directory.join(file), "").unwrap();
        let said = refusal(&look).expect(file);
        assert!(said.contains(file), "{said}");
        fs::remove_file(directory.join(file)).unwrap();
    }
}

/// The new release would start on a directory that nobody has filled.
#[test]
fn a_store_that_stays_and_has_a_new_place_is_refused_before_anybody_is_out() {
    let (_, from, to, schema) = PRODUCTS[0];
    let text = sample("alfresco");
    let copied = text.lines().find(|line| line.starts_with("content  = {")).unwrap();
    for (more, is_refused) in [("", false), (", new = \"/srv/new\"", true)] {
        let spec = cluster(&text.replace(copied, &format!("content = {{ store = \"/srv/store\"{more} }}")));
        let (plan, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
        assert_eq!(refusal(&program(&plan, true, "content.store")).is_some(), is_refused, "{more}");
    }
}

/// The copied content belongs to the application's user, which a file server may not allow to root.
#[test]
fn who_cannot_give_files_away_is_told_before_anybody_is_out() {
    let mut look = program(&planned(PRODUCTS[0]).0, true, "no_root_squash");
    let storage = directory("squashed");
    let content = storage.join("alf_data");
    fs::create_dir(&content).unwrap();
    look[3] = content.display().to_string();
    assert_eq!(refusal(&look), None);
    look[2].insert_str(0, "chown() { return 1; }\n");
    let said = refusal(&look).expect("its server refuses");
    assert!(said.contains(&look[3]), "{said}");
    assert_eq!(fs::read_dir(&storage).unwrap().count(), 1, "nothing is left beside it");
}

/// Then the first start upgrades nothing and says that all is well, and no member ever says what its start is verified
/// by.
#[test]
fn a_schema_that_nobody_may_update_is_noticed_before_anybody_is_out() {
    let mut look = program(&planned(PRODUCTS[0]).0, true, "db.schema.update=false");
    let file = directory("settings").join("alfresco-global.properties");
    look[3] = file.display().to_string();
    for (text, good) in [
        ("db.url=jdbc:x\n", true),
        ("#db.schema.update=false\n", true),
        ("db.schema.update=false\ndb.schema.update=true\n", true),
        ("db.schema.update.lockRetryCount=24\n", true),
        ("db.schema.update=false\n", false),
        (" db.schema.update : false\n", false),
        ("db.schema.update=true\ndb.schema.update FALSE\n", false),
    ] {
        fs::write(&file, text).unwrap();
        assert_eq!(refusal(&look).is_none(), good, "{text}");
    }
}

/// The commands of a stage that are run once for all members, with the check of each.
fn run_once(plan: &Plan, about: &str) -> Vec<(Vec<String>, Vec<String>)> {
    let runs = plan.steps.iter().filter(|step| step.about == about).filter_map(|step| match &step.action {
        Action::Run(run) => Some(run),
        _ => None,
    });
    let proof = |probe: &Probe| match probe {
        Probe::Command { command, .. } => command.argv.clone(),
        other => panic!("{other:?}"),
    };
    runs.map(|run| (run.command.argv.clone(), proof(&run.done[0]))).collect()
}

/// What lies where the copies go would stop them when everybody is out. The new Solr indexes whatever its installation is tried and
/// tested with; only what came in that time is set aside without a word.
#[test]
fn the_places_of_the_copies_are_empty_before_anybody_is_out() {
    let (plan, _) = planned(PRODUCTS[0]);
    let room = run_once(&plan, "the places of the copies are empty");
    let tried = run_once(&plan, "indexes and models of the try are set aside");
    let [content, copied] = room.as_slice() else { panic!("{room:?}") };
    let storage = directory("room");
    let (place, models) = (storage.join("solr"), storage.join("alfrescoModels"));
    let at = |(command, proof): &(Vec<String>, Vec<String>)| {
        let here = |argv: &[String]| [&argv[..4], &[place.display().to_string()]].concat();
        (here(command), here(proof))
    };
    let names = || {
        let entries = fs::read_dir(&storage).unwrap().map(|entry| entry.unwrap().file_name());
        let mut names: Vec<String> = entries.map(|name| name.into_string().unwrap()).collect();
        names.sort();
        names
    };
    let ((content, free), (copied, empty)) = (at(content), at(copied));
    assert_eq!((refusal(&free), refusal(&empty)), (None, None), "nothing is there");
    // Somebody's: an installer started the new release once.
    fs::create_dir(&place).unwrap();
    assert_eq!((refusal(&free), refusal(&empty)), (None, None), "an empty directory");
    fs::write(place.join("segments"), "").unwrap();
    for refused in [&free, &content, &copied] {
        assert!(refusal(refused).expect("it is somebody's").contains("solr is not empty"));
    }
    assert!(refusal(&empty).is_some());
    // An earlier rollout's: the content's copy sets it aside itself.
    fs::write(storage.join(".solr.lockkeeper-set"), "lk-main-1\n1 2\n").unwrap();
    assert_eq!(refusal(&free), None);
    assert_eq!((refusal(&copied), refusal(&empty)), (None, None));
    assert_eq!(names(), [".solr.lk-main-1.lockkeeper-set", "solr", "solr.lk-main-1"]);
    // The try's, with models elsewhere. Who still uses them goes first.
    fs::create_dir(&models).unwrap();
    for directory in [&place, &models] {
        fs::write(directory.join("tried"), "").unwrap();
    }
    let [(command, _)] = tried.as_slice() else { panic!("{tried:?}") };
    let mut aside = [&command[..4], &[place.display().to_string()]].concat();
    aside.push(models.display().to_string());
    let open = fs::File::open(place.join("tried")).unwrap();
    assert!(refusal(&aside).expect("it is open").contains("solr is in use"));
    drop(open);
    assert_eq!((refusal(&aside), refusal(&empty)), (None, None));
    let left = names();
    assert_eq!(left.len(), 6, "{left:?}");
    for (name, directory) in [("solr.tried-", &place), ("alfrescoModels.tried-", &models)] {
        assert!(left.iter().any(|left| left.starts_with(name)), "{left:?}");
        assert_eq!(fs::read_dir(directory).unwrap().count(), 0);
    }
}

/// Share, Solr and the transformation service are the site's to ask for, on every way by which users come.
#[test]
fn a_proof_of_the_sites_own_is_asked_before_users_come() {
    let (plan, _) = planned(PRODUCTS[0]);
    for way in [&plan.steps, &plan.undo, &plan.restore] {
        let asks = |probe: &&Probe| matches!(probe, Probe::Command { command, .. } if command.argv[0].ends_with("curl"));
        let asked: Vec<String> =
            way.iter().flat_map(probes).filter(asks).map(|probe| format!("{probe:?}")).collect();
        assert_eq!(asked.len(), 3, "{asked:?}");
        for (asked, host) in asked.iter().zip(["10.77.0.11", "10.77.0.12", "10.77.0.13"]) {
            assert!(asked.contains(&format!("http://{host}:8080/share/page")), "{asked}");
        }
    }
}

/// Cluster files that were written before there were these parameters, and those that use them.
#[test]
fn what_is_a_members_own_and_what_does_no_harm_is_the_cluster_files_to_say() {
    let staged = |plan: &Plan| {
        let own = plan.steps.iter().find_map(|step| match &step.action {
            Action::StageRelease(stage) => Some(stage.own.clone()),
            _ => None,
        });
        own.unwrap()
    };
    let (before, _) = planned(PRODUCTS[0]);
    let text = serde_json::to_string(&before).unwrap();
    assert!(staged(&before).is_empty() && !text.contains("\"own\"") && !text.contains("harmless"), "{text}");
    let (_, from, to, schema) = PRODUCTS[0];
    let more = "release  = { directory = \"/opt/alfresco\", own = [\"tomcat/conf/server.xml\"] }\n\
                log      = { harmless = [\"no mail server\"] }";
    let file = sample("alfresco").replace("release  = { directory = \"/opt/alfresco\" }", more);
    let spec = cluster(&file);
    let (after, report) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
    assert_eq!(staged(&after), ["tomcat/conf/server.xml"]);
    assert!(report.text(Glyphs::Ascii).contains("except"), "{}", report.text(Glyphs::Ascii));
    let harmless = serde_json::to_string(&after.steps).unwrap().matches("no mail server").count();
    assert_eq!(harmless, 8, "the try, the upgrade and two checks of every member");
}

/// Who reaches nobody starts a cluster of its own, and says in its log that a cluster is started.
#[test]
fn who_starts_must_see_every_member_that_is_up() {
    let mut look = program(&planned(PRODUCTS[0]).0, false, "in another cluster");
    // The third member is not up.
    look[2].insert_str(0, "curl() { case \"$*\" in *10.77.0.13:*) return 7 ;; esac; }\n");
    let log = directory("cluster").join("catalina.out");
    look[3] = log.display().to_string();
    let list = |members: &[&str]| {
        let members = members.iter().map(|at| format!("  10.77.0.{at}:5701 (hostname: n)\n"));
        format!("INFO Current cluster members:\n{}INFO started\n", members.collect::<String>())
    };
    let (both, alone) = (list(&["12", "11"]), list(&["12"]));
    for (text, apart) in [
        (both.clone(), false),
        (alone.clone(), true),
        // It was one of them in an earlier life; or found them later.
        (format!("{both}{alone}"), true),
        (format!("{alone}{both}"), false),
        (String::new(), true),
        // Log4j 2, as Alfresco configures it, removes line breaks.
        (both.replace("\n ", " "), false),
    ] {
        fs::write(&log, &text).unwrap();
        let said = refusal(&look);
        assert_eq!(said.is_some(), apart, "{text}: {said:?}");
        assert!(said.is_none_or(|said| said.starts_with("10.77.0.11 is up")), "{text}");
    }
}

#[test]
fn a_hotfix_is_recognised_by_the_three_parts_that_the_server_reports() {
    let check = program(&planned(PRODUCTS[0]).0, false, "expected version");
    for (version, reported, passes) in [
        ("7.4.1.3", "7.4.1 (r1-b1)", true),
        ("7.4.1", "7.4.1", true),
        ("23.2", "23.2.0 (r1-b1)", true),
        ("7.4.1", "7.4.10 (r1-b1)", false),
        ("7.4.1.3", "7.3.1 (r1-b1)", false),
    ] {
        let mut check = check.clone();
        check[2].insert_str(0, &format!("curl() {{ echo '\"version\": \"{reported}\",'; }}\n"));
        check[3] = version.to_owned();
        assert_eq!(refusal(&check).is_none(), passes, "{version}, {reported}");
    }
}

/// An abort or a restore lets members in as well.
#[test]
fn who_goes_back_must_see_every_member_that_is_up() {
    let (plan, _) = planned(PRODUCTS[0]);
    let forward = program(&plan, false, "in another cluster");
    for way in [&plan.undo, &plan.restore] {
        let back = program_in(way.iter(), "in another cluster");
        assert_eq!(back[2], forward[2]);
        assert_eq!(back[3], forward[3].replace("5.2.7", "5.1.5"), "the old installation's log");
        assert_eq!(back[4..], forward[4..]);
    }
}

/// Silence would mean that nobody looks. Where there is nothing to look at, the file says so.
#[test]
fn a_cluster_file_says_whether_there_are_a_cluster_and_indexes() {
    let text = sample("alfresco");
    let read = |text: &str| read_cluster("cluster.toml", text, &ProfileCatalog::built_in());
    for (begins, missing, none) in [
        ("cluster  = {", "cluster.members", "cluster = { members = [] }"),
        ("indexes  = {", "indexes.new", "indexes = { kind = \"none\" }"),
    ] {
        let line = text.lines().find(|line| line.starts_with(begins)).unwrap();
        let refused = read(&text.replacen(line, "", 1)).expect_err(missing);
        assert!(refused.has(FaultCode::MissingParameter) && refused.text().contains(missing), "{refused}");
        assert!(read(&text.replacen(line, none, 1)).is_ok());
    }
    let mut look = program(&planned(PRODUCTS[0]).0, false, "in another cluster");
    look.truncate(6);
    // Not even curl is needed.
    look[2].insert_str(0, "curl() { return 127; }\n");
    assert_eq!(refusal(&look), None, "there are no members to see");
}

/// The try, the upgrade and every member: a start that logs an error has failed, and only the upgrade may change the schema.
#[test]
fn every_start_is_held_to_its_log() {
    let (plan, _) = planned(PRODUCTS[0]);
    let errors = [" (ERROR|FATAL) ", "Not all patches could be applied", "CONTENT INTEGRITY ERROR"];
    let mut held: Vec<(ActionKind, &[String])> = Vec::new();
    for step in &plan.steps {
        let probes = match &step.action {
            Action::Run(run) => run.until.as_ref().map(|until| &until.probes),
            Action::UpgradeDatabase(upgrade) => upgrade.until.as_ref().map(|until| &until.probes),
            Action::Prove(prove) => Some(&prove.probes),
            _ => None,
        };
        for probe in probes.into_iter().flatten() {
            if let Probe::Log { must, must_not, .. } = probe
                && *must_not == errors
            {
                held.push((step.action.kind(), must.as_slice()));
            }
        }
    }
    let unchanged = ["No changes were made to the schema", "No patches were required"].map(str::to_owned);
    let (member, nothing): (_, &[String]) = ((ActionKind::Prove, unchanged.as_slice()), &[]);
    let upgrade = (ActionKind::UpgradeDatabase, nothing);
    assert_eq!(held, [(ActionKind::Run, nothing), upgrade, member, member, member]);
}

/// The shipped program, but for the change of user and the directory that only root can write to.
#[test]
fn settings_of_a_first_start_come_before_those_of_the_installation() {
    let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/sample/alfresco-run");
    let text = fs::read_to_string(shipped).unwrap();
    let user = "setpriv --reuid=alfresco --regid=alfresco --init-groups";
    assert!(text.contains(user) && text.contains("chown alfresco"));
    let tomcat = directory("tomcat");
    let kept = tomcat.join("kept");
    assert!(text.contains("kept=/run/alfresco-run\n"));
    let text = text
        .replace(user, "sh")
        .replace("chown alfresco", "test -O")
        .replace("/run/alfresco-run", &kept.display().to_string());
    for folder in ["bin", "conf", "logs"] {
        fs::create_dir(tomcat.join(folder)).unwrap();
    }
    // Its last line has no end.
    fs::write(tomcat.join("conf/catalina.properties"), "common.loader=lib\ndb.username=old").unwrap();
    fs::write(tomcat.join("login"), "db.username=lk_1\n").unwrap();
    fs::write(
        tomcat.join("bin/catalina.sh"),
        "touch alfresco.log\necho \"$@\"\ncat \"${CATALINA_OPTS##*-Dcatalina.config=file:}\"\n",
    )
    .unwrap();
    for _ in ["the first start", "another"] {
        let ran = Command::new("sh")
            .args(["-c", &text, "alfresco-run"])
            .arg(&tomcat)
            .arg("conf/server.xml")
            .arg(tomcat.join("login"))
            .output()
            .unwrap();
        let said = String::from_utf8(ran.stdout).unwrap();
        let wanted = "run -config conf/server.xml\ncommon.loader=lib\ndb.username=old\ndb.username=lk_1\n";
        assert_eq!(said, wanted, "{}", String::from_utf8_lossy(&ran.stderr));
    }
    assert!(tomcat.join("logs/alfresco.log").exists(), "its user cannot write to the agent's directory");
    // Logins pile up nowhere, and nobody else reads the last one.
    let left: Vec<_> = fs::read_dir(&kept).unwrap().map(|file| file.unwrap().metadata().unwrap()).collect();
    assert_eq!(left.iter().map(|file| file.permissions().mode() & 0o777).collect::<Vec<_>>(), [0o600]);
}
