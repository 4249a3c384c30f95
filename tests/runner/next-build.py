#!/usr/bin/env python3
"""Makes a next build's source of this one: one more kind of command and one more stored field.

    tests/runner/next-build.py COPY           changes the copy
    tests/runner/next-build.py --check FOLDER  only says whether it could

Its leader proposes the new command at every turn, also while an older agent is there: it must not get into the log.
"""
import pathlib
import sys

CORE = "coordinator/core/src/"
EDITS = {
    CORE + "rollout/trust.rs": [
        ("pub const FEATURE: u32 = 11;", "pub const FEATURE: u32 = 12;"),
        ("    /// Commands up to this feature", "    /// Next.\n    #[serde(default)]\n    pub next_notes: u32,\n    /// Commands up to this feature"),
        ("    /// The leader says that every node knows a feature.", "    /// Next.\n    NextNote,\n    /// The leader says that every node knows a feature."),
        ("            TrustCommand::CaFinish => CommandKind::CaFinish,", "            TrustCommand::CaFinish => CommandKind::CaFinish,\n            TrustCommand::NextNote => CommandKind::NextNote,"),
        ("            TrustCommand::CaRotate { .. } | TrustCommand::CaAdvance", "            TrustCommand::NextNote => 12,\n            TrustCommand::CaRotate { .. } | TrustCommand::CaAdvance"),
        ("        commands.extend(self.pending_floor());", "        if self.trust.next_notes == 0 {\n            commands.push(TrustCommand::NextNote);\n        }\n        commands.extend(self.pending_floor());"),
    ],
    CORE + "rollout/kind.rs": [
        ("    CaFinish,\n    RaiseFloor,", "    CaFinish,\n    NextNote,\n    RaiseFloor,"),
    ],
    CORE + "rollout/apply/legal.rs": [("            | C::CaFinish,", "            | C::CaFinish\n            | C::NextNote,")],
    CORE + "rollout/apply/trust.rs": [
        ("        TrustCommand::CaFinish => ca_finish", "        TrustCommand::NextNote => {\n            state.trust.next_notes += 1;\n            Ok(())\n        }\n        TrustCommand::CaFinish => ca_finish"),
    ],
    CORE + "rollout/stored/v1/audit.rs": [
        ("        TrustCommand::CaFinish =>", "        TrustCommand::NextNote | TrustCommand::CaFinish =>"),
        ("        CommandKind::CaFinish =>", '        CommandKind::NextNote => "next-note",\n        CommandKind::CaFinish =>'),
    ],
    CORE + "rollout/stored/v1/trust.rs": [
        ("    People(PeopleV1),", "    People(PeopleV1),\n    NextNote,"),
        ("            TrustCommand::CaFinish =>", "            TrustCommand::NextNote => TrustV1::NextNote,\n            TrustCommand::CaFinish =>"),
        ("            TrustV1::CaFinish =>", "            TrustV1::NextNote => TrustCommand::NextNote,\n            TrustV1::CaFinish =>"),
    ],
    "coordinator/src/api/group.rs": [("        TrustCommand::MemberGone { .. }\n", "        TrustCommand::NextNote | TrustCommand::MemberGone { .. }\n")],
}

check = sys.argv[1] == "--check"
made = {}
for name, edits in EDITS.items():
    path = pathlib.Path(sys.argv[-1], name)
    text = path.read_text()
    for old, new in edits:
        if text.count(old) != 1:
            sys.exit(f"{path}: found {text.count(old)} times, not once: {old!r}; mend tests/runner/next-build.py")
        text = text.replace(old, new)
    made[path] = text
if not check:
    for path, text in made.items():
        path.write_text(text)
