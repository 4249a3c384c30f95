//! A log-in by hand, packet by packet, that can stop in the middle.

use super::bed::{is_mysql, pick};
use sha1::{Digest, Sha1};
use std::{
    io::{Read, Write},
    net::TcpStream,
};

/// Protocol 4.1, its password exchange and plugins, a database, long flags.
const ABILITIES: u32 = 0x200 | 0x8000 | 0x8_0000 | 0x8 | 0x1;

/// A connection whose client has said who it is, and was asked for another proof than it gave.
pub struct LogIn {
    stream: TcpStream,
    sequence: u8,
    challenge: Vec<u8>,
}

impl LogIn {
    /// Up to the server's question: the client names a plugin that the account does not have.
    pub fn begin(port: u16, user: &str) -> Self {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let (greeting, _) = read(&mut stream).unwrap();
        let mut answer = ABILITIES.to_le_bytes().to_vec();
        answer.extend((1_u32 << 24).to_le_bytes());
        answer.push(45);
        answer.extend([0; 23]);
        answer.extend(user.as_bytes());
        answer.extend([0, 20]);
        answer.extend([b'x'; 20]);
        answer.extend(b"appdb\0client_ed25519\0");
        write(&mut stream, greeting + 1, &answer);
        let (sequence, question) = read(&mut stream).unwrap();
        assert_eq!(question[0], 0xfe, "the server did not ask for another plugin: {question:?}");
        let plugin_end = question.iter().skip(1).position(|byte| *byte == 0).unwrap() + 2;
        let challenge = question[plugin_end..plugin_end + 20].to_vec();
        Self { stream, sequence, challenge }
    }

    fn sha2_proof(&self, password: &str) -> Vec<u8> {
        let hash = |bytes: &[u8]| <sha2::Sha256 as sha2::Digest>::digest(bytes).to_vec();
        let once = hash(password.as_bytes());
        let mask = hash(&[hash(&once), self.challenge.clone()].concat());
        once.iter().zip(mask).map(|(a, b)| a ^ b).collect()
    }

    /// Gives the right proof. Answers whether it can ask something then.
    pub fn finish(&mut self, password: &str) -> bool {
        let once = Sha1::digest(password);
        let mut mixed = Sha1::new();
        mixed.update(&self.challenge);
        mixed.update(Sha1::digest(once));
        let proof: Vec<u8> = once.iter().zip(mixed.finalize()).map(|(a, b)| a ^ b).collect();
        let proof = pick(proof, self.sha2_proof(password));
        write(&mut self.stream, self.sequence + 1, &proof);
        // MySQL first says that it has found the password in its cache.
        if is_mysql() && read(&mut self.stream).is_none_or(|(_, answer)| answer != [1, 3]) {
            return false;
        }
        if !matches!(read(&mut self.stream), Some((_, answer)) if answer[0] == 0) {
            return false;
        }
        write(&mut self.stream, 0, b"\x03select 1");
        matches!(read(&mut self.stream), Some((_, answer)) if answer[0] == 1)
    }
}

/// `None` when the server has hung up.
fn read(stream: &mut TcpStream) -> Option<(u8, Vec<u8>)> {
    let mut head = [0; 4];
    stream.read_exact(&mut head).ok()?;
    let mut body = vec![0; u32::from_le_bytes([head[0], head[1], head[2], 0]) as usize];
    stream.read_exact(&mut body).ok()?;
    Some((head[3], body))
}

fn write(stream: &mut TcpStream, sequence: u8, body: &[u8]) {
    let mut packet = (body.len() as u32).to_le_bytes();
    packet[3] = sequence;
    // Who was thrown out may be unable to write; that is what the tests look for.
    let _gone = stream.write_all(&[&packet[..], body].concat());
}
