//! What all lockout methods share. Pure rules and small files; knows no engine and opens no connection.

pub mod captured;
pub mod fencing_table;
pub mod grant_secrets;
pub mod login;
pub mod native;
pub mod principals;
pub mod salted;
pub mod schema_state;
pub mod scram;
pub mod sessions;
