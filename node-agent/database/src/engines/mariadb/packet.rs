//! As much of MariaDB's protocol as the relay and the tunnel have to read.

use std::io;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The longest body; one that is so long goes on in the next packet.
const FULL: usize = 0xff_ffff;

/// What both sides say that they can do.
const WITH_DATABASE: u32 = 1 << 3;
const PROTOCOL_41: u32 = 1 << 9;
const ENCRYPTED: u32 = 1 << 11;
const COUNTED_PROOF: u32 = 1 << 15;
const NAMES_PLUGIN: u32 = 1 << 19;
/// What would keep a relay from reading statements: compression by zlib and zstd, and MySQL's query attributes.
const OPAQUE: u32 = 1 << 5 | 1 << 26 | 1 << 27;

/// `caching_sha2_password` has accepted the proof; the server's verdict follows.
pub const PASSWORD_CACHED: [u8; 2] = [1, 3];
/// It asks for the password itself.
pub const PASSWORD_WANTED: [u8; 2] = [1, 4];

/// The fixed part of a client's first packet, in bytes. It begins with what the client can do.
const FIXED: usize = 32;

#[derive(Debug)]
pub struct Packet {
    /// Its place in one exchange.
    pub number: u8,
    pub body: Vec<u8>,
}

impl Packet {
    pub async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let [low, middle, high, number] = from.read_u32_le().await?.to_le_bytes();
        let mut body = vec![0; usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low)];
        from.read_exact(&mut body).await?;
        Ok(Self { number, body })
    }

    /// Sends it at once.
    pub async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let [low, middle, high, ..] = self.body.len().to_le_bytes();
        to.write_all(&[&[low, middle, high, self.number][..], &self.body].concat()).await?;
        to.flush().await
    }

    /// Whether the next one belongs to it.
    pub fn is_full(&self) -> bool {
        self.body.len() == FULL
    }

    /// Replaces the body, unless the old or the new one needs a second packet. Returns whether it did.
    pub fn replace(&mut self, body: Vec<u8>) -> bool {
        let fits = !self.is_full() && body.len() < FULL;
        if fits {
            self.body = body;
        }
        fits
    }

    /// Whether it ends a log-in well.
    pub fn is_ok(&self) -> bool {
        self.body.first() == Some(&0)
    }

    /// Number and text, if it is an error.
    pub fn error(&self) -> Option<(u16, String)> {
        let (code, rest) = self.body.strip_prefix(&[0xff])?.split_first_chunk()?;
        // Five letters for the kind of error stand before the text.
        let text = rest.strip_prefix(b"#").and_then(|rest| rest.get(5..)).unwrap_or(rest);
        Some((u16::from_le_bytes(*code), String::from_utf8_lossy(text).into_owned()))
    }

    /// The answer to this log-in, as the server would refuse it.
    pub fn refusal(&self, why: &str) -> Self {
        let text = format!("#28000a trial of Lockkeeper refuses this session: {why}");
        let body = [&[0xff][..], &1045_u16.to_le_bytes(), text.as_bytes()].concat();
        Self { number: self.number.wrapping_add(1), body }
    }

    /// The twenty random bytes of a server's greeting, which stand in two parts behind its version.
    pub fn challenge(&self) -> Option<Vec<u8>> {
        let (_, rest) = text(&self.body)?;
        Some([rest.get(4..12)?, rest.get(31..43)?].concat())
    }

    /// Plugin and challenge, if the server asks for another way to authenticate.
    pub fn plugin_switch(&self) -> Option<(Vec<u8>, &[u8])> {
        let (plugin, rest) = text(self.body.strip_prefix(&[0xfe])?)?;
        Some((plugin, rest.get(..20)?))
    }

    /// Whether this first packet of a client only asks for TLS.
    pub fn asks_for_tls(&self) -> bool {
        self.body.len() == FIXED
            && self.body.first_chunk().is_some_and(|can| u32::from_le_bytes(*can) & ENCRYPTED != 0)
    }

    /// The log-in that follows it, as it would be sent without TLS.
    pub fn without_tls(mut self) -> Self {
        if let Some(can) = self.body.first_chunk_mut() {
            *can = (u32::from_le_bytes(*can) & !ENCRYPTED).to_le_bytes();
        }
        self
    }

    /// Where a server's greeting says what it can do.
    fn offer_at(&self) -> Option<usize> {
        // Behind the version's text: its end, the session's number, eight bytes of the challenge and an empty one.
        self.body.iter().position(|byte| *byte == 0).filter(|_| self.error().is_none()).map(|end| end + 14)
    }

    /// Whether this greeting of a server offers TLS.
    pub fn offers_tls(&self) -> bool {
        let lower_half = self.offer_at().and_then(|at| self.body.get(at..)?.first_chunk());
        lower_half.is_some_and(|half| u32::from(u16::from_le_bytes(*half)) & ENCRYPTED != 0)
    }

    /// Takes compression out of a server's greeting, and encryption unless the relay has `tls`.
    pub fn limit_offer(&mut self, tls: bool) {
        // Character set and status stand between the two halves.
        if let Some([low, high, _, _, _, third, fourth]) =
            self.offer_at().and_then(|at| self.body.get_mut(at..)?.first_chunk_mut())
        {
            let offered = u32::from_le_bytes([*low, *high, *third, *fourth]);
            [*low, *high, *third, *fourth] =
                (offered & !(OPAQUE | if tls { 0 } else { ENCRYPTED })).to_le_bytes();
        }
    }
}

/// A client's first packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hello {
    can: u32,
    fixed: Vec<u8>,
    pub user: Vec<u8>,
    /// With its length.
    proof: Vec<u8>,
    pub database: Option<Vec<u8>>,
    rest: Vec<u8>,
}

impl Hello {
    /// None for a wish for encryption, and for what no client of the last twenty years sends.
    pub fn read(body: &[u8]) -> Option<Self> {
        let (fixed, rest) = body.split_at_checked(FIXED)?;
        let (can, fixed) = fixed.split_first_chunk()?;
        let can = u32::from_le_bytes(*can);
        if can & (PROTOCOL_41 | COUNTED_PROOF | ENCRYPTED) != PROTOCOL_41 | COUNTED_PROOF {
            return None;
        }
        let (user, rest) = text(rest)?;
        // Lengths from 251 on are written in another way, and no proof of a password is so long.
        let length = *rest.first().filter(|length| **length < 251)?;
        let (proof, rest) = rest.split_at_checked(1 + usize::from(length))?;
        let (database, rest) = match can & WITH_DATABASE {
            0 => (None, rest),
            _ => text(rest).map(|(name, rest)| (Some(name), rest))?,
        };
        Some(Self {
            can: can & !OPAQUE,
            fixed: fixed.to_vec(),
            user,
            proof: proof.to_vec(),
            database,
            rest: rest.to_vec(),
        })
    }

    /// Makes it one that is sent encrypted, and answers the wish for that.
    pub fn encrypted(&mut self) -> Vec<u8> {
        self.can |= ENCRYPTED;
        [&self.can.to_le_bytes()[..], &self.fixed].concat()
    }

    /// Makes it that of another login, with a proof by `mysql_native_password`.
    pub fn log_in_as(&mut self, user: &str, proof: &[u8; 20]) {
        (self.user, self.proof) = (user.into(), [&[20][..], proof].concat());
        if let Some((_, attributes)) = text(&self.rest).filter(|_| self.can & NAMES_PLUGIN != 0) {
            self.rest = [b"mysql_native_password\0", attributes].concat();
        }
    }

    pub fn bytes(&self) -> Vec<u8> {
        let database = self.database.as_ref().map(|name| [name, &[0][..]].concat()).unwrap_or_default();
        [&self.can.to_le_bytes()[..], &self.fixed, &self.user, &[0], &self.proof, &database, &self.rest]
            .concat()
    }
}

/// A text up to its zero, and what follows.
fn text(bytes: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let (text, rest) = bytes.split_at_checked(bytes.iter().position(|byte| *byte == 0)?)?;
    Some((text.to_vec(), rest.get(1..)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_hello_is_passed_on_as_it_came_or_not_at_all(can: u32, rest in prop::collection::vec(0_u8..6, 0..80)) {
            let can = (can | PROTOCOL_41 | COUNTED_PROOF) & !(ENCRYPTED | OPAQUE);
            let body = [&can.to_le_bytes()[..], &rest].concat();
            if let Some(hello) = Hello::read(&body) {
                prop_assert_eq!(hello.bytes(), body);
            }
        }

        #[test]
        fn whatever_a_server_greets_with_keeps_its_length(body: Vec<u8>) {
            let mut packet = Packet { number: 0, body: body.clone() };
            packet.limit_offer(false);
            prop_assert_eq!(packet.body.len(), body.len());
        }
    }
}
