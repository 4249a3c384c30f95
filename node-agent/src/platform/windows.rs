//! What Windows shows of its machine.

use super::{MachineFact, Signals, meant};
use std::collections::BTreeSet;
use sysinfo::{Networks, Product};
use windows_registry::LOCAL_MACHINE;

/// Reads the chosen ones. Windows shows a virtual machine's generation to its drivers alone, and clouds have no common place.
pub(super) fn signals(sources: &BTreeSet<MachineFact>) -> Signals {
    let chosen = |source| sources.contains(&source).then_some(());
    Signals {
        machine_id: chosen(MachineFact::MachineId).and_then(|()| installation()),
        smbios: chosen(MachineFact::Smbios).and_then(|()| Product::uuid().ok()).and_then(|id| meant(&id)),
        cloud: None,
        vm_generation: None,
        macs: chosen(MachineFact::Macs).map(|()| macs()).unwrap_or_default(),
    }
}

/// Made at installation, and by `sysprep` when a disk is made ready for copying.
fn installation() -> Option<String> {
    let key = LOCAL_MACHINE.open(r"SOFTWARE\Microsoft\Cryptography").ok()?;
    meant(&key.get_string("MachineGuid").ok()?)
}

fn macs() -> BTreeSet<String> {
    let Ok(cards) = Networks::new_with_refreshed_list() else { return BTreeSet::new() };
    cards.values().filter_map(|card| meant(&card.mac_address().to_string())).collect()
}
