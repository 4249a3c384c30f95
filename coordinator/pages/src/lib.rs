//! What people see in a browser, a chat or a mail: the console's page, the report of a rollout, and notices. Made from the views that the command line
//! shows, as elements and text; knows no sockets, and no browser but by the names of its elements.

pub mod actions;
mod cards;
mod console;
pub mod dialog;
mod halts;
mod lanes;
mod message;
mod node;
mod parts;
mod plan;
mod report;

pub use console::{Page, former, personal_sections, sections};
pub use message::Message;
pub use node::{Element, el, printable, says};
pub use report::report;

/// The style sheet of both.
pub const LOOKS: &str = include_str!("looks.css");

/// How a moment, milliseconds since 1970, is written for the reader.
pub type Clock<'a> = &'a dyn Fn(u64) -> String;
