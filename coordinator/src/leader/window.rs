//! How a maintenance window stands at some moment: the wall clock and the rules of time zones, which the core knows
//! nothing of. Decides nothing.

use jiff::{Timestamp, ToSpan as _, ZonedDateTime, civil::Date, tz::TimeZone};
use lockkeeper_core::{
    cluster::{DayTime, Window, window::zone_data},
    rollout::{Hours, State},
    time::Millis,
};

/// Days looked at from yesterday on: a change of the clocks may swallow a short window whole, on one night.
const DAYS: i64 = 4;

pub fn of(state: &State) -> Option<&Window> {
    state.rollout.as_ref()?.plan.policy.window.as_ref()
}

/// How a window stands at a wall-clock time, in milliseconds since 1970.
pub fn hours(window: &Window, wall_ms: u64) -> Hours {
    match look(window, wall_ms) {
        Ok(hours) => hours,
        Err(error) => Hours::Unsure { why: format!("{}: {error}", window.tz) },
    }
}

fn look(window: &Window, wall_ms: u64) -> Result<Hours, jiff::Error> {
    // The host's rules are newer than this build's, where it has any.
    let zone = TimeZone::get(&window.tz)
        .or_else(|_| TimeZone::tzif(&window.tz, zone_data(&window.tz).unwrap_or_default()))?;
    let now =
        Timestamp::from_millisecond(i64::try_from(wall_ms).unwrap_or(i64::MAX))?.to_zoned_datetime(zone);
    let left = |until: &ZonedDateTime| {
        let ms = until.timestamp().as_millisecond().saturating_sub(now.timestamp().as_millisecond());
        Millis(u64::try_from(ms).unwrap_or(0))
    };
    let mut open = None;
    for day in -1..DAYS {
        let day = now.date().checked_add(day.days())?;
        let start = at(day, window.start, &now)?;
        let end = following(day, window.start, window.end, &now)?;
        if end <= now || end <= start {
            continue;
        }
        if start > now {
            let again = left(&start);
            return Ok(open.map_or(Hours::Closed { again }, |(left, begin)| Hours::Open {
                left,
                begin,
                again,
            }));
        }
        let last = window.last_start.map(|last| following(day, window.start, last, &now)).transpose()?;
        open = Some((left(&end), left(&last.unwrap_or(end))));
    }
    Ok(Hours::Unsure { why: format!("the window {window} does not open within {DAYS} days") })
}

/// When the clocks show `time` next after `start` on `day`.
fn following(
    day: Date,
    start: DayTime,
    time: DayTime,
    now: &ZonedDateTime,
) -> Result<ZonedDateTime, jiff::Error> {
    at(if time > start { day } else { day.checked_add(1.day())? }, time, now)
}

/// A time of day on a day; one that the clocks skip is as much later, one that comes twice is the first.
fn at(day: Date, time: DayTime, now: &ZonedDateTime) -> Result<ZonedDateTime, jiff::Error> {
    let (hour, minute) = (time.hour() as i8, time.minute() as i8);
    day.at(hour, minute, 0, 0).to_zoned_datetime(now.time_zone().clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(start: &str, end: &str, last_start: Option<&str>) -> Window {
        let at = |text| DayTime::parse(text).unwrap_or_else(|e| panic!("{e}"));
        Window { tz: "Europe/Vienna".into(), start: at(start), end: at(end), last_start: last_start.map(at) }
    }

    /// `left/begin/again` in minutes, or `again` alone while the window is closed.
    fn told(window: &Window, utc: &str) -> String {
        let moment: Timestamp = utc.parse().unwrap_or_else(|e| panic!("{e}"));
        let minutes = |ms: Millis| ms.0 / 60_000;
        match hours(window, moment.as_millisecond() as u64) {
            Hours::Open { left, begin, again } => {
                format!("{}/{}/{}", minutes(left), minutes(begin), minutes(again))
            }
            Hours::Closed { again } => minutes(again).to_string(),
            Hours::Unsure { why } => why,
        }
    }

    #[test]
    fn a_window_stands_as_the_clocks_of_its_place_show() {
        let overnight = window("22:00", "05:00", Some("01:30"));
        for (utc, wanted) in [
            // Winter: an hour ahead of UTC.
            ("2026-11-20T20:59:00Z", "1"),
            ("2026-11-20T21:00:00Z", "420/210/1440"),
            ("2026-11-20T23:30:00Z", "270/60/1290"),
            ("2026-11-21T00:30:00Z", "210/0/1230"),
            ("2026-11-21T03:59:00Z", "1/0/1021"),
            ("2026-11-21T04:00:00Z", "1020"),
            // Summer: two.
            ("2026-07-01T20:00:00Z", "420/210/1440"),
            // The night of 29 March has an hour less, that of 25 October one more.
            ("2026-03-28T21:00:00Z", "360/210/1380"),
            ("2026-10-24T20:00:00Z", "480/210/1500"),
        ] {
            assert_eq!(told(&overnight, utc), wanted, "{utc}");
        }
    }

    #[test]
    fn a_window_that_the_clocks_skip_opens_the_next_night() {
        let short = window("02:00", "03:00", None);
        assert_eq!(told(&short, "2026-03-28T01:30:00Z"), "30/30/2790");
        assert_eq!(told(&short, "2026-03-29T00:30:00Z"), "1410");
        // And where they show it twice, it is open all the time.
        assert_eq!(told(&short, "2026-10-25T00:00:00Z"), "120/120/1500");
    }

    #[test]
    fn a_day_window_and_one_without_a_last_start() {
        let day = window("08:00", "12:00", None);
        assert_eq!(told(&day, "2026-11-20T06:00:00Z"), "60");
        assert_eq!(told(&day, "2026-11-20T08:00:00Z"), "180/180/1380");
        assert_eq!(told(&day, "2026-11-20T11:00:00Z"), "1200");
    }
}
