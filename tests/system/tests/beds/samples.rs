//! The samples of the products on Windows, with every member on Linux. `tests/windows products` runs the same rollouts under Wine.

use anyhow::Result;
use lockkeeper_tests::samples::{self, Course};

#[test]
fn uwm_needs_no_script_of_the_site() -> Result<()> {
    samples::uwm(None)
}

#[test]
fn uwm_goes_back_by_itself_and_is_upgraded() -> Result<()> {
    samples::uwm_unattended()
}

#[test]
fn a_named_uwm_instance_is_reinstalled_and_configured_in_the_portal() -> Result<()> {
    samples::uwm_named_instance()
}

#[test]
fn uwm_moves_to_new_servers_and_back() -> Result<()> {
    samples::uwm_on_new_servers()
}

#[test]
fn prysm_needs_no_script_of_the_site() -> Result<()> {
    samples::prysm(None, Course::Whole)
}

#[test]
fn prysm_is_upgraded_and_rolled_back() -> Result<()> {
    samples::prysm(None, Course::Short)
}

#[test]
fn profisee_needs_no_script_of_the_site() -> Result<()> {
    samples::profisee(None, Course::Whole)
}

#[test]
fn profisee_is_upgraded_and_rolled_back() -> Result<()> {
    samples::profisee(None, Course::Short)
}
