//! Plans whose members build the new release from an archive.

use crate::{
    common::{catalog, cluster, member, observed, plan, version},
    products::shipped,
};
use lockkeeper_core::{
    cluster::read_cluster,
    lint::lint,
    plan::{ActionKind, Plan},
    preflight::{Needs, questions},
    step::HostCondition,
};

const OLD_ZIP: &str = "/srv/media/alfresco-content-services-distribution-23.3.0.zip";

fn planned(text: &str) -> Plan {
    let spec = cluster(text);
    plan(&spec, &observed(&spec, "23.3.0", "19200"), "23.4.0").unwrap().0
}

#[test]
fn the_first_member_builds_it_before_the_others() {
    let plan = planned(&shipped("alfresco"));
    assert_eq!(lint(&plan).errors(), 0);
    let stage = plan.stage_of(&member("n2")).unwrap();
    let assembly = stage.assembly.as_ref().unwrap();
    assert_eq!(
        (stage.source.replace("23.4.0", "23.3.0"), &assembly.previous),
        (OLD_ZIP.to_owned(), &OLD_ZIP.to_owned())
    );
    assert_eq!(assembly.values["dir.root"], "/srv/alfresco/23.4.0/alf_data");
    let steps =
        Vec::from_iter(plan.steps.iter().filter(|step| step.action.kind() == ActionKind::StageRelease));
    assert_eq!(steps.len(), 3);
    for later in &steps[1..] {
        assert!(later.after.contains(&steps[0].id) || later.after_all >= Some(steps[0].id), "{later:?}");
    }
}

#[test]
fn the_checks_ask_for_both_archives_and_for_no_file_that_is_yet_to_be_built() {
    let (text, n1) = (shipped("alfresco"), member("n1"));
    let (spec, plan) = (cluster(&text), planned(&text));
    let needs = Needs::of(&plan, &spec);
    let mut conditions = Vec::from_iter(needs.on_host(&n1).into_iter().map(|need| need.condition));
    assert!(conditions.contains(&HostCondition::File(OLD_ZIP.to_owned())), "{conditions:?}");
    assert!(
        !conditions
            .iter_mut()
            .filter_map(HostCondition::path_mut)
            .any(|path| path.starts_with("/opt/alfresco/23.4.0"))
    );
    assert_eq!(needs.launches(&n1), ["alfresco.service"]);
    let catalog = catalog("");
    let query = questions::query(&spec, catalog.get(&spec.profile).unwrap(), &n1, Some(&version("23.4.0")));
    assert_eq!(query.unwrap().release, "");
}

#[test]
fn one_archive_for_all_versions_is_refused() {
    let text = shipped("alfresco").replace("-{version}.zip", ".zip");
    assert!(read_cluster("cluster.toml", &text, &catalog("")).unwrap_err().text().contains("LK2012"));
}
