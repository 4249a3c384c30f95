//! A session on its way through the relay. Statements that name the live database or its owner get the names of their stand-ins, and
//! what the server denies because of the trial is noted.

use super::{Relay, Stream, framed, login::Entered, refusal, send};
use regex::bytes::Regex;
use std::{borrow::Cow, io};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader, BufWriter};

/// Errors for a missing privilege and for a missing object, such as a user mapping.
const DENIED: [&str; 2] = ["42501", "42704"];

pub(super) const OWN_RULE: &str = "it or a stored function changes the role; for that, pg_hba.conf must admit the role \
    lockkeeper_temporary to `sameuser`: see docs/how-to/databases.md";

/// The server takes no longer statement.
const STATEMENT_MAX: u32 = 1 << 30;

/// The names that differ between the live database and its copy.
#[derive(Clone)]
pub struct RelayNames {
    /// Owns the copy.
    pub stand_in: String,
    replaced: [(Regex, String); 2],
    /// In a statement that could lead to another server.
    leaves: Regex,
    /// In one after which a session could act as the login that it began with.
    changes_role: Regex,
    /// In an error that the live database would not give.
    of_trial: Regex,
}

impl RelayNames {
    /// `others` name what else the live owner may do and its stand-in may not.
    pub fn new(
        [live, copy]: [&str; 2],
        [owner, stand_in]: [&str; 2],
        others: &[String],
    ) -> Result<Self, regex::Error> {
        let named = |before: &str, name: &str, by: &str| {
            let name = regex::escape(name);
            Ok((
                Regex::new(&format!(
                    r#"(?i)((?-u:\b)(?:{before})\s+)(?:"{name}"|'{name}'|{name})([\s;,'\x00])"#
                ))?,
                format!("${{1}}{by}${{2}}"),
            ))
        };
        let words: Vec<String> = others
            .iter()
            .map(String::as_str)
            .chain([live, owner, stand_in, "Lockkeeper"])
            .map(regex::escape)
            .collect();
        Ok(Self {
            stand_in: stand_in.to_owned(),
            replaced: [
                named(
                    r"owner\s+to|authorization|(?:for|alter)\s+(?:role|user)|set\s+(?:local\s+|session\s+)?role(?:\s+to)?",
                    owner,
                    stand_in,
                )?,
                named(r"(?:alter|on|in)\s+database", live, copy)?,
            ],
            leaves: Regex::new(r"(?i-u)\bcreate\s+(user\s+mapping|subscription)\b")?,
            changes_role: Regex::new(
                r#"(?i-u)(\bupdate\s+(?:[^\s;]+\s+){0,3})?\bset\s+(?:local\s+|session\s+)?"?role\b"?\s*(?:to\s+|=\s*)?(\w*)|\bsession[\s_]+authorization\b|\bdiscard\s+all\b|set_config\s*\(\s*'+role"#,
            )?,
            of_trial: Regex::new(&format!(r"(?-u:\b)({})(?-u:\b)", words.join("|")))?,
        })
    }

    /// A statement as the copy gets it, or why it does not.
    fn statement(&self, mut text: Vec<u8>, borrowed: bool) -> Result<Vec<u8>, &'static str> {
        for (name, by) in &self.replaced {
            if let Cow::Owned(changed) = name.replace_all(&text, by.as_bytes()) {
                text = changed;
            }
        }
        if self.leaves.is_match(&text) {
            return Err("it sets up a connection from the database to another one");
        }
        if borrowed && !self.keeps_role(&text) { Err(OWN_RULE) } else { Ok(text) }
    }

    /// Whether a session still acts as the stand-in after these statements, as far as their text tells.
    pub fn keeps_role(&self, text: &[u8]) -> bool {
        self.changes_role.captures_iter(text).all(|found| {
            found.get(1).is_some()
                || found.get(2).is_some_and(|role| role.as_bytes() == self.stand_in.as_bytes())
        })
    }
}

/// One field of an error.
pub(super) fn field(error: &[u8], kind: u8) -> String {
    String::from_utf8_lossy(
        error.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[kind])).unwrap_or_default(),
    )
    .into_owned()
}

pub(super) async fn pass(mut client: Box<dyn Stream>, session: Entered, relay: &Relay) -> io::Result<()> {
    let ((from_client, to_client), (from_server, to_server)) =
        (tokio::io::split(&mut client), tokio::io::split(session.server));
    let error = |error: Vec<u8>| {
        let text = field(&error, b'M');
        if DENIED.contains(&field(&error, b'C').as_str()) && relay.names.of_trial.is_match(text.as_bytes()) {
            relay.route.refused.note(&format!("the copy denies what the live database may allow: {text}"));
        } else {
            relay.route.refused.note_error(&field(&error, b'C'), &text);
        }
        Ok(error)
    };
    let why = tokio::select! {
        ended = messages(from_client, to_server, b"QP", |text| relay.names.statement(text, session.borrowed)) => ended?,
        ended = messages(from_server, to_client, b"E", error) => ended?,
    };
    relay.route.refused.note(why);
    send(&mut client, &refusal(why)).await
}

/// Passes messages on, those of the `kinds` through `edit`, until that refuses one. The end of a session is an error.
async fn messages(
    from: impl AsyncRead + Unpin,
    to: impl AsyncWrite + Unpin,
    kinds: &[u8],
    edit: impl Fn(Vec<u8>) -> Result<Vec<u8>, &'static str>,
) -> io::Result<&'static str> {
    let (mut from, mut to) = (BufReader::new(from), BufWriter::new(to));
    loop {
        let (kind, length) = (from.read_u8().await?, from.read_u32().await?);
        if !(4..=STATEMENT_MAX).contains(&length) {
            return Err(io::Error::other(format!("a message of {length} bytes")));
        }
        let mut body = vec![0; length as usize - 4];
        from.read_exact(&mut body).await?;
        match if kinds.contains(&kind) { edit(body) } else { Ok(body) } {
            Ok(body) => to.write_all(&framed(kind, &body)).await?,
            Err(why) => return Ok(why),
        }
        let has_next = matches!(from.buffer(), [_, a, b, c, d, rest @ ..] if rest.len() + 4 >= u32::from_be_bytes([*a, *b, *c, *d]) as usize);
        if !has_next {
            to.flush().await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_names_are_replaced_and_a_borrowed_session_keeps_its_role() {
        let names = RelayNames::new(["shop", "copy"], ["app", "stand_in"], &[]).unwrap();
        let sent = |text: &str, borrowed| {
            names
                .statement(format!("{text}\0").into_bytes(), borrowed)
                .ok()
                .map(|sent| String::from_utf8(sent).unwrap().replace('\0', ""))
        };
        for (text, wanted) in [
            ("ALTER TABLE app OWNER TO \"app\";", "ALTER TABLE app OWNER TO stand_in;"),
            ("set role app", "set role stand_in"),
            ("alter database shop set x = 1", "alter database copy set x = 1"),
        ] {
            assert_eq!(sent(text, true).as_deref(), Some(wanted));
        }
        for text in [
            "alter table t owner to apple",
            "update users set role = 'app'",
            "reset role",
            "do update set role = 'x'",
            "select 'database shop'",
        ] {
            assert_eq!(sent(text, true).as_deref(), Some(text));
        }
        for text in [
            "set role none",
            "SET LOCAL ROLE = 'x'",
            "set role app; discard all",
            "reset session authorization",
            "select set_config('role', 'x', true)",
        ] {
            assert!(sent(text, true).is_none() && sent(text, false).is_some(), "{text}");
        }
        assert_eq!(sent("create user mapping for public server s", false), None);
    }
}
