//! Real agents on loopback, in one program.

mod access;
mod certificates;
mod console;
mod joining;
mod late_stop;
mod maria;
mod night;
mod people;
mod records;
mod refusals;
mod upgrader;
mod voters;
