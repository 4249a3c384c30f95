//! The samples of the products on Windows, with every member on Linux. `tests/windows products` has the same nights under Wine.

use anyhow::Result;
use lockkeeper_tests::samples;

#[test]
fn uwm_needs_no_script_of_the_site() -> Result<()> {
    samples::uwm(None)
}

#[test]
fn prysm_needs_no_script_of_the_site() -> Result<()> {
    samples::prysm(None)
}

#[test]
fn profisee_needs_no_script_of_the_site() -> Result<()> {
    samples::profisee(None)
}
