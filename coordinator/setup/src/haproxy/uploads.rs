//! The lines for large requests. HAProxy reads no more of a waiting request than fits into its buffer, so it would not see the client
//! of a large one leave, and would deliver it. While no member serves they go to the gate, which reads them whole, or get 503.

use super::{Backend, is_before};
use lockkeeper_core::spec::Hold;

/// The `maxconn` of the server `hold` during a hold. `be_conn_free` counts a backup server only while no other is left, so a value
/// far above any real one tells the rules that no member serves.
pub const OUTAGE_MARK: u64 = 2_000_000_000;

const LARGE_IN_OUTAGE: &str = "if hold_outage !hold_small";

/// Parameters of a server with which HAProxy talks to it in a way that the gate would not, or would end the gate's connections.
const SPECIAL: [&str; 8] =
    ["ssl", "send-proxy", "proto", "alpn", "source", "namespace", "socks4", "on-marked-down"];

pub(super) fn server_line() -> String {
    format!("server {} 127.0.0.1:1 backup disabled no-check weight 0", Hold::UPLOADS)
}

/// What precedes the backend's routing rules.
pub(super) fn rules(backend: &str, version: &str) -> Vec<String> {
    let mut all = vec![
        "acl hold_small method GET HEAD OPTIONS DELETE".to_owned(),
        "acl hold_small req.hdr_val(content-length) le 4096".to_owned(),
        format!("acl hold_outage be_conn_free gt {}", OUTAGE_MARK / 20),
        // They do not wait behind the held requests either.
        format!("http-request set-priority-class int(-2047) if {{ srv_is_up({backend}/hold) }} !hold_small"),
        format!(
            "http-request return status 503 hdr Retry-After 30 {LARGE_IN_OUTAGE} !{{ srv_is_up({backend}/{}) }}",
            Hold::UPLOADS
        ),
    ];
    if route(version).is_some() {
        all.push(format!("http-request set-timeout server {}s {LARGE_IN_OUTAGE}", Hold::TIMEOUT_SECONDS));
    }
    all
}

/// None if this version cannot give a single request a longer time-out.
pub(super) fn route(version: &str) -> Option<String> {
    (!is_before(version, (2, 4))).then(|| format!("use-server {} {LARGE_IN_OUTAGE}", Hold::UPLOADS))
}

impl Backend {
    /// Whether it leads large requests to the gate, and the members would understand what the gate passes on.
    pub fn may_use_gate(&self) -> bool {
        let is_special = |word: &&str| SPECIAL.iter().any(|special| word.starts_with(special));
        let mut settings = self.lines().filter_map(|words| match words[..] {
            ["server" | "server-template", _, _, ..] => Some(words[3..].to_vec()),
            ["default-server" | "source", ..] => Some(words),
            _ => None,
        });
        self.own.iter().any(|line| (line.word(0), line.word(1)) == ("use-server", Hold::UPLOADS))
            && !settings.any(|words| words.iter().any(is_special))
    }
}
