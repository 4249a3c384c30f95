//! Stands on Windows for the program of Linux that has its name without `.exe`: `linux.py` runs that, and this prints and ends as it did.

use std::{
    error::Error,
    io::{self, Read as _, Write as _},
    net::{Shutdown, TcpStream},
};

fn main() -> Result<(), Box<dyn Error>> {
    let mut words: Vec<String> = std::env::vars().map(|(name, value)| format!("{name}={value}")).collect();
    words.push(std::env::current_exe()?.with_extension("").display().to_string());
    words.extend(std::env::args().skip(1));
    let mut linux = TcpStream::connect("127.0.0.1:7439")?;
    linux.write_all(words.join("\0").as_bytes())?;
    linux.shutdown(Shutdown::Write)?;
    let mut answer = String::new();
    linux.read_to_string(&mut answer)?;
    let [code, output, errors] = answer.splitn(3, '\0').collect::<Vec<_>>()[..] else {
        return Err(format!("linux.py answered {answer:?}").into());
    };
    write!(io::stdout(), "{}", output.replace('\n', "\r\n"))?;
    io::stdout().flush()?;
    write!(io::stderr(), "{}", errors.replace('\n', "\r\n"))?;
    std::process::exit(code.parse()?)
}
