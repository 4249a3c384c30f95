//! Points in time as databases write them, for comparing: `2026-11-28T15:20:00.123+01:00`, with or without the end.

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// Seconds since 1970, of UTC if `zoned`, else of somebody's local time.
    pub seconds: i64,
    /// Whether the text says which zone.
    pub zoned: bool,
}

/// None for anything else.
pub fn read(text: &str) -> Option<Moment> {
    let text = text.trim();
    // A date alone, or one without seconds, is nothing that a database writes into such a column.
    text.get(16..17).filter(|between| *between == ":")?;
    if let Ok(at) = text.parse::<Timestamp>() {
        return Some(Moment { seconds: at.as_second(), zoned: true });
    }
    let local: DateTime = text.parse().ok()?;
    let seconds = TimeZone::UTC.to_timestamp(local).ok()?.as_second();
    Some(Moment { seconds, zoned: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_several_manners_are_the_same_moment() {
        let at = |text: &str| read(text).map(|m| (m.seconds, m.zoned));
        assert_eq!(at("1970-01-01T00:00:00Z"), Some((0, true)));
        assert_eq!(at("2026-11-28T15:20:00Z"), Some((1_795_879_200, true)));
        assert_eq!(at("2026-11-28 16:20:00.123456+01"), at("2026-11-28T15:20:00Z"));
        assert_eq!(at("2026-11-28T09:50:00-05:30"), at("2026-11-28T15:20:00Z"));
        assert_eq!(at("2024-02-29 00:00:00"), Some((1_709_164_800, false)));
        for strange in
            ["", "yesterday", "28/11/26 15:20", "2026-13-01T00:00:00Z", "2026-11-28", "2026-11-28T15:20"]
        {
            assert_eq!(at(strange), None, "{strange}");
        }
    }
}
