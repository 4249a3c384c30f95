//! Defines an enum together with the sentence that stands for each of its values below feature level 11.

/// The sentences are hashed, and so are the names of variants and fields from level 11 on. Neither may change.
macro_rules! sentences {
    ($(#[$about:meta])* pub enum $name:ident {
        $($variant:ident $({ $($field:ident: $kind:ty),* })? = $text:literal $(, $argument:expr)*;)*
    }) => {
        $(#[$about])*
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        pub enum $name {
            $($variant $({ $($field: $kind),* })?,)*
            /// A finished sentence, which is shown as it is.
            #[serde(untagged)]
            Text(String),
        }

        impl $name {
            /// As releases up to 0.5.0 wrote it. `Display` gives today's wording.
            pub fn sentence(&self) -> String {
                match self {
                    $(Self::$variant $({ $($field),* })? => format!($text $(, $argument)*),)*
                    Self::Text(text) => text.clone(),
                }
            }
        }
    };
}
pub(super) use sentences;

pub(crate) fn joined<T: ToString>(items: impl IntoIterator<Item = T>, separator: &str) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(separator)
}
