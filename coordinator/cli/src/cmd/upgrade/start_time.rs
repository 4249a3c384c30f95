//! `upgrade --at TIME`.

use jiff::{SignedDuration, Timestamp, ToSpan as _, ZonedDateTime, civil};
use lockkeeper_core::{time::LogTime, version::Version, view::StatusView};

/// A trial counts for as long.
const AHEAD_MAX: SignedDuration = SignedDuration::from_hours(7 * 24);

/// Parses the option's value.
pub(super) fn parse(text: &str) -> Result<LogTime, String> {
    parse_at(text, &ZonedDateTime::now())
}

fn parse_at(text: &str, now: &ZonedDateTime) -> Result<LogTime, String> {
    let time = moment(text, now)
        .ok_or("write a time of day such as 02:00, or a date and time such as \"2027-03-14 02:00\"")?;
    let ahead = time.duration_since(now.timestamp());
    if !ahead.is_positive() {
        Err("that time has passed".to_owned())
    } else if ahead > AHEAD_MAX {
        Err("that is more than 7 days ahead, and a trial counts only for so long".to_owned())
    } else {
        Ok(LogTime(time.as_millisecond().unsigned_abs()))
    }
}

fn moment(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    let local =
        |time: civil::DateTime| Some(time.to_zoned_datetime(now.time_zone().clone()).ok()?.timestamp());
    // The parsers take a date for midnight, and "2" or "0200" for a time.
    let (first, _) = text.split_once(':').filter(|(first, _)| !first.is_empty())?;
    if first.len() > 2 {
        return text.parse().ok().or_else(|| local(text.parse().ok()?));
    }
    let digits_only = text.chars().all(|c| c.is_ascii_digit() || c == ':');
    let time: civil::Time =
        format!("{}{text}", "0".repeat(2 - first.len())).parse().ok().filter(|_| digits_only)?;
    let today = local(now.date().to_datetime(time))?;
    if today > now.timestamp() {
        Some(today)
    } else {
        local(now.date().checked_add(1.day()).ok()?.to_datetime(time))
    }
}

/// An agent that would ignore a start time, and start at once.
pub(super) fn too_old(view: &StatusView) -> Option<&str> {
    let first = Version::new("0.4").ok()?;
    let knows = |version: &str| Version::new(version).is_ok_and(|version| version >= first);
    view.members.iter().find(|one| one.enrolled && !knows(&one.agent_version)).map(|one| one.name.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_the_next_one_in_the_local_zone() {
        let zone = jiff::tz::TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = civil::date(2027, 3, 27).at(17, 0, 0, 0).to_zoned_datetime(zone).unwrap();
        let utc = |text| {
            let time = parse_at(text, &now).ok()?;
            Some(Timestamp::from_millisecond(time.0.try_into().unwrap()).unwrap().to_string())
        };
        for (text, wanted) in [
            ("22:30", "2027-03-27T21:30:00Z"),
            ("17:00:01", "2027-03-27T16:00:01Z"),
            // The clocks go forward in this night.
            ("4:00", "2027-03-28T02:00:00Z"),
            ("17:00", "2027-03-28T15:00:00Z"),
            ("2027-03-30 02:00", "2027-03-30T00:00:00Z"),
            ("2027-03-30T02:00Z", "2027-03-30T02:00:00Z"),
            ("2027-03-30T02:00-05:00", "2027-03-30T07:00:00Z"),
        ] {
            assert_eq!(utc(text).as_deref(), Some(wanted), "{text}");
        }
        for text in
            ["", "2", ":30", "25:00", "02:00+05", "2027-03-30", "2027-03-27 16:59", "2027-04-04 02:00"]
        {
            assert_eq!(utc(text), None, "{text}");
        }
    }
}
