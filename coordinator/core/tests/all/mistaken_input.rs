//! Input that looks right is refused for what it is.

use crate::common::{SAMPLE, catalog, cluster, observed, plan};
use lockkeeper_core::{cluster::read_cluster, fault::FaultCode};

#[test]
fn the_link_to_the_release_in_use_is_no_version() {
    let spec = cluster(SAMPLE);
    let report = plan(&spec, &observed(&spec, "20.6.1", "20"), "current").unwrap_err();
    assert!(report.has(FaultCode::BadVersion), "{report}");
    assert!(plan(&spec, &observed(&spec, "20.6.1", "20"), "current2").is_ok());
}

#[test]
fn a_markdown_fence_is_the_only_fault_of_its_file() {
    for (before, line) in [("```toml\n", 1), ("\n```\r\n", 2), ("~~~\n", 1), ("Save this:\n\n```toml\n", 3)] {
        let report =
            read_cluster("cluster.toml", &format!("{before}{SAMPLE}```\n"), &catalog("")).unwrap_err();
        let [fault] = &report.faults[..] else { panic!("{report}") };
        assert_eq!((fault.code, fault.at.as_ref().unwrap().line), (FaultCode::Syntax, line), "{report}");
        assert!(fault.message.contains("Markdown"), "{report}");
    }
    let quoted = format!("note = '''\n```\n'''\n{SAMPLE}");
    let report = read_cluster("cluster.toml", &quoted, &catalog("")).unwrap_err();
    assert!(!report.has(FaultCode::Syntax), "{report}");
}
