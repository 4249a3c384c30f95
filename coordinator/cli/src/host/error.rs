//! What went wrong on a host, for people.

use crate::error::CliError;
use lockkeeper_setup::Host;

#[derive(Debug)]
pub struct HostError {
    code: &'static str,
    pub text: String,
}

impl HostError {
    pub fn new(host: &Host, doing: &str, said: &str) -> Self {
        Self::on(host.name.as_str(), doing, said)
    }

    pub fn on(host: &str, doing: &str, said: &str) -> Self {
        let said = match said.trim() {
            "" => "no output",
            said => said,
        };
        // What programs say has lines; below each other they stay readable.
        let said = said.replace('\n', "\n    ");
        Self { code: "LK7302", text: format!("{host}: cannot {doing}: {said}") }
    }

    pub fn code(self, code: &'static str) -> Self {
        Self { code, ..self }
    }
}

impl From<HostError> for CliError {
    fn from(error: HostError) -> Self {
        CliError::Setup { code: error.code, text: error.text }
    }
}

/// Gives every answer, or all that went wrong: four hosts with one fault each are no four runs.
pub fn together<T>(answers: Vec<Result<T, HostError>>) -> Result<Vec<T>, HostError> {
    let (mut good, mut bad) = (Vec::new(), Vec::new());
    for answer in answers {
        match answer {
            Ok(answer) => good.push(answer),
            Err(error) => bad.push(error),
        }
    }
    let Some(first) = bad.first() else { return Ok(good) };
    let text = bad.iter().map(|error| error.text.as_str()).collect::<Vec<_>>().join("\n  ");
    Err(HostError { code: first.code, text })
}
