//! Where a database session comes from.

use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// Where a database session comes from, as the server tells it: an IP address, or `local` for a socket on its host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientAddress(String);

impl ClientAddress {
    /// The text that sessions are compared with.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ClientAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a client address; allowed: the IP address shown for the unknown client, or `local`")]
pub struct ClientAddressError(String);

impl FromStr for ClientAddress {
    type Err = ClientAddressError;
    fn from_str(text: &str) -> Result<Self, ClientAddressError> {
        if text == "local" {
            return Ok(Self(text.to_owned()));
        }
        // One spelling, because the server has one.
        text.parse::<IpAddr>().map(|ip| Self(ip.to_string())).map_err(|_| ClientAddressError(text.to_owned()))
    }
}
