//! The site's `off.sql` and `on.sql`, as Management Studio writes them and sqlcmd would run them.
//!
//! They hold the passwords of replication's agents, so a message names a line and never quotes it.

use super::refuse;
use crate::Answer;
use lockkeeper_core::decode;
use regex::Regex;
use std::{path::Path, sync::LazyLock};

/// What stands between two lines with `GO`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Batch {
    /// What the last `:connect` named; none: the publisher.
    pub server: Option<String>,
    /// Where it begins, from 1.
    pub line: usize,
    pub text: String,
}

pub(super) struct Script {
    pub name: String,
    pub batches: Vec<Batch>,
}

#[expect(clippy::expect_used, reason = "the patterns are constants, and the tests below use each")]
static PATTERNS: LazyLock<[Regex; 6]> = LazyLock::new(|| {
    [
        r"(?s)'[^']*'|--[^\n]*|/\*.*?\*/",
        r"(?i)\bsp_\w+",
        r"(?i)^sp_add(merge|mergepull)?subscription$",
        r"(?i)@sync_type\s*=\s*N?'(none|replication support only)'",
        r"(?i)_login\s*=\s*N?'[^']+'\s*,\s*@\w*password\s*=\s*null",
        r"(?i)^go\s*(--.*)?$",
    ]
    .map(|pattern| Regex::new(pattern).expect("a valid pattern"))
});

impl Script {
    pub(super) fn load(file: &Path) -> Answer<Self> {
        let unread = |why: String| refuse(format!("{} cannot be read: {why}", file.display()));
        let bytes = std::fs::read(file).map_err(|error| unread(error.to_string()))?;
        let text = decode::text(bytes).map_err(|why| unread(why.to_string()))?;
        Self::parse(&file.file_name().unwrap_or_default().to_string_lossy(), &text)
    }

    fn parse(name: &str, text: &str) -> Answer<Self> {
        let [.., go] = &*PATTERNS;
        let (mut batches, mut batch) = (Vec::new(), Batch { server: None, line: 1, text: String::new() });
        for (number, line) in (1..).zip(text.lines().chain(["go"])) {
            let server = match line.split_whitespace().collect::<Vec<_>>().as_slice() {
                _ if go.is_match(line.trim()) => batch.server.clone(),
                [command, server] if command.eq_ignore_ascii_case(":connect") => Some((*server).to_owned()),
                [command, ..] if command.starts_with(':') || command.starts_with("!!") => {
                    return Err(refuse(format!(
                        "{name}, line {number}: of sqlcmd's commands only GO and :connect SERVER are known"
                    )));
                }
                _ => {
                    batch.text.extend([line, "\n"]);
                    continue;
                }
            };
            batches
                .push(std::mem::replace(&mut batch, Batch { server, line: number + 1, text: String::new() }));
        }
        batches.retain(|batch| !batch.text.trim().is_empty());
        Ok(Self { name: name.to_owned(), batches })
    }

    /// Refuses a script that would not bring the subscriptions back as they were.
    pub(super) fn check_creates(&self) -> Answer<()> {
        let [skipped, procedure, subscribes, keeps_rows, no_password, _] = &*PATTERNS;
        let mut subscriptions = 0;
        for batch in &self.batches {
            // Without comments, but with their lines.
            let text = skipped.replace_all(&batch.text, |found: &regex::Captures<'_>| match &found[0] {
                text if text.starts_with('\'') => text.to_owned(),
                comment => "\n".repeat(comment.matches('\n').count()),
            });
            let calls: Vec<_> = procedure.find_iter(&text).collect();
            for (nth, call) in calls.iter().enumerate() {
                let end = calls.get(nth + 1).map_or(text.len(), regex::Match::start);
                let arguments = text.get(call.end()..end).unwrap_or_default();
                let line = batch.line + text.get(..call.start()).unwrap_or_default().matches('\n').count();
                let wrong = |why: &str| Err(refuse(format!("{}, line {line}: {why}", self.name)));
                let adds = subscribes.is_match(call.as_str());
                subscriptions += usize::from(adds);
                if adds && !keeps_rows.is_match(arguments)
                    || call.as_str().to_lowercase().starts_with("sp_reinit")
                {
                    return wrong(
                        "a snapshot would replace the subscriber's rows. Do not reinitialize, and write @sync_type = N'none' \
                         for merge or N'replication support only' for transactional replication",
                    );
                }
                if no_password.is_match(arguments) {
                    return wrong("a password is missing; Management Studio writes them as null");
                }
            }
        }
        if subscriptions == 0 {
            return Err(refuse(format!("{} adds no subscription", self.name)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_end_at_go_and_follow_connect() {
        let script =
            Script::parse("on.sql", "use app\r\nGO\r\n\r\n:Connect sql2\r\nexec a\r\n go \r\nexec b")
                .unwrap();
        let batches: Vec<_> =
            script.batches.iter().map(|b| (b.server.as_deref(), b.line, b.text.trim())).collect();
        assert_eq!(batches, [(None, 1, "use app"), (Some("sql2"), 5, "exec a"), (Some("sql2"), 7, "exec b")]);
        for other in [":connect sql2 -U sa -P secret", ":r other.sql", "!! del x"] {
            let refused = Script::parse("on.sql", other).err().unwrap();
            assert!(refused.text.contains("line 1") && !refused.text.contains("secret"));
        }
    }

    #[test]
    fn both_encodings_of_management_studio_are_read() {
        let wide: Vec<u8> = "\u{feff}größe".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let file = tempfile::NamedTempFile::new().unwrap();
        let load = |bytes: &[u8]| {
            std::fs::write(file.path(), bytes).unwrap();
            Script::load(file.path()).map(|script| script.batches[0].text.clone())
        };
        for bytes in [wide.as_slice(), "\u{feff}größe".as_bytes(), "größe".as_bytes()] {
            assert_eq!(load(bytes).unwrap(), "größe\n");
        }
        assert!(load(b"gr\xf6\xdfe").unwrap_err().text.contains("line 1, column 3"));
    }

    #[test]
    fn only_a_script_that_keeps_the_subscribers_rows_creates_replication() {
        let good = "exec sp_addmergesubscription @publication = N'a--b',\n  @sync_type = N'None'\n";
        for (text, wrong) in [
            (good.to_owned(), None),
            (
                format!("-- exec sp_addsubscription\n{good}exec sp_addpullsubscription @publication = N'p'"),
                None,
            ),
            (
                format!("/*\n*/{good}exec sp_addsubscription @publication = N'p' -- @sync_type = N'none'"),
                Some("line 4"),
            ),
            (good.replace("None", "Automatic"), Some("line 1")),
            (format!("{good}exec sp_reinitmergesubscription"), Some("line 3")),
            (
                format!(
                    "{good}exec sp_addmergepushsubscription_agent @job_login = N'a', @job_password = null"
                ),
                Some("line 3"),
            ),
            ("exec sp_addmergepublication".to_owned(), Some("adds no")),
        ] {
            let said =
                Script::parse("on.sql", &text).unwrap().check_creates().err().map(|refusal| refusal.text);
            assert_eq!(said.is_some(), wrong.is_some(), "{text}: {said:?}");
            assert!(said.unwrap_or_default().contains(wrong.unwrap_or_default()), "{text}");
        }
    }
}
