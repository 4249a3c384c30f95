//! The samples of the products on Windows, with every member on Linux. `tests/windows products` has the same nights under Wine.

use anyhow::Result;
use lockkeeper_tests::samples;

#[test]
fn uwm_needs_no_script_of_the_site() -> Result<()> {
    samples::uwm(None)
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
    samples::prysm(None)
}

#[test]
fn profisee_needs_no_script_of_the_site() -> Result<()> {
    samples::profisee(None)
}
