//! What a properties file says, as Java reads it: `=`, `:` or a blank separates, the last of two equal keys wins.

use lockkeeper_core::decode::{self, BYTE_ORDER_MARK, NotText};
use std::collections::BTreeMap;

/// The file with these values. A setting on one line is changed where it stands, and any other is added at the end.
pub(crate) fn with_values(file: &[u8], values: &BTreeMap<String, String>) -> Result<Vec<u8>, NotText> {
    let says = |text: &[u8], key: &str| read(&decode::lossy(text)).remove(key);
    let mut text = decode::editable(file)?;
    for (key, value) in values {
        if says(&text, key).as_ref() == Some(value) {
            continue;
        }
        let setting = format!("{}={}", escaped(key, "=: #!"), escaped(value, ""));
        let mut lines = Vec::from_iter(text.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec));
        // Java takes a byte-order mark for a part of the first key.
        let mark = BYTE_ORDER_MARK.to_string();
        let is_alone =
            |line: &[u8]| !line.trim_ascii_end().ends_with(b"\\") && !line.starts_with(mark.as_bytes());
        if let Some(line) =
            lines.iter_mut().rfind(|line| says(line, key).is_some()).filter(|line| is_alone(line))
        {
            let end = line.iter().position(|byte| b"\r\n".contains(byte)).unwrap_or(line.len());
            line.splice(..end, setting.bytes());
        }
        let changed = lines.concat();
        // The empty line ends one that is continued.
        let added = || [text.as_slice(), b"\n\n", setting.as_bytes(), b"\n"].concat();
        text = if says(&changed, key).as_ref() == Some(value) { changed } else { added() };
    }
    Ok(decode::saved_like(file, text))
}

/// In ASCII, which means the same in every encoding.
fn escaped(text: &str, special: &str) -> String {
    let unit = |(at, unit): (usize, u16)| match u8::try_from(unit).map(char::from) {
        Ok(c) if c == '\\' || special.contains(c) || (c == ' ' && at == 0) => format!("\\{c}"),
        Ok(c @ ' '..='~') => c.to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().enumerate().map(unit).collect()
}

pub(crate) fn read(text: &str) -> BTreeMap<String, String> {
    let mut values = BTreeMap::new();
    let mut lines = text.lines().flat_map(|line| line.split('\r'));
    while let Some(line) = lines.next() {
        let mut line = line.trim_start().to_owned();
        if line.starts_with(['#', '!']) {
            continue;
        }
        // A backslash at the end of a line joins it with the next; two are one in the value.
        while line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            line.pop();
            match lines.next() {
                Some(more) => line.push_str(more.trim_start()),
                None => break,
            }
        }
        let (key, rest) = line.split_at(key_end(&line));
        let rest = rest.trim_start();
        // A blank at the end is a part of the value, and breaks many an application.
        let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start();
        if !key.is_empty() {
            values.insert(unescaped(key), unescaped(value));
        }
    }
    values
}

/// Where the first separator stands that has no backslash before it.
fn key_end(line: &str) -> usize {
    let mut escaped = false;
    let end = line.find(|c: char| {
        let separates = !escaped && (matches!(c, '=' | ':') || c.is_whitespace());
        escaped = c == '\\' && !escaped;
        separates
    });
    end.unwrap_or(line.len())
}

/// What Java's tools write as `jdbc\:postgresql` or `M\u00fcller`.
fn unescaped(text: &str) -> String {
    let mut read = String::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        read.push(match (c, rest.clone().next()) {
            ('\\', Some('u')) => {
                let digits: String = rest.clone().skip(1).take(4).collect();
                rest.nth(4);
                u32::from_str_radix(&digits, 16)
                    .ok()
                    .and_then(char::from_u32)
                    .unwrap_or(char::REPLACEMENT_CHARACTER)
            }
            ('\\', Some(escaped)) => {
                rest.next();
                match escaped {
                    't' => '\t',
                    'n' => '\n',
                    'r' => '\r',
                    'f' => '\u{c}',
                    other => other,
                }
            }
            (c, _) => c,
        });
    }
    read
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_separator_is_read_and_the_last_value_wins() {
        let text = "# old\ndir.root=/v1\n data.dir.root: /v2/solr\n!x=1\ncluster true\ndir.root = /v2\nlong=a,\\\n  b\nurl=jdbc:x\n";
        let read = read(text);
        let get = |key: &str| read.get(key).map(String::as_str);
        assert_eq!(get("dir.root"), Some("/v2"));
        assert_eq!(get("data.dir.root"), Some("/v2/solr"));
        assert_eq!(get("cluster"), Some("true"));
        assert_eq!(get("long"), Some("a,b"));
        assert_eq!(get("url"), Some("jdbc:x"));
        assert_eq!((get("x"), read.len()), (None, 5));
    }

    #[test]
    fn what_javas_tools_and_people_save_is_read_as_java_reads_it() {
        for saved in [
            &b"# f\xfcr M\xfcnchen\r\ndir.root=/v2\r\n"[..],
            b"\xef\xbb\xbfdir.root=/v2",
            b"# \\\ndir.root=/v2",
            b"# old\rdir.root=/v2\r",
            b"dir.root=/\\u0076\\\n   2",
        ] {
            assert_eq!(read(&decode::lossy(saved)), BTreeMap::from([("dir.root".into(), "/v2".into())]));
        }
        let read = read("a\\=b=jdbc\\:postgresql\\://h/x\\\\\nc=/v2 \n");
        assert_eq!(read.get("a=b").map(String::as_str), Some("jdbc:postgresql://h/x\\"));
        assert_eq!(read.get("c").map(String::as_str), Some("/v2 "), "another directory than /v2");
    }

    #[test]
    fn a_changed_file_keeps_its_encoding() {
        let values = BTreeMap::from([("a".to_owned(), "2".to_owned())]);
        for (before, after) in [
            (&b"a=1\r\nb=f\xfcr"[..], &b"a=2\r\nb=f\xfcr"[..]),
            (b"\xef\xbb\xbfa=1\n", b"\xef\xbb\xbfa=1\n\n\na=2\n"),
            (b"\xff\xfe\n\0a\0=\x001\0", b"\xff\xfe\n\0a\0=\x002\0"),
            (b"\xfe\xff\0\n\0a\0=\x001", b"\xfe\xff\0\n\0a\0=\x002"),
        ] {
            assert_eq!(with_values(before, &values).unwrap(), after);
        }
        assert_eq!(with_values(b"a\0=\0", &values), Err(NotText::Zero));
    }
}
