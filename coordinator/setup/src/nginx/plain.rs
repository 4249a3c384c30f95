//! Turning `proxy_pass http://ADDRESS` into an upstream and back, without changing what the application or its clients receive.
//!
//! nginx derives two defaults from the text of `proxy_pass`: the `Host` header, and which `Location` headers it rewrites. Where
//! they are in force, they are written out with the old address.

use super::{Configuration, Directive, File, edit, passes_to, with_port};
use serde::{Deserialize, Serialize};
use std::{cmp::Reverse, collections::BTreeMap};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    pub file: String,
    pub before: String,
    pub after: String,
}

/// The changes that create an upstream.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Conversion {
    /// The new text of each file that changes.
    pub texts: BTreeMap<String, String>,
    /// The same changes piece by piece, for [`Configuration::restored`].
    pub replacements: Vec<Replacement>,
}

pub(super) type Placed<'c> = (&'c File, &'c Directive);

/// A block, and the directives in force in it.
#[derive(Clone)]
struct Scope<'c> {
    block: Placed<'c>,
    /// The `server` block that it is, or is in.
    server: Option<Placed<'c>>,
    headers: Vec<Placed<'c>>,
    redirects: Vec<Placed<'c>>,
}

pub(super) fn source<'c>((file, directive): Placed<'c>) -> &'c str {
    &file.text[directive.span.clone()]
}

/// A line break, and the indentation of a directive. A blank if it does not begin its line.
fn separator((file, directive): Placed<'_>) -> String {
    let before = file.text[..directive.span.start].rsplit('\n').next().unwrap_or_default();
    let newline = if file.text.contains("\r\n") { "\r\n" } else { "\n" };
    if before.trim().is_empty() { format!("{newline}{before}") } else { " ".to_owned() }
}

impl Configuration {
    /// Makes every `proxy_pass` to `address` use the new upstream `name`, which includes Lockkeeper's file. Or says why that is not possible.
    pub fn conversion(&self, name: &str, address: &str) -> Result<Conversion, String> {
        let is_host =
            |target: &str| target.split(':').next().is_some_and(|host| host.eq_ignore_ascii_case(name));
        if let Some((file, _)) = self.directives().iter().find(|(_, d)| passes_to(d).is_some_and(is_host)) {
            return Err(format!("{} passes requests to a host that is also called {name}", file.path));
        }
        let upstreams = self.upstreams();
        let is_ours = |directive: &Directive| {
            directive.word(0) == "proxy_pass"
                && directive.word(1).starts_with("http://")
                && passes_to(directive).is_some_and(|target| {
                    with_port(target).eq_ignore_ascii_case(&with_port(address))
                        && upstreams.iter().all(|upstream| upstream.name != target)
                })
        };
        // By file and start: the end, and the new text.
        let mut edits: BTreeMap<(&str, usize), (usize, String)> = BTreeMap::new();
        let mut first_server = None;
        let http = self.directives().into_iter().filter(|(_, directive)| directive.word(0) == "http");
        let mut open: Vec<Scope<'_>> = http
            .map(|block| Scope { block, server: None, headers: Vec::new(), redirects: Vec::new() })
            .collect();
        while let Some(mut scope) = open.pop() {
            let content = self.content(scope.block.0, scope.block.1);
            let own = |word: &str| -> Vec<_> {
                content.iter().copied().filter(|(_, d)| d.word(0) == word).collect()
            };
            let (headers, redirects) = (own("proxy_set_header"), own("proxy_redirect"));
            let inherits_headers = headers.is_empty();
            if !inherits_headers {
                scope.headers = headers;
            }
            if !redirects.is_empty() {
                scope.redirects = redirects;
            }
            for &(file, pass) in content.iter().filter(|(_, directive)| is_ours(directive)) {
                let text = self
                    .pass_to_upstream((file, pass), name, &scope, inherits_headers)
                    .map_err(|why| format!("`{}` in {} {why}", source((file, pass)), file.path))?;
                let edit = (pass.span.end, text);
                if *edits.entry((&file.path, pass.span.start)).or_insert_with(|| edit.clone()) != edit {
                    return Err(format!("{} is included in places with different proxy settings", file.path));
                }
                first_server = first_server.or(scope.server);
            }
            for &block in content.iter().rev().filter(|(_, directive)| !directive.block.is_empty()) {
                open.push(Scope { block, server: scope.server.or(Some(block)), ..scope.clone() });
            }
        }
        let (file, server) =
            first_server.ok_or_else(|| format!("nginx has no `proxy_pass http://{address}`"))?;
        let block = format!("upstream {name} {{ {} }}{}", edit::include(name), separator((file, server)));
        edits.insert((&file.path, server.span.start), (server.span.start, block));

        let mut conversion = Conversion::default();
        for file in &self.files {
            for ((_, start), (end, after)) in edits.iter().rev().filter(|((path, _), _)| *path == file.path) {
                let text = conversion.texts.entry(file.path.clone()).or_insert_with(|| file.text.clone());
                text.replace_range(start..end, after);
                let before = file.text[*start..*end].to_owned();
                conversion
                    .replacements
                    .insert(0, Replacement { file: file.path.clone(), before, after: after.clone() });
            }
        }
        Ok(conversion)
    }

    /// The directives that replace one `proxy_pass`.
    fn pass_to_upstream(
        &self,
        pass: Placed<'_>,
        name: &str,
        scope: &Scope<'_>,
        inherits_headers: bool,
    ) -> Result<String, &'static str> {
        let (url, target) = (pass.1.word(1), passes_to(pass.1).unwrap_or_default());
        let mut lines = vec![source(pass).replacen(&format!("//{target}"), &format!("//{name}"), 1)];

        let names_address = |value: String| value.contains("$proxy_host") || value.contains("$proxy_port");
        if scope.headers.iter().any(|(_, header)| names_address(header.word(2).replace('{', ""))) {
            return Err("sends a header with $proxy_host or $proxy_port, which would change");
        }
        if !scope.headers.iter().any(|(_, header)| header.word(1).eq_ignore_ascii_case("host")) {
            lines.push(format!("proxy_set_header Host {};", target.strip_suffix(":80").unwrap_or(target)));
            // A block that sets one header inherits none.
            lines.extend(
                scope.headers.iter().filter(|_| inherits_headers).map(|header| source(*header).to_owned()),
            );
        }

        let (file, block) = scope.block;
        let by_default =
            scope.redirects.is_empty() || scope.redirects.iter().any(|(_, d)| d.word(1) == "default");
        if by_default && !url.contains('$') {
            let location = block.words.last().map_or("", |(word, _)| word.trim_start_matches('='));
            let has_path = url.len() > "http://".len() + target.len();
            let (from, to) = if has_path { (url.to_owned(), location) } else { (format!("{url}/"), "/") };
            if [from.as_str(), to]
                .iter()
                .any(|word| word.contains(|c: char| c.is_whitespace() || "\"'\\$;{}#".contains(c)))
            {
                return Err("has a path that cannot be repeated in proxy_redirect");
            }
            lines.push(format!("proxy_redirect {from} {to};"));
        }

        if lines.len() > 1 && block.word(0) != "location" {
            return Err(
                "is inside `if` or `limit_except`, where its Host header and redirects cannot be kept",
            );
        }
        if lines.len() > 1 && self.passes_below(file, block) {
            return Err(
                "has another proxy_pass nested in its location, which would inherit the added settings",
            );
        }
        Ok(lines.join(&separator(pass)))
    }

    /// Whether a block inside this one has a `proxy_pass`.
    fn passes_below(&self, file: &File, block: &Directive) -> bool {
        self.content(file, block).into_iter().any(|(file, inner)| {
            self.content(file, inner).iter().any(|(_, directive)| directive.word(0) == "proxy_pass")
                || self.passes_below(file, inner)
        })
    }

    /// The texts of the files without these replacements. None if one was edited since, or if something else uses the upstream now.
    pub fn restored(&self, name: &str, replacements: &[Replacement]) -> Option<BTreeMap<String, String>> {
        let users = self.directives().iter().filter(|(_, d)| passes_to(d) == Some(name)).count();
        if users != replacements.iter().filter(|replacement| !replacement.before.is_empty()).count() {
            return None;
        }
        // One replacement may be the beginning of a longer one.
        let mut longest_first: Vec<&Replacement> = replacements.iter().collect();
        longest_first.sort_by_key(|replacement| Reverse(replacement.after.len()));
        let mut texts = BTreeMap::new();
        for Replacement { file, before, after } in longest_first {
            let found = self.files.iter().find(|found| found.path == *file)?;
            let text = texts.entry(file.clone()).or_insert_with(|| found.text.clone());
            // Not a copy in a comment.
            let is_live = |at: &usize| !text[..*at].rsplit('\n').next().unwrap_or_default().contains('#');
            let start = text.match_indices(after.as_str()).map(|(at, _)| at).find(is_live)?;
            text.replace_range(start..start + after.len(), before);
        }
        Some(texts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(http: &str) -> Configuration {
        Configuration::read(&format!("# configuration file /n.conf:\n{http}\n"))
    }

    /// The new text. Restoring it must give the old one.
    fn converted(server: &str) -> Result<String, String> {
        let before = format!("http {{ server {{ {server} }} }}");
        let mut conversion = configuration(&before).conversion("app", "10.0.0.1:80")?;
        let after = conversion.texts.remove("/n.conf").unwrap();
        assert_eq!(
            configuration(&after).restored("app", &conversion.replacements).unwrap()["/n.conf"],
            before
        );
        let inner =
            after.strip_prefix("http { upstream app { include lockkeeper/app.servers; } server { ").unwrap();
        Ok(inner.strip_suffix(" } }").unwrap().to_owned())
    }

    #[test]
    fn defaults_that_follow_from_the_address_are_written_out() {
        for (before, after) in [
            (
                "location / { proxy_pass http://10.0.0.1:80; }",
                "location / { proxy_pass http://app; proxy_set_header Host 10.0.0.1; proxy_redirect http://10.0.0.1:80/ /; }",
            ),
            (
                "proxy_set_header A b; location ^~ /a/ { proxy_pass http://10.0.0.1/b/; }",
                "proxy_set_header A b; location ^~ /a/ { proxy_pass http://app/b/; proxy_set_header Host 10.0.0.1; \
                 proxy_set_header A b; proxy_redirect http://10.0.0.1/b/ /a/; }",
            ),
            (
                "proxy_set_header host $host; location / { proxy_redirect off; proxy_pass http://10.0.0.1; } \
                 location /b { proxy_set_header A b; proxy_pass http://10.0.0.1$uri; } location /c { proxy_pass http://10.0.0.1:81; }",
                "proxy_set_header host $host; location / { proxy_redirect off; proxy_pass http://app; } \
                 location /b { proxy_set_header A b; proxy_pass http://app$uri; proxy_set_header Host 10.0.0.1; } \
                 location /c { proxy_pass http://10.0.0.1:81; }",
            ),
        ] {
            assert_eq!(converted(before).unwrap(), after);
        }
    }

    #[test]
    fn what_would_change_its_meaning_is_refused() {
        for server in [
            "location / { proxy_pass http://10.0.0.2; }",
            "location / { proxy_pass https://10.0.0.1:80; }",
            "location / { proxy_pass http://10.0.0.1; } location /b { proxy_pass http://app:81; }",
            "location / { proxy_pass http://10.0.0.1; proxy_set_header Host ${proxy_host}; }",
            "location / { if ($a) { proxy_pass http://10.0.0.1; } }",
            "location / { proxy_pass http://10.0.0.1; location /b { proxy_pass http://10.0.0.2; } }",
        ] {
            assert!(converted(server).is_err(), "{server}");
        }
    }

    #[test]
    fn an_upstream_that_was_edited_or_has_gained_a_user_is_not_restored() {
        let before = configuration("http { server { location / { proxy_pass http://a:1; } } }");
        let Conversion { texts, replacements } = before.conversion("app", "a:1").unwrap();
        for (old, new) in
            [("Host a:1", "Host b"), ("location /", "location /b { proxy_pass http://app; } location /")]
        {
            assert_eq!(
                configuration(&texts["/n.conf"].replace(old, new)).restored("app", &replacements),
                None
            );
        }
    }
}
