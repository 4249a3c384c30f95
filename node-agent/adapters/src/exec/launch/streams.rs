//! The output of a transient unit. systemd opens it by name, and SELinux lets it append to few files, but to any pipe.

use rustix::fs::{FileType, Mode, fchmod, fstat};
use std::{
    fs::File,
    io::{self, PipeWriter},
    os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, RawFd},
    sync::mpsc::{Receiver, Sender, channel},
    time::Duration,
};

/// How long a process that has outlived its unit may keep a pipe open.
const DRAIN_WITHIN: Duration = Duration::from_secs(5);

/// This process's standard output and error, each through a pipe if it is a file.
pub(super) struct Streams {
    descriptors: [RawFd; 2],
    writers: Vec<PipeWriter>,
    /// Nothing is sent. It is disconnected once all has been copied.
    copying: Receiver<()>,
}

impl Streams {
    /// Starts threads, which get the caller's signal mask.
    pub(super) fn open() -> io::Result<Self> {
        let ((copies, copying), mut writers) = (channel(), Vec::new());
        let (output, error) = (io::stdout(), io::stderr());
        let mut through_pipe = |stream: BorrowedFd<'_>| -> io::Result<RawFd> {
            if FileType::from_raw_mode(fstat(stream)?.st_mode) != FileType::RegularFile {
                return Ok(stream.as_raw_fd());
            }
            let writer = pipe_to(stream.try_clone_to_owned()?.into(), copies.clone())?;
            let descriptor = writer.as_raw_fd();
            writers.push(writer);
            Ok(descriptor)
        };
        let first = through_pipe(output.as_fd())?;
        let file = |stream| fstat(stream).map(|found| (found.st_dev, found.st_ino));
        // One pipe keeps the order of the lines.
        let is_same = file(output.as_fd())? == file(error.as_fd())?;
        let second = if is_same { first } else { through_pipe(error.as_fd())? };
        Ok(Self { descriptors: [first, second], writers, copying })
    }

    /// For `systemd-run`.
    pub(super) fn arguments(&self) -> impl Iterator<Item = String> {
        ["Output", "Error"].into_iter().zip(self.descriptors).map(|(stream, descriptor)| {
            format!("--property=Standard{stream}=append:/proc/{}/fd/{descriptor}", std::process::id())
        })
    }

    /// Waits for the rest, once the unit has ended.
    pub(super) fn close(self) {
        drop(self.writers);
        let _disconnected_or_late = self.copying.recv_timeout(DRAIN_WITHIN);
    }
}

fn pipe_to(mut file: File, copies: Sender<()>) -> io::Result<PipeWriter> {
    let (mut reader, writer) = io::pipe()?;
    // The command may open /dev/stdout.
    fchmod(&writer, Mode::from_raw_mode(0o622))?;
    std::thread::Builder::new().spawn(move || {
        let _until_the_end = copies;
        // A full disk must not make the command wait.
        if copy(&mut reader, &mut file).is_err() {
            let _discarded = copy(&mut reader, &mut io::sink());
        }
    })?;
    Ok(writer)
}

/// Unlike `io::copy` it does not splice, which would hold the file's lock while it waits.
fn copy(from: &mut impl io::Read, to: &mut impl io::Write) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            length => to.write_all(&buffer[..length])?,
        }
    }
}
