//! The first page of `--help`: the everyday commands, then the others by task. clap has no groups of commands.

use clap::Command;

/// Every visible command under its heading.
pub const GROUPS: [(&str, &[&str]); 8] = [
    (
        "Everyday",
        &["upgrade", "status", "check", "trial", "approve", "logs", "retry", "rollback", "doctor", "console"],
    ),
    ("Upgrade step by step", &["plan", "apply", "pause", "resume", "cancel", "manual"]),
    ("Inspect", &["explain", "history", "members", "changes", "locks", "backup", "audit"]),
    (
        "Recover from failures",
        &["abort", "restore", "takeover", "exclude", "include", "emergency", "recover"],
    ),
    (
        "Install and configure",
        &[
            "demo",
            "discover",
            "setup",
            "self-test",
            "cluster",
            "profile",
            "notify",
            "guard",
            "agent",
            "windows",
        ],
    ),
    ("Nodes and access", &["init", "token", "join", "member", "operator", "ca"]),
    ("Load balancers", &["nginx", "hold", "health"]),
    ("Clones and tools", &["rehearse", "isolate", "isolation", "record", "replay", "completions", "man"]),
];

/// Replaces clap's flat list of commands by the groups.
pub fn grouped(top: Command) -> Command {
    let (header, literal) = (*top.get_styles().get_header(), *top.get_styles().get_literal());
    let mut list = String::new();
    for (heading, names) in GROUPS {
        list += &format!("\n {literal}{heading}{literal:#}\n");
        for command in names.iter().filter_map(|name| top.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let name = command.get_name();
            list += &format!("  {literal}{name:12}{literal:#} {about}\n");
        }
    }
    top.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{header}Commands:{header:#}{list}\n\
         {header}Options:{header:#}\n{{options}}{{after-help}}"
    ))
}
