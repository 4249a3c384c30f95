//! Triggers, routines, events and views of a dump, changed so that they can be made in another database than their own.
//!
//! The server keeps a trigger as it was typed, also with the name of its database. And where the database had another character set
//! when a routine was made, the dump sets that for a moment, by the database's name. Loaded as they are, both reach the live database.

use super::sql;
use regex::bytes::{NoExpand, Regex};
use std::sync::LazyLock;

/// A name, with either kind of quotes or without.
const NAME: &str = r#"(?:`(?:[^`]|``)+`|"(?:[^"]|"")+"|[\w$\x80-\xff]+)"#;

/// A fixed pattern in which `NAME` stands for a name.
pub(super) fn regex(pattern: &str) -> Regex {
    Regex::new(&format!("(?im-u){}", pattern.replace("NAME", NAME))).expect("a fixed pattern")
}

/// The head of a trigger behind `before`, with all but its databases in two groups.
fn head(before: &str) -> Regex {
    let database = r"(?:NAME\s*\.\s*)?";
    let event = r"(?:before|after)\s+\w+(?:\s+or\s+\w+)*";
    regex(&format!(
        r"({before}trigger\b\s*(?:if\s+not\s+exists\s*)?){database}(NAME\s*{event}\s+on\b\s*){database}"
    ))
}

static DUMPED_TRIGGER: LazyLock<Regex> = LazyLock::new(|| head(r"^/\*!50003 CREATE\*/ .*?/\*!50003 "));
static SHOWN_TRIGGER: LazyLock<Regex> = LazyLock::new(|| head(r"\Atrigger .*? \| CREATE .*?"));
static CHARACTER_SET: LazyLock<Regex> =
    LazyLock::new(|| regex(r"^ALTER DATABASE NAME( CHARACTER SET \w+ COLLATE \w+ ;;?\r?)$"));
static DEFINER: LazyLock<Regex> = LazyLock::new(|| regex(r"\bDEFINER=NAME(?:@NAME)?"));

/// The programs of a dump, for whichever database they are loaded into.
pub(super) fn for_any_database(dump: &[u8]) -> Vec<u8> {
    let triggers = DUMPED_TRIGGER.replace_all(dump, b"${1}${2}");
    CHARACTER_SET.replace_all(&triggers, b"ALTER DATABASE${1}").into_owned()
}

/// A line of a description, with a trigger as [`for_any_database`] makes it.
pub(super) fn without_database(line: &str) -> String {
    String::from_utf8_lossy(&SHOWN_TRIGGER.replace(line.as_bytes(), b"${1}${2}")).into_owned()
}

/// A dump or a description in which everything acts as `login`, from any host.
#[cfg_attr(windows, expect(dead_code, reason = "no trials there"))]
pub(super) fn acting_as(text: &[u8], login: &str) -> Vec<u8> {
    let definer = format!("DEFINER={}@`%`", sql::name(login));
    DEFINER.replace_all(text, NoExpand(definer.as_bytes())).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_head_of_a_trigger_loses_its_database() {
        let body = " for each row insert into a.log values ('trigger a.x after insert on a.y')";
        for (typed, made) in [
            ("trigger a.g before insert on a.t", "trigger g before insert on t"),
            ("TRIGGER `a``b`.`g.h`\nAFTER UPDATE ON `t`", "TRIGGER `g.h`\nAFTER UPDATE ON `t`"),
            (
                r#"trigger if not exists g after delete on "a" . "t""#,
                r#"trigger if not exists g after delete on "t""#,
            ),
            ("trigger größe before insert on ä.t", "trigger größe before insert on t"),
            ("trigger g before insert on t", "trigger g before insert on t"),
        ] {
            let dumped = |head| format!("/*!50003 CREATE*/ /*!50017 DEFINER=`u`@`%`*/ /*!50003 {head}{body}");
            assert_eq!(for_any_database(dumped(typed).as_bytes()), dumped(made).as_bytes(), "{typed}");
            let shown = |head| format!("trigger g | ANSI | CREATE DEFINER=`u`@`%` {head}{body}");
            assert_eq!(without_database(&shown(typed)), shown(made));
        }
    }

    #[test]
    fn every_kind_of_definer_is_replaced() {
        let dump = br#"/*!50017 DEFINER=`a``b`@`10.%`*/ CREATE DEFINER="u"@"h" FUNCTION; DEFINER=`role` SQL SECURITY DEFINER"#;
        let ours = "/*!50017 DEFINER=`$1`@`%`*/ CREATE DEFINER=`$1`@`%` FUNCTION; DEFINER=`$1`@`%` SQL SECURITY DEFINER";
        assert_eq!(acting_as(dump, "$1"), ours.as_bytes());
    }
}
