//! `[reboot]`.

use super::values;
use crate::{document::Section, spec::RebootSettings};

pub(super) fn read(top: &Section<'_>) -> Option<RebootSettings> {
    let (table, default) = (top.get("reboot")?.table()?, RebootSettings::default());
    let program = |key| table.get(key).and_then(|item| values::program(&item));
    let settings = RebootSettings {
        patch: program("patch").unwrap_or(default.patch),
        command: program("command").unwrap_or(default.command),
        timeout: table.get("timeout").and_then(|item| item.duration()).unwrap_or(default.timeout),
    };
    table.finish();
    Some(settings)
}
