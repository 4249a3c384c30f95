//! Elements and text, and the only two ways out: HTML with everything escaped, and lists from which a script makes elements.
//! Names of elements and attributes stand in the code, so no text of anybody can become one.

use serde::{
    Serialize, Serializer,
    ser::{SerializeMap, SerializeSeq as _},
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HtmlNode {
    /// Shown as it is, with its line breaks.
    Text(String),
    Element(Element),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Element {
    name: &'static str,
    attributes: Vec<(&'static str, String)>,
    inside: Vec<HtmlNode>,
}

pub const fn el(name: &'static str) -> Element {
    Element { name, attributes: Vec::new(), inside: Vec::new() }
}

pub fn says(name: &'static str, text: impl Into<String>) -> Element {
    el(name).text(text)
}

/// A program's output without the colour codes and control characters that a browser would draw as boxes.
pub fn printable(text: &str) -> String {
    let (mut shown, mut rest) = (String::with_capacity(text.len()), text.chars().peekable());
    while let Some(c) = rest.next() {
        match c {
            '\u{1b}' if rest.next_if_eq(&'[').is_some() => {
                while rest.next_if(|c| (' '..='?').contains(c)).is_some() {}
                rest.next_if(|c| ('@'..='~').contains(c));
            }
            // `tput sgr0` also selects a character set.
            '\u{1b}' if rest.next_if_eq(&'(').is_some() => _ = rest.next_if_eq(&'B'),
            '\r' if rest.peek() != Some(&'\n') => shown.push('\n'),
            '\n' | '\t' | '\0' => shown.push(c),
            c if c.is_control() => {}
            c => shown.push(c),
        }
    }
    shown
}

impl Element {
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.attributes.push((name, value.into()));
        self
    }

    #[must_use]
    pub fn class(self, class: &'static str) -> Self {
        self.with("class", class)
    }

    #[must_use]
    pub fn text(mut self, text: impl Into<String>) -> Self {
        self.inside.push(HtmlNode::Text(printable(&text.into())));
        self
    }

    #[must_use]
    pub fn put(mut self, inner: Element) -> Self {
        self.inside.push(HtmlNode::Element(inner));
        self
    }

    #[must_use]
    pub fn all(mut self, inner: impl IntoIterator<Item = Element>) -> Self {
        self.inside.extend(inner.into_iter().map(HtmlNode::Element));
        self
    }

    pub fn is_empty(&self) -> bool {
        self.inside.is_empty()
    }

    pub fn html(&self) -> String {
        let mut html = String::new();
        self.write(&mut html);
        html
    }

    fn write(&self, html: &mut String) {
        html.push('<');
        html.push_str(self.name);
        for (name, value) in &self.attributes {
            html.push(' ');
            html.push_str(name);
            html.push_str("=\"");
            escape(value, html);
            html.push('"');
        }
        html.push('>');
        for node in &self.inside {
            match node {
                HtmlNode::Text(text) => escape(text, html),
                HtmlNode::Element(element) => element.write(html),
            }
        }
        html.push_str("</");
        html.push_str(self.name);
        html.push('>');
    }
}

/// Characters that mean something to HTML, in texts and in attributes alike.
fn escape(text: &str, html: &mut String) {
    for c in text.chars() {
        match c {
            '&' => html.push_str("&amp;"),
            '<' => html.push_str("&lt;"),
            '>' => html.push_str("&gt;"),
            '"' => html.push_str("&quot;"),
            '\'' => html.push_str("&#39;"),
            // A parser would take it for the end of the text, or for nothing.
            '\0' => html.push('\u{fffd}'),
            c => html.push(c),
        }
    }
}

/// `"text"`, or `["name", {"attribute": "value"}, …]` with what is in it.
impl Serialize for Element {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        struct Attributes<'a>(&'a [(&'static str, String)]);
        impl Serialize for Attributes<'_> {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                let mut map = to.serialize_map(Some(self.0.len()))?;
                self.0.iter().try_for_each(|(name, value)| map.serialize_entry(name, value))?;
                map.end()
            }
        }
        let mut list = to.serialize_seq(Some(self.inside.len() + 2))?;
        list.serialize_element(self.name)?;
        list.serialize_element(&Attributes(&self.attributes))?;
        for node in &self.inside {
            match node {
                HtmlNode::Text(text) => list.serialize_element(text)?,
                HtmlNode::Element(element) => list.serialize_element(element)?,
            }
        }
        list.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colour_codes_are_dropped() {
        assert_eq!(
            printable("\u{1b}[1;31mERROR\u{1b}(B\u{1b}[m: [x]\u{7}\r\n1%\r2%\u{1b}["),
            "ERROR: [x]\n1%\n2%"
        );
    }

    #[test]
    fn text_of_others_stays_text() {
        let typed = "<script>alert('1')</script>\n\"two\" & three\0";
        let made = says("p", typed).with("title", typed);
        let safe = "&lt;script&gt;alert(&#39;1&#39;)&lt;/script&gt;\n&quot;two&quot; &amp; three\u{fffd}";
        assert_eq!(made.html(), format!("<p title=\"{safe}\">{safe}</p>"));
        let list = serde_json::to_value(&made).unwrap();
        assert_eq!(list, serde_json::json!(["p", { "title": typed }, typed]));
    }
}
