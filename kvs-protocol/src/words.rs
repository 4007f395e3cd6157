//! Provides the macro `words!`, which declares enums whose variants have one fixed name in JSON, YAML and text.

/// Declares an enum with a name for each variant, and a list of all variants. A variant after `else` is the fallback
/// for unknown names, and is left out of the list.
macro_rules! words {
    (
        $(#[$outer:meta])* $type:ident {
            $($(#[$inner:meta])* $variant:ident => $word:literal),+ $(,)?
        } $(else $(#[$rest_meta:meta])* $rest:ident => $rest_word:literal)?
    ) => {
        $(#[$outer])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
        pub enum $type {
            $($(#[$inner])* #[serde(rename = $word)] $variant,)+
            $($(#[$rest_meta])* #[serde(other, rename = $rest_word)] $rest,)?
        }

        impl $type {
            /// All variants except the fallback, in the order of their declaration.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The name of this variant.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $word,)+ $(Self::$rest => $rest_word)? }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.pad(self.as_str())
            }
        }
    };
}

pub(crate) use words;
