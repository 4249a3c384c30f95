//! The plan as one screen of text.

use super::{
    PlanReport, Ruler,
    table::{Columns, WIDTH, wrap},
};
use crate::{
    plan::{ChangeKey, Strategy},
    time::LogTime,
};
use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Glyphs {
    Unicode,
    Ascii,
}

pub(super) fn text(report: &PlanReport, glyphs: Glyphs) -> String {
    let mut out = String::new();
    let mut say = |line: String| {
        let line = line.trim_end();
        // Rows and rulers begin with a blank, and have their own layout.
        let lines = if line.starts_with(' ') { vec![line.to_owned()] } else { wrap(line, WIDTH) };
        for line in lines {
            out.push_str(&line);
            out.push('\n');
        }
    };
    let strategy = report.strategy.as_str();
    let hops = if report.clean_up {
        "clean-up".to_owned()
    } else if report.reboot {
        "reboot".to_owned()
    } else if report.hops == 0 {
        if report.adopts.is_empty() { "restart".to_owned() } else { "no version change".to_owned() }
    } else if report.hops == 1 {
        "direct upgrade".to_owned()
    } else {
        format!("{} upgrades", report.hops)
    };
    let parent =
        report.parent.as_ref().map_or(String::new(), |parent| format!("   amends {}", parent.short()));
    say(format!(
        "PLAN {}  {}  {} -> {}   {hops}   strategy {strategy}{parent}",
        report.plan.short(),
        report.cluster,
        report.from,
        report.to
    ));
    say(format!(
        "profile {} ({})   as of {}, {} member{}",
        report.profile,
        report.profile_digest.get(..8).unwrap_or_default(),
        utc(report.observed),
        report.members,
        if report.members == 1 { "" } else { "s" }
    ));
    for (at, line) in report.adopts.iter().enumerate() {
        say(format!("{:<8}{line}", if at == 0 { "adopts" } else { "" }));
    }
    say(String::new());
    let columns = Columns::of(report);
    columns.heading().into_iter().for_each(&mut say);
    for line in &report.lines {
        if let Some(ruler) = line.before {
            say(rule(ruler, report, glyphs));
        }
        columns.line(line).into_iter().for_each(&mut say);
    }
    if report.strategy.stops_all_members()
        && !report.lines.iter().any(|l| l.before == Some(Ruler::OutageEnds))
    {
        say(rule(Ruler::OutageEnds, report, glyphs));
    }
    say(String::new());
    match (report.strategy, report.adopts.is_empty()) {
        (_, _) if report.clean_up => {
            say("rollback: none; all this is deleted for good, except for the site's files in a release"
                .to_owned());
            say(format!("approving this makes the upgrade to {} final", report.to));
        }
        (Strategy::Offline, true) => {
            say("rollback before the point of no return (the database is unmodified)".to_owned())
        }
        (Strategy::Rolling, _) => {
            say(format!(
                "rollback on abort: only the drained member; members that are finished stay at {}",
                report.to
            ));
        }
        (Strategy::Offline, false) => {
            say("rollback: none for the database, which was migrated before this plan. Earlier upgrades cannot be rolled back after it".to_owned());
            say("after an abort, drained members stay out of service; confirm that with lockkeeper changes accept"
                .to_owned());
        }
    }
    for line in &report.undo {
        columns.line(line).into_iter().for_each(&mut say);
    }
    if report.point_of_no_return.is_some() {
        let sets = report.sets.join(" ");
        say(format!("rollback after the point of no return: lockkeeper rollback restores backup {sets}"));
        for line in &report.restore {
            columns.line(line).into_iter().for_each(&mut say);
        }
        report.rollback.iter().for_each(|writes| say(format!("rollback {writes}")));
    }
    say(String::new());
    let mut field = |name: &str, values: &[String]| {
        let lines = values.iter().flat_map(|value| wrap(value, WIDTH - 8));
        for (at, line) in lines.enumerate() {
            say(format!("{:<8}{line}", if at == 0 { name } else { "" }));
        }
    };
    field("hold", &report.hold.iter().map(ToString::to_string).collect::<Vec<_>>());
    field("clients", &Vec::from_iter(report.client_wait.map(|wait| wait.to_string())));
    field("order", &report.serial);
    field("serving", &report.floor);
    field("lockout", &report.lockout);
    field("faults", &report.loss);
    field("window", &report.window);
    field("times", &report.times);
    field("trial", &report.tried);
    field("backup", &report.backups);
    field("exclude", &report.exclude);
    field("halts", std::slice::from_ref(&report.stop));
    field("reverts", &[temporary_changes(report)]);
    field("keeps", &report.retention);
    field("needs", std::slice::from_ref(&report.needs));
    let warnings: Vec<String> =
        report.warnings.iter().map(|w| format!("[{}] {}; {}", w.code, w.message, w.help)).collect();
    field("warning", &warnings);
    out
}

fn rule(ruler: Ruler, report: &PlanReport, glyphs: Glyphs) -> String {
    let (light, heavy) = match glyphs {
        Glyphs::Unicode => ('─', '═'),
        Glyphs::Ascii => ('-', '='),
    };
    let (mark, text) = match ruler {
        Ruler::OutageBegins => (light, "outage begins".to_owned()),
        Ruler::PointOfNoReturn => {
            (heavy, "point of no return: from here, rollback restores the backup".to_owned())
        }
        Ruler::OutageEnds => {
            let from = match &report.earlier {
                _ if !report.times.is_empty() => "as rehearsed".to_owned(),
                _ if report.is_timed_by_trial => "partly timed by the trial".to_owned(),
                Some(earlier) => format!("based on {earlier}, not rehearsed"),
                None => "estimated, not rehearsed".to_owned(),
            };
            let about = format!("outage ends: about {} ({from})", report.forecast.outage);
            (light, about)
        }
    };
    let rest = WIDTH.saturating_sub(text.chars().count() + 5);
    format!(" {0}{0} {text} {1}", mark, mark.to_string().repeat(rest))
}

/// `front/n1 n2 n3, n1 n2/service`: keys of one thing are told together.
fn temporary_changes(report: &PlanReport) -> String {
    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    let parts = |key: &'_ ChangeKey| -> (String, String) {
        let (left, right) = key.0.split_once('/').unwrap_or((key.0.as_str(), ""));
        (left.to_owned(), right.to_owned())
    };
    // Every member is stopped.
    let stopped = report.temporary_changes.iter().map(parts).filter(|(_, right)| right == "service");
    let members: BTreeSet<String> = stopped.map(|(member, _)| member).collect();
    for (left, right) in report.temporary_changes.iter().map(parts) {
        // Balancers come as BALANCER/MEMBER, all others as NAME/WORD; the word is what they have in common.
        let (common, own) =
            if members.contains(&right) { (format!("{left}/"), right) } else { (format!("/{right}"), left) };
        match groups.iter_mut().find(|(name, _)| *name == common) {
            Some((_, members)) => members.push(own),
            None => groups.push((common, vec![own])),
        }
    }
    let told = groups.iter().map(|(common, members)| {
        let list = if members.len() > 6 { format!("({} members)", members.len()) } else { members.join(" ") };
        match common.strip_prefix('/') {
            Some("door") => format!("lockout of {list}"),
            Some("service") => format!("stop of {list}"),
            Some(setting) => format!("{setting} of {list}"),
            None => format!("drain of {list} in {}", common.trim_end_matches('/')),
        }
    });
    told.collect::<Vec<_>>().join(", ")
}

/// A log time as `2026-11-20 21:58:04 UTC`.
pub(crate) fn utc(time: LogTime) -> String {
    let seconds = time.0 / 1000;
    let (days, rest) = (seconds / 86_400, seconds % 86_400);
    // Days since 1970 to a date of the Gregorian calendar: years begin in March, so that the leap day comes last.
    let shifted = days + 719_468;
    let era = shifted / 146_097;
    let day_of_era = shifted % 146_097;
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted_month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * shifted_month + 2) / 5 + 1;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    let year = year_of_era + era * 400 + u64::from(month <= 2);
    let (hour, minute, second) = (rest / 3_600, rest / 60 % 60, rest % 60);
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02} UTC")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_right() {
        for (ms, text) in [
            (0, "1970-01-01 00:00:00 UTC"),
            (951_782_400_000, "2000-02-29 00:00:00 UTC"),
            (1_795_212_000_000, "2026-11-20 22:00:00 UTC"),
            (4_107_542_399_000, "2100-02-28 23:59:59 UTC"),
        ] {
            assert_eq!(utc(LogTime(ms)), text);
        }
    }
}
