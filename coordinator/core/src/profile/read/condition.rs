//! `when`: conditions on parameters.

use super::Context;
use crate::{
    document::{Item, Section},
    profile::model::Condition,
};

impl Context {
    /// One condition, or a list of which all must hold.
    pub(super) fn condition(&self, table: &Section<'_>) -> Condition {
        let Some(item) = table.get("when") else { return Condition::Always };
        if item.value().as_array().is_none() {
            return self.one_condition(&item);
        }
        Condition::All(item.list().unwrap_or_default().iter().map(|item| self.one_condition(item)).collect())
    }

    /// `KEY` or `KEY = VALUE`, perhaps after `not`.
    fn one_condition(&self, item: &Item<'_>) -> Condition {
        let Some(text) = item.text() else { return Condition::Always };
        // A released profile may have a parameter that is called `not`.
        let negated = text.trim().strip_prefix("not ").filter(|rest| !rest.trim_start().starts_with('='));
        let text = negated.unwrap_or(text);
        let (key, value) =
            text.split_once('=').map_or((text, None), |(key, value)| (key, Some(value.trim())));
        let key = key.trim().to_owned();
        if !self.parameters.contains_key(&key) {
            item.fault(self.undeclared(&key));
        }
        let plain = match value {
            Some(value) => Condition::Is(key, value.to_owned()),
            None => Condition::Set(key),
        };
        if negated.is_some() { Condition::Not(Box::new(plain)) } else { plain }
    }
}
