//! Whether this machine gives the demo's processes the time that they ask for. Knows what the kernel counted, not what
//! they do with it.

use std::{fs, time::Duration};

/// Processor time of some processes: what they had, and how long they stood in line for it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProcessorTime {
    had: Duration,
    waited: Duration,
}

impl ProcessorTime {
    /// Of these processes, all of their threads. One that is gone, or a kernel that does not count, adds nothing.
    pub fn of(pids: impl IntoIterator<Item = u32>) -> Self {
        let mut pace = Self::default();
        for pid in pids {
            let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
            for thread in threads {
                let counted = fs::read_to_string(thread.path().join("schedstat")).unwrap_or_default();
                pace.add(parse(&counted).unwrap_or_default());
            }
        }
        pace
    }

    fn add(&mut self, other: Self) {
        self.had += other.had;
        self.waited += other.waited;
    }

    /// What to say if they waited longer than they worked: the figures are then more this machine's than Lockkeeper's.
    pub fn busy(&self) -> Option<String> {
        (self.waited > self.had).then(|| {
            format!(
                "this machine is busy: the demo's processes had a processor for {} s and waited for one for {} s",
                self.had.as_secs(),
                self.waited.as_secs()
            )
        })
    }
}

/// `/proc/PID/task/TID/schedstat`: nanoseconds on a processor, nanoseconds in line for one, turns.
fn parse(text: &str) -> Option<ProcessorTime> {
    let mut numbers = text.split_ascii_whitespace().map(str::parse);
    let (had, waited) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    Some(ProcessorTime { had: Duration::from_nanos(had), waited: Duration::from_nanos(waited) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_waits_longer_than_it_works_is_on_a_busy_machine() {
        let pace = parse("12000000000 41000000000 977\n").unwrap();
        let told = pace.busy().unwrap();
        assert!(told.ends_with("had a processor for 12 s and waited for one for 41 s"), "{told}");
        assert_eq!(parse("41000000000 12000000000 977\n").unwrap().busy(), None);
        assert_eq!((parse(""), parse("x 1 2"), ProcessorTime::default().busy()), (None, None, None));
    }

    #[test]
    fn the_kernel_counts_this_process() {
        let pace = ProcessorTime::of([std::process::id()]);
        assert!(pace.had > Duration::ZERO, "{pace:?}");
        assert_eq!(ProcessorTime::of([u32::MAX]), ProcessorTime::default());
    }
}
