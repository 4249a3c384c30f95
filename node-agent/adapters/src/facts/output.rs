//! What an attempt on this host has printed.

use super::Inspector;
use crate::{
    spawn::transcript::{FILE, masked},
    steps::attempt::name_prefix,
};
use lockkeeper_core::observe::{OutputPart, OutputQuery};
use std::{
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
};

/// Bytes in one answer. Escaped twice, it stays below the limit of a message.
const PART_MAX: u64 = 256 << 10;

impl Inspector {
    /// None if no trial has run here.
    pub(super) fn trial_output(&self, offset: u64) -> Option<Result<OutputPart, String>> {
        Some(part(File::open(self.tries.output()).ok()?, offset).map_err(|error| error.to_string()))
    }

    /// None if the attempt was not made here, or ran no command.
    pub(super) fn output(&self, query: &OutputQuery) -> Option<Result<OutputPart, String>> {
        let prefix = name_prefix(query.rollout, query.step, query.attempt);
        let attempts = std::fs::read_dir(self.steps.settings.data_dir.join("spool")).ok()?.flatten();
        let name = attempts
            .filter_map(|entry| entry.file_name().into_string().ok())
            .find(|name| name.starts_with(&prefix))?;
        let unit = self.steps.units.spool(&name);
        match File::open(unit.dir().join(FILE)).and_then(|file| part(file, query.offset)) {
            // 0.2.0 kept only the last lines.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let result = unit.result().ok()??;
                let text = masked((result.stdout + &result.stderr).as_bytes());
                Some(Ok(OutputPart {
                    next: text.len() as u64,
                    text: if query.offset == 0 { text } else { String::new() },
                    more: false,
                }))
            }
            read => Some(read.map_err(|error| error.to_string())),
        }
    }
}

fn part(mut file: File, offset: u64) -> io::Result<OutputPart> {
    file.seek(SeekFrom::Start(offset))?;
    let mut bytes = Vec::new();
    let more = file.take(PART_MAX).read_to_end(&mut bytes)? as u64 == PART_MAX;
    // A character that is cut belongs to the next part.
    if let Err(cut) = std::str::from_utf8(&bytes)
        && cut.error_len().is_none()
    {
        bytes.truncate(cut.valid_up_to());
    }
    Ok(OutputPart {
        text: String::from_utf8_lossy(&bytes).into_owned(),
        next: offset + bytes.len() as u64,
        more,
    })
}
