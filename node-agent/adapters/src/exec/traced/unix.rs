//! Tracing with ptrace. Processes stop only at `fork`, `exec` and signals, not at other system calls.

use super::{Call, Skips};
use crate::{exec::blocking::ask, spawn::blocking};
use lockkeeper_core::wording;
use nix::{
    sys::{
        ptrace::{self, Event, Options},
        signal::Signal,
        wait::WaitPidFlag,
    },
    unistd::Pid,
};
use rustix::{io::Errno, process::WaitOptions};
use std::{
    collections::BTreeSet,
    ffi::c_long,
    fs,
    io::{self, Read as _, Write as _},
    os::unix::process::ExitStatusExt as _,
    process::{ExitStatus, Stdio},
};

const EXEC: i32 = Event::PTRACE_EVENT_EXEC as i32;
const NEW_THREAD: i32 = Event::PTRACE_EVENT_CLONE as i32;

/// Runs a command whose output is this process's. It is killed if this process dies, so it never goes on untraced.
pub(crate) fn run(argv: &[&str], skips: Skips<'_>) -> io::Result<()> {
    // A thread of its own has no other children to wait for.
    let ended = std::thread::scope(|scope| scope.spawn(|| follow(start(argv)?, skips)).join());
    match ended.map_err(|_| io::Error::other("the tracer panicked"))?? {
        status if status.success() => Ok(()),
        status => Err(io::Error::other(format!("{} failed ({status})", wording::command(argv)))),
    }
}

fn start(argv: &[&str]) -> io::Result<Pid> {
    let once_attached = ["sh", "-c", "read -r line && exec \"$@\" </dev/null", "sh"];
    let mut child = blocking::clean(&[&once_attached, argv].concat())?.stdin(Stdio::piped()).spawn()?;
    let pid = Pid::from_raw(child.id().cast_signed());
    let options = Options::PTRACE_O_TRACEFORK
        | Options::PTRACE_O_TRACEVFORK
        | Options::PTRACE_O_TRACECLONE
        | Options::PTRACE_O_TRACEEXEC
        | Options::PTRACE_O_EXITKILL;
    if let Err(error) = ptrace::seize(pid, options) {
        child.wait()?;
        return Err(io::Error::other(format!("ptrace: {error}")));
    }
    child.stdin.take().map_or(Ok(()), |mut input| input.write_all(b"\n"))?;
    Ok(pid)
}

/// Follows the command to its end, then detaches from what it has left in the background.
fn follow(command: Pid, skips: Skips<'_>) -> io::Result<ExitStatus> {
    let flags = WaitPidFlag::__WALL | WaitPidFlag::__WNOTHREAD;
    let (mut traced, mut ended) = (BTreeSet::new(), None);
    loop {
        // nix's own `wait` loses the process that got a real-time signal.
        let (pid, status) =
            match rustix::process::wait(WaitOptions::from_bits_retain(flags.bits().cast_unsigned())) {
                Ok(Some((pid, status))) => (Pid::from_raw(pid.as_raw_nonzero().get()), status),
                Ok(None) | Err(Errno::INTR) => continue,
                Err(error) => return ended.ok_or(error.into()),
            };
        let Some(number) = status.stopping_signal() else {
            traced.remove(&pid);
            if pid == command {
                ended = Some(ExitStatus::from_raw(status.as_raw()));
                for left in &traced {
                    let _may_have_ended = ptrace::interrupt(*left);
                }
            }
            continue;
        };
        let event = status.as_raw() >> 16;
        if event == EXEC
            && let Ok(call) = call(pid)
            && skips(&call)?
        {
            exit_at_once(pid)?;
        }
        let signal = Signal::try_from(number).ok().filter(|_| event == 0);
        // nix cannot pass real-time signals on, and the C library sends them between threads. Shells, su and sudo use neither.
        let is_real_time = event == 0 && signal.is_none();
        let has_threads = (traced.insert(pid) && is_thread(pid)) || (event == NEW_THREAD && pid != command);
        let _may_have_been_killed = if ended.is_some() || has_threads || is_real_time {
            traced.remove(&pid);
            ptrace::detach(pid, signal)
        } else {
            ptrace::cont(pid, signal)
        };
        if is_real_time {
            let _may_have_ended = ask(&["sh", "-c", &format!("kill -{number} {pid}")]);
        }
    }
}

fn is_thread(pid: Pid) -> bool {
    fs::read_to_string(format!("/proc/{pid}/status"))
        .is_ok_and(|status| !status.contains(&format!("\nTgid:\t{pid}\n")))
}

fn call(pid: Pid) -> io::Result<Call> {
    let line = fs::read(format!("/proc/{pid}/cmdline"))?;
    Ok(Call {
        executable: fs::read_link(format!("/proc/{pid}/exe"))?,
        argv: String::from_utf8_lossy(&line).split_terminator('\0').map(str::to_owned).collect(),
        directory: fs::read_link(format!("/proc/{pid}/cwd"))?,
    })
}

/// Writes `exit(0)` over the first instructions, as a debugger sets a breakpoint: in this process's memory only.
fn exit_at_once(pid: Pid) -> io::Result<()> {
    let mut elf_header = [0; 20];
    fs::File::open(format!("/proc/{pid}/exe"))?.read_exact(&mut elf_header)?;
    let mut code = match u16::from_le_bytes([elf_header[18], elf_header[19]]) {
        // x86-64: xor edi, edi; push 60; pop rax; syscall
        62 => vec![0x31, 0xff, 0x6a, 0x3c, 0x58, 0x0f, 0x05],
        // AArch64: mov x0, 0; mov x8, 93; svc 0
        183 => [0xd280_0000_u32, 0xd280_0ba8, 0xd400_0001].map(u32::to_le_bytes).concat(),
        other => {
            return Err(io::Error::other(format!("a program for ELF machine {other} cannot be skipped")));
        }
    };
    // This request returns only when the process has left the processor; until then the file below says "running".
    ptrace::getevent(pid)?;
    let registers = fs::read_to_string(format!("/proc/{pid}/syscall"))?;
    let counter = registers.trim().rsplit("0x").next().unwrap_or_default();
    let start = usize::from_str_radix(counter, 16).map_err(io::Error::other)?;
    const WORD: usize = size_of::<c_long>();
    code.resize(code.len().next_multiple_of(WORD), 0);
    for (nth, word) in code.as_chunks::<WORD>().0.iter().enumerate() {
        ptrace::write(
            pid,
            std::ptr::without_provenance_mut(start + nth * WORD),
            c_long::from_ne_bytes(*word),
        )?;
    }
    Ok(())
}
