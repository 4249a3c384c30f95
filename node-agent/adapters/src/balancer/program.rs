//! Any balancer by a program of the site's: `COMMAND… state SERVER`, `COMMAND… set SERVER ready|drain|maint` and
//! `COMMAND… end SERVER`. People find the contract in `docs/how-to/balancers.md`.
//!
//! Only what `state` reads back counts. Knows nothing about the order of draining.

use super::{Admin, Reading, answer::first_line};
use crate::{
    code::HostCode,
    exec::{End, Job, direct},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;

/// For one call: time to log in at another machine and to start a slow tool there. A setting and its read-back together
/// stay below the pause after which nothing more is done.
const ANSWER_LIMIT: Millis = Millis::from_secs(7);

/// A balancer behind a program.
#[derive(Debug, Clone)]
pub struct Program {
    command: Vec<String>,
}

impl Program {
    /// `command` is the program and its first arguments.
    pub fn new(command: &[String]) -> Self {
        Self { command: command.to_vec() }
    }

    /// What the balancer says of a server now.
    pub async fn read(&self, server: &str) -> Result<Reading, Failure> {
        let said = self.call(&["state", server]).await?;
        reading(&said).ok_or_else(|| {
            HostCode::BalancerAnswer.failure(format!(
                "{} state {server}: it answered {:?}; known: ready|drain|maint up|down SESSIONS",
                self.command.join(" "),
                first_line(&said)
            ))
        })
    }

    /// Sets a server's state and reads it back.
    pub async fn set(&self, server: &str, admin: Admin) -> Result<Reading, Failure> {
        self.call(&["set", server, admin.as_str()]).await?;
        let reading = self.read(server).await?;
        if keeps(admin, reading.admin) {
            return Ok(reading);
        }
        Err(HostCode::BalancerReadBack
            .failure(format!("{server} was set to {admin}, but reads back: {reading}")))
    }

    /// Ends the sessions that are still open on a server; their clients see an error.
    pub async fn end_sessions(&self, server: &str) -> Result<(), Failure> {
        self.call(&["end", server]).await.map(drop)
    }

    async fn call(&self, arguments: &[&str]) -> Result<String, Failure> {
        let arguments = arguments.iter().map(|argument| (*argument).to_owned());
        let argv: Vec<String> = self.command.iter().cloned().chain(arguments).collect();
        let what = argv.join(" ");
        let result = direct::run(&Job::look(argv, ANSWER_LIMIT)).await?;
        match result.end {
            End::Exited(0) => Ok(result.stdout),
            End::TimedOut => Err(HostCode::BalancerUnreachable
                .failure(format!("{what}: no answer within {ANSWER_LIMIT}, so it was killed"))),
            End::Exited(status) => Err(HostCode::BalancerRefused
                .failure(format!("{what} exited with status {status}: {}", first_line(&result.stderr)))),
            other => Err(HostCode::BalancerRefused.failure(format!("{what}: {other:?}"))),
        }
    }
}

/// Whether a server that reads `found` is as it was `wanted`. Some balancers, such as Windows NLB, have no state between
/// in and out: new clients go elsewhere at once, and open sessions go on. That is a drain too.
pub(super) const fn keeps(wanted: Admin, found: Admin) -> bool {
    match wanted {
        Admin::Ready => matches!(found, Admin::Ready),
        Admin::Drain => matches!(found, Admin::Drain | Admin::Maint),
        Admin::Maint => matches!(found, Admin::Maint),
    }
}

/// `ready|drain|maint up|down SESSIONS`, and nothing else: an answer that is half understood is none.
pub(super) fn reading(said: &str) -> Option<Reading> {
    let words: Vec<&str> = said.split_ascii_whitespace().collect();
    let [admin, up, sessions] = words.as_slice() else { return None };
    let up = match *up {
        "up" => true,
        "down" => false,
        _ => return None,
    };
    Some(Reading::plain(Admin::parse(admin).ok()?, up, sessions.parse().ok()?))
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
            assert_eq!(keeps(wanted, found), wanted == found || more, "{wanted} {found}");
        }
    }
}
