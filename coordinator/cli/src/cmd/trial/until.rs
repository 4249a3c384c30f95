//! The options of `trial --local` for an application that migrates when it starts.

use lockkeeper_adapters::probe::{ProbeResult, log};
use lockkeeper_core::{
    plan::action::{CommandSpec, Probe, Until},
    time::Millis,
};
use std::{collections::BTreeMap, path};

/// Limit of one request or connection, as in profiles.
const ANSWER_WITHIN: Millis = Millis::from_secs(5);

/// Limit of one run of `--until-command`.
const COMMAND_WITHIN: Millis = Millis::from_secs(60);

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "If COMMAND starts the application, which migrates and keeps running")]
pub struct UntilArgs {
    /// Stop COMMAND once this URL answers with status 200. Of several --until options, all must hold.
    #[arg(long, value_name = "URL", value_parser = url, requires = "local", conflicts_with = "to")]
    until: Option<String>,
    /// Stop it once this port accepts a connection.
    #[arg(long, value_name = "HOST:PORT", value_parser = address, requires = "local", conflicts_with = "to")]
    until_tcp: Option<String>,
    /// Stop it once it prints a line that matches this regular expression.
    #[arg(long, value_name = "REGEX", value_parser = pattern, requires = "local", conflicts_with = "to")]
    until_line: Option<String>,
    /// Look for --until-line in what it adds to this file, instead of its output.
    #[arg(long, value_name = "FILE", value_parser = file, requires = "until_line", conflicts_with = "to")]
    until_log: Option<String>,
    /// Stop it once this shell command, run in the same sandbox, exits with 0.
    #[arg(long, value_name = "SCRIPT", requires = "local", conflicts_with = "to")]
    until_command: Option<String>,
}

fn url(text: &str) -> Result<String, &'static str> {
    match text.split_once("://") {
        Some(("http" | "https", rest)) if !rest.is_empty() => Ok(text.to_owned()),
        _ => Err("expected http://... or https://...; for a bare port use --until-tcp"),
    }
}

fn address(text: &str) -> Result<String, &'static str> {
    let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && !host.contains('/') && is_port(port) => Ok(text.to_owned()),
        _ => Err("expected HOST:PORT, such as 127.0.0.1:10051"),
    }
}

/// The probe itself is asked now, since the copy may take an hour.
fn pattern(text: &str) -> Result<String, String> {
    match log::look("line", None, &log::Lines { must: &[text.to_owned()], must_not: &[], harmless: &[] }) {
        ProbeResult::Never(failure) => Err(failure.message()),
        _ => Ok(text.to_owned()),
    }
}

fn file(text: &str) -> std::io::Result<String> {
    Ok(path::absolute(text)?.display().to_string())
}

impl UntilArgs {
    /// When `command` has migrated; nothing if it ends by itself.
    pub fn of(&self, command: &CommandSpec) -> Option<Until> {
        let http = self.until.clone().map(|url| Probe::Http {
            url,
            status: 200,
            contains: String::new(),
            headers: BTreeMap::new(),
            json: BTreeMap::new(),
            timeout: ANSWER_WITHIN,
            https: Default::default(),
        });
        let tcp = self.until_tcp.clone().map(|address| Probe::Tcp { address, timeout: ANSWER_WITHIN });
        let line = self.until_line.clone().map(|line| Probe::Log {
            file: self.until_log.clone().unwrap_or_default(),
            must: vec![line],
            must_not: Vec::new(),
            harmless: Vec::new(),
        });
        let script = self.until_command.clone().map(|script| Probe::Command {
            command: CommandSpec {
                argv: vec![script],
                shell: true,
                timeout: COMMAND_WITHIN,
                ..command.clone()
            },
            contains: String::new(),
        });
        let probes: Vec<Probe> = [http, tcp, line, script].into_iter().flatten().collect();
        (!probes.is_empty()).then(|| Until {
            probes,
            settle: Millis(0),
            interval: Millis(500),
            stop_wait: Millis::from_secs(60),
            log: String::new(),
            stays: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_could_never_hold_is_refused_before_the_copy() {
        assert!(url("https://localhost/up").is_ok() && url("localhost:80").is_err());
        assert!(address("[::1]:10051").is_ok());
        assert!(["10051", ":10051", "host:0", "http://host:80"].into_iter().all(|bad| address(bad).is_err()));
        assert!(pattern(r"server #\d started").is_ok() && pattern("started (").is_err());
    }
}
