//! The last bytes of a stream. Knows nothing about where they come from.

use super::{
    TAIL_MAX,
    transcript::{Transcript, redacted},
};
use std::collections::VecDeque;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Keeps the last [`TAIL_MAX`] bytes it was given.
#[derive(Default)]
pub struct Tail {
    bytes: VecDeque<u8>,
    dropped: u64,
    /// Bytes to keep beyond the usual.
    extra: usize,
    /// Gets all of the stream, if that is kept.
    pub transcript: Option<Transcript>,
}

impl Tail {
    /// One that keeps `extra` more bytes.
    pub fn longer(extra: usize) -> Self {
        Self { extra, ..Self::default() }
    }

    pub fn push(&mut self, more: &[u8]) {
        self.bytes.extend(more);
        while self.bytes.len() > TAIL_MAX + self.extra {
            let over = self.bytes.len() - TAIL_MAX - self.extra;
            self.bytes.drain(..over);
            self.dropped += u64::try_from(over).unwrap_or(u64::MAX);
        }
    }

    /// What is kept, as text, with every text of `secrets` blacked out.
    pub fn text(&self, secrets: &[String]) -> String {
        let (front, back) = self.bytes.as_slices();
        let mut text = redacted(&[front, back].concat(), secrets);
        if self.dropped > 0 {
            text.insert_str(0, &format!("[{} bytes before this were not kept]\n", self.dropped));
        }
        text
    }
}

/// Reads a stream to its end, or until it breaks, into a tail that the caller shares.
pub async fn drain(mut stream: impl AsyncRead + Unpin, tail: &std::sync::Mutex<Tail>) {
    // Not in the future itself: it lies inside those of all that wait for it, some of them several times.
    let mut buffer = vec![0_u8; 8192];
    loop {
        match stream.read(&mut buffer).await {
            Ok(0) | Err(_) => return,
            Ok(n) => {
                if let (Ok(mut tail), Some(read)) = (tail.lock(), buffer.get(..n)) {
                    tail.push(read);
                    tail.transcript.iter_mut().for_each(|transcript| transcript.push(read));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_end_is_kept_and_it_says_so() {
        let mut tail = Tail::default();
        tail.push(&vec![b'a'; TAIL_MAX]);
        tail.push(b"the end");
        let text = tail.text(&[]);
        assert!(text.starts_with("[7 bytes before this were not kept]\n"), "{}", &text[..60]);
        assert!(text.ends_with("athe end"));
    }

    #[test]
    fn secrets_are_blacked_out() {
        let mut tail = Tail::default();
        tail.push(b"login lk with hunter2 failed for hunter2");
        assert_eq!(
            tail.text(&["hunter2".into(), String::new()]),
            "login lk with [redacted] failed for [redacted]"
        );
    }
}
