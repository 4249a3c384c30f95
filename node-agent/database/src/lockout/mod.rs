//! What all lockout methods share. Pure rules and small files; knows no engine and opens no connection.

pub mod captured;
pub mod judge;
pub mod ledger;
pub mod login;
pub mod mint;
pub mod native;
pub mod principals;
pub mod salted;
pub mod scram;
pub mod sessions;
