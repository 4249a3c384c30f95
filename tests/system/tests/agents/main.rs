//! Real agents on loopback, in one program.

mod access;
mod advice;
mod balancers;
mod bench;
mod certificates;
mod console;
mod galera;
mod joining;
mod large_group;
mod late_stop;
mod maria;
mod no_query;
mod notices;
mod observed;
mod output;
mod people;
mod records;
mod refusals;
mod retention;
mod rollback;
mod together;
mod trial_rollback;
mod unattended;
mod upgrade;
mod upgrader;
mod voters;
