//! The sweeps as the group `simulation` of `tests/run` plays them: `LOCKKEEPER_SHORT_RUN=1`.

fn is_short() -> bool {
    std::env::var_os("LOCKKEEPER_SHORT_RUN").is_some_and(|value| value == "1")
}

pub fn seeds(all: u64) -> u64 {
    if is_short() { all / 4 } else { all }
}

/// How many seeds must take a path, if `of_all` must in a whole run. A quarter of a rare path's seeds may be very few.
pub fn taken_min(of_all: usize) -> usize {
    if is_short() { 1 } else { of_all }
}
