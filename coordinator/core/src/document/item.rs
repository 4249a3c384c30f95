//! One value of a document, asked for by type. Each question answers `None` after it recorded the fault.

use super::{Document, Section, closest};
use crate::{
    decode::trimmed,
    fault::{Fault, FaultCode},
    ids::NameError,
    time::Millis,
};
use std::ops::{Range, RangeInclusive};
use toml::{Spanned, de::DeValue};

/// A value with its place.
#[derive(Clone)]
pub struct Item<'d> {
    pub(super) document: &'d Document<'d>,
    path: String,
    value: &'d Spanned<DeValue<'d>>,
}

impl<'d> Item<'d> {
    pub(super) fn new(document: &'d Document<'_>, path: String, value: &'d Spanned<DeValue<'_>>) -> Self {
        Self { document, path, value }
    }

    pub fn path(&self) -> &str {
        &self.path
    }

    /// Bytes of the text.
    pub fn span(&self) -> Range<usize> {
        self.value.span()
    }

    /// The bare value, for readers that take several types.
    pub fn value(&self) -> &'d DeValue<'d> {
        self.value.get_ref()
    }

    pub fn fault(&self, fault: Fault) {
        self.document.at(self.span(), fault);
    }

    /// Hides this value, or everything in it, from excerpts.
    pub fn hide(&self) {
        fn leaves(document: &Document<'_>, value: &Spanned<DeValue<'_>>) {
            match value.get_ref() {
                DeValue::Table(table) => table.values().for_each(|inner| leaves(document, inner)),
                DeValue::Array(array) => array.iter().for_each(|inner| leaves(document, inner)),
                DeValue::String(_)
                | DeValue::Integer(_)
                | DeValue::Float(_)
                | DeValue::Boolean(_)
                | DeValue::Datetime(_) => document.hide(value.span()),
            }
        }
        leaves(self.document, self.value);
    }

    pub fn wrong_type<T>(&self, wanted: &str) -> Option<T> {
        self.fault(
            Fault::new(FaultCode::WrongType, format!("{:?} is of the wrong type", self.path))
                .found(self.value.get_ref().type_str())
                .allowed(wanted)
                .help("see the sample file"),
        );
        None
    }

    /// A text, without blanks at its ends: nobody sees them, and nobody means them.
    pub fn text(&self) -> Option<&'d str> {
        self.verbatim().map(trimmed)
    }

    /// A text as it stands: an argument or a pattern may end with a blank.
    pub fn verbatim(&self) -> Option<&'d str> {
        self.value.get_ref().as_str().or_else(|| self.wrong_type("text in quotes"))
    }

    /// A text that says something.
    pub fn filled(&self) -> Option<&'d str> {
        let text = self.text()?;
        if text.is_empty() {
            self.fault(
                Fault::new(FaultCode::BadText, format!("{:?} is empty", self.path))
                    .allowed("a non-empty string"),
            );
            return None;
        }
        Some(text)
    }

    pub fn flag(&self) -> Option<bool> {
        self.value.get_ref().as_bool().or_else(|| self.wrong_type("true or false"))
    }

    pub fn integer(&self) -> Option<i64> {
        match self.value.get_ref().as_integer() {
            None => self.wrong_type("a whole number"),
            Some(number) => match i64::from_str_radix(number.as_str(), number.radix()) {
                Ok(number) => Some(number),
                Err(_) => self.range_fault(number.as_str(), "a 64-bit integer"),
            },
        }
    }

    /// A whole number inside bounds.
    pub fn number(&self, bounds: RangeInclusive<u32>) -> Option<u32> {
        let number = self.integer()?;
        match u32::try_from(number) {
            Ok(n) if bounds.contains(&n) => Some(n),
            Ok(_) | Err(_) => {
                self.range_fault(&number.to_string(), &format!("{} to {}", bounds.start(), bounds.end()))
            }
        }
    }

    fn range_fault<T>(&self, found: &str, allowed: &str) -> Option<T> {
        self.fault(
            Fault::new(FaultCode::OutOfRange, format!("{:?} is out of range", self.path))
                .found(found)
                .allowed(allowed),
        );
        None
    }

    pub fn duration(&self) -> Option<Millis> {
        if self.value.get_ref().as_str().is_none() {
            return self.wrong_type("a number with its unit in quotes, such as \"10s\"");
        }
        let text = self.text()?;
        Millis::parse(text)
            .map_err(|error| {
                self.fault(
                    Fault::new(FaultCode::BadDuration, format!("{:?} is not a duration", self.path))
                        .found(error.found)
                        .allowed("a whole number and ms, s, min or h, such as \"10s\""),
                );
            })
            .ok()
    }

    /// Whether it is the word `auto`, where that may stand for a duration.
    pub fn is_auto(&self) -> bool {
        self.value.get_ref().as_str() == Some("auto")
    }

    pub fn word<T: Copy>(&self, words: &[(&str, T)]) -> Option<T> {
        let text = self.text()?;
        let found = words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value);
        if found.is_none() {
            let list = words.iter().map(|(word, _)| format!("{word:?}")).collect::<Vec<_>>().join(", ");
            let mut fault = Fault::new(FaultCode::BadWord, format!("{:?} has an unknown value", self.path));
            if let Some(word) = closest(text, words.iter().map(|(word, _)| *word)) {
                fault.message.push_str(&format!("; did you mean {word:?}?"));
            }
            self.fault(fault.found(format!("{text:?}")).allowed(list));
        }
        found
    }

    /// Like [`Item::word`], but after a typo it returns the word that was probably meant, so that no further errors follow from it.
    pub fn word_or_closest<T: Copy>(&self, words: &[(&str, T)]) -> Option<T> {
        self.word(words).or_else(|| {
            let meant = closest(self.value().as_str()?, words.iter().map(|(word, _)| *word))?;
            words.iter().find(|(word, _)| *word == meant).map(|(_, value)| *value)
        })
    }

    pub fn name<T: std::str::FromStr<Err = NameError>>(&self) -> Option<T> {
        let text = self.text()?;
        text.parse().map_err(|error: NameError| self.document.at(self.span(), bad_name(text, &error))).ok()
    }

    pub fn list(&self) -> Option<Vec<Item<'d>>> {
        match self.value.get_ref().as_array() {
            None => self.wrong_type("a list in [ ]"),
            Some(array) => Some(
                array
                    .iter()
                    .enumerate()
                    .map(|(i, value)| Item::new(self.document, format!("{}[{i}]", self.path), value))
                    .collect(),
            ),
        }
    }

    /// A list of texts; faulty ones are left out after they were recorded. Blanks stay at the ends of all but paths.
    pub fn texts(&self) -> Option<Vec<String>> {
        let text = |item: &Item<'_>| {
            let text = item.verbatim()?;
            let path = crate::path::is_absolute(trimmed(text)) || trimmed(text).starts_with('{');
            Some(if path { trimmed(text) } else { text }.to_owned())
        };
        Some(self.list()?.iter().filter_map(text).collect())
    }

    pub fn table(&self) -> Option<Section<'d>> {
        match self.value.get_ref().as_table() {
            None => self.wrong_type("a table"),
            Some(table) => Some(Section::new(self.document, self.path.clone(), table, self.span())),
        }
    }
}

/// The fault of a text that is no name.
pub fn bad_name(text: &str, error: &NameError) -> Fault {
    let found = match error {
        NameError::Empty => "nothing".to_owned(),
        NameError::TooLong(bytes) => format!("{bytes} bytes"),
        NameError::Character(character) => format!("{character:?}"),
    };
    Fault::new(FaultCode::BadName, format!("{text:?} is not a valid name")).found(found).allowed(format!(
        "1 to {} of a-z, 0-9, '-' and '_', beginning with a letter or digit",
        crate::ids::NAME_MAX
    ))
}
