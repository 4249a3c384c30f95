//! The Alfresco stand-in on a real MySQL, with the profile's own schema query.

use anyhow::Result;
use lockkeeper_tests::{
    bed::{
        nodes::{Nodes, good},
        site::Site,
    },
    repository::{NEW, OLD, Repository, mysql::OnMySql},
};
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(300);

#[test]
fn alfresco_on_mysql_is_tried_rolled_back_and_upgraded() -> Result<()> {
    let repository = Repository::start()?;
    repository.sign()?;
    let bed = OnMySql::start(&repository)?;
    let mut site = Site::beside(&bed)?;

    let since = Nodes::now()?;
    bed.tell_first_start("")?;
    println!("{}", site.operator(&bed, &["trial", "--to", NEW])?);

    bed.tell_first_start("standin.fail_at=fill-content-size\n")?;
    site.begin(&bed)?;
    site.told_of_failed_migration(&bed, WITHIN, "fill-content-size")?;
    site.operator(&bed, &["restore", "--reason", "a script failed"])?;
    site.ends(&bed, WITHIN, "restored")?;
    good(bed.verify(since, OLD, 0))?;

    let since = Nodes::now()?;
    bed.tell_first_start("")?;
    site.begin(&bed)?;
    site.ends(&bed, WITHIN, "completed")?;
    good(bed.verify(since, NEW, 1))?;
    site.stop_agents()?;
    drop(bed);
    repository.nodes.passed();
    Ok(())
}
