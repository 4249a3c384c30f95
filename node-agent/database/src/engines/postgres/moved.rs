//! Whether a server is the one that was known, by where it is. A copy has all else in common with it.

/// `known` and `now` are an address with its port, and a fingerprint of the host, which may be unknown. One host may be reached
/// by several addresses, and reads its own name otherwise than its clients; another port is another server.
pub(super) fn has_moved(known: (&str, &str), now: (&str, &str)) -> bool {
    let port = |address: &str| address.rsplit_once(':').map(|(_, port)| port.to_owned());
    if known.1.is_empty() || now.1.is_empty() {
        return known.0 != now.0;
    }
    known.1 != now.1 || port(known.0) != port(now.0)
}

#[cfg(test)]
mod tests {
    use super::has_moved;

    #[test]
    fn a_host_may_have_several_addresses_and_a_copy_is_another_host_or_port() {
        let known = ("10.0.0.9:5432", "host");
        for (now, moved) in [
            (("10.0.0.9:5432", "host"), false),
            (("127.0.1.1:5432", "host"), false),
            (("local:5432", "host"), false),
            (("10.0.0.9:5433", "host"), true),
            (("10.0.0.9:5432", "other"), true),
            // Whose host cannot be told is known by its address alone.
            (("10.0.0.9:5432", ""), false),
            (("127.0.1.1:5432", ""), true),
        ] {
            assert_eq!(has_moved(known, now), moved, "{now:?}");
            assert_eq!(has_moved(now, known), moved, "{now:?}");
        }
    }
}
