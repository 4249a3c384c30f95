//! What a database is called while it is kept aside: its own name with something behind it. A server takes names up to a length, so a
//! long one is cut and gets a sign by which it is found again.

/// What of `name` fits into `room` bytes: all of it, or its beginning and its sign.
pub fn within(name: &str, room: usize) -> String {
    if name.len() <= room {
        return name.to_owned();
    }
    let sign = sign(name);
    let end = name.floor_char_boundary(room.saturating_sub(sign.len()));
    format!("{}{sign}", name.get(..end).unwrap_or_default())
}

/// What stands for the end of a name that was cut.
pub fn sign(name: &str) -> String {
    format!("~{}", &blake3::hash(name.as_bytes()).to_hex()[..5])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_name_is_cut_between_letters_and_keeps_its_sign() {
        assert_eq!(within("shop", 4), "shop");
        let name = "größe der bestellungen";
        for room in 6..name.len() {
            let cut = within(name, room);
            assert!(cut.len() <= room && cut.ends_with(&sign(name)), "{room}: {cut}");
        }
        assert_ne!(sign("shop"), sign("shop2"));
    }
}
