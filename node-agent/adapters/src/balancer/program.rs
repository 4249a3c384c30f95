//! Any balancer by a program of the site's: `COMMAND… state SERVER`, `COMMAND… set SERVER ready|drain|maint` and
//! `COMMAND… end SERVER`. People find the contract in `docs/how-to/balancers.md`.
//!
//! Only what `state` reads back counts. Knows nothing about the order of draining.

use super::{Admin, Balancer, BalancerCheck, Entries, ServerReading, all_servers, first_line};
use crate::{
    code::HostCode,
    exec::{Job, direct},
    spawn::End,
};
use async_trait::async_trait;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{cluster::BalancerSpec, time::Millis, wording};
use lockkeeper_database::shared::shell::word;
use std::time::Duration;

/// For one call: time to log in at another machine and to start a slow tool there. A setting and its read-back together
/// stay below the pause after which nothing more is done.
const ANSWER_LIMIT: Millis = Millis::from_secs(7);

#[derive(Debug, Clone)]
pub struct Program {
    command: Vec<String>,
}

impl Program {
    /// `command` is the program and its first arguments.
    pub fn new(command: &[String]) -> Self {
        Self { command: command.to_vec() }
    }

    async fn call(&self, arguments: &[&str]) -> Result<String, Failure> {
        let arguments = arguments.iter().map(|argument| (*argument).to_owned());
        let argv: Vec<String> = self.command.iter().cloned().chain(arguments).collect();
        let what = wording::command(&argv);
        let result = direct::run(&Job::look(argv, ANSWER_LIMIT)).await?;
        match result.end {
            End::Exited(0) => Ok(result.stdout),
            End::TimedOut => Err(HostCode::BalancerUnreachable
                .failure(format!("{what}: no answer within {ANSWER_LIMIT}, so it was killed"))),
            _ => Err(Failure {
                code: HostCode::BalancerRefused.to_string(),
                ..result.failure(&what).with_output(&result.stderr)
            }),
        }
    }
}

#[async_trait]
impl Balancer for Program {
    async fn read(&self, server: &str) -> Result<ServerReading, Failure> {
        let said = self.call(&["state", server]).await?;
        reading(&said).ok_or_else(|| {
            HostCode::BalancerAnswer.failure(format!(
                "{} state {server}: it answered {:?}; known: ready|drain|maint up|down SESSIONS",
                self.command.join(" "),
                first_line(&said)
            ))
        })
    }

    async fn set(&self, server: &str, admin: Admin) -> Result<ServerReading, Failure> {
        self.call(&["set", server, admin.as_str()]).await?;
        let reading = self.read(server).await?;
        if self.keeps(admin, reading.admin) {
            return Ok(reading);
        }
        Err(HostCode::BalancerReadBack
            .failure(format!("{server} was set to {admin}, but reads back: {reading}")))
    }

    async fn end_sessions(&self, server: &str) -> Result<bool, Failure> {
        self.call(&["end", server]).await.map(|_| true)
    }

    /// A reading is a process, and often a login at another machine.
    fn poll(&self) -> Duration {
        Duration::from_millis(500)
    }

    /// The program is told only what is so already, and only of servers that get users. Who is out may be so for reasons that
    /// pass, and a program that is told `maint` would make it last.
    async fn check(&self, spec: &BalancerSpec, _: &Entries) -> Result<BalancerCheck, Failure> {
        let mut seen = Vec::new();
        for server in all_servers(spec) {
            // Asked right before it is told the same, so that it undoes nothing that somebody did in between.
            let reading = self.read(server).await?;
            if reading.admin == Admin::Ready && reading.up {
                self.set(server, Admin::Ready).await?;
            } else {
                seen.push(format!("{server} is out and was only read: {reading}"));
            }
        }
        Ok(BalancerCheck { seen, ..BalancerCheck::default() })
    }

    fn read_by_hand(&self, server: &str) -> String {
        command_line(&self.command, &["state", server])
    }

    fn set_by_hand(&self, _: &str, server: &str, admin: Admin) -> String {
        command_line(&self.command, &["set", server, admin.as_str()])
    }

    fn drain_by_hand(&self, entry: &str, server: &str) -> Vec<String> {
        vec![
            self.set_by_hand(entry, server, Admin::Drain),
            format!("{}   # until its last word is 0", self.read_by_hand(server)),
            self.set_by_hand(entry, server, Admin::Maint),
        ]
    }
}

/// One call of a program, for a shell.
pub(super) fn command_line(command: &[String], arguments: &[&str]) -> String {
    let all = command.iter().map(String::as_str).chain(arguments.iter().copied());
    all.map(word).collect::<Vec<_>>().join(" ")
}

/// `ready|drain|maint up|down SESSIONS`, and nothing else: an answer that is half understood is none.
pub(super) fn reading(said: &str) -> Option<ServerReading> {
    let words: Vec<&str> = said.split_ascii_whitespace().collect();
    let [admin, up, sessions] = words.as_slice() else { return None };
    let up = match *up {
        "up" => true,
        "down" => false,
        _ => return None,
    };
    Some(ServerReading::plain(Admin::parse(admin).ok()?, up, sessions.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_understood_whole_or_not_at_all() {
        let read = reading("drain up 12\n").unwrap();
        assert_eq!((read.admin, read.up, read.sessions), (Admin::Drain, true, 12));
        assert_eq!(read.to_string(), "admin drain, up, 12 sessions");
        assert!(reading("ready up 0\r\n").unwrap().check_passed());
        assert!(!reading("ready down 0").unwrap().check_passed());
        for unknown in
            ["", "maint", "maint down", "out down 0", "maint gone 0", "maint down -1", "maint down 0 x"]
        {
            assert_eq!(reading(unknown), None, "{unknown:?}");
        }
    }

    #[test]
    fn only_a_drain_may_read_back_as_more() {
        let all = [Admin::Ready, Admin::Drain, Admin::Maint];
        for (wanted, found) in all.iter().flat_map(|wanted| all.map(|found| (*wanted, found))) {
            let more = (wanted, found) == (Admin::Drain, Admin::Maint);
            assert_eq!(Program::new(&[]).keeps(wanted, found), wanted == found || more, "{wanted} {found}");
        }
    }
}
