//! Macros that declare the types of a configuration.

/// Declares a configuration struct with a constructor named `unset`. The constructor creates a
/// blank struct, ready for the settings to be applied. A field declared as `name: Type = expr`
/// starts as `expr`. Other fields start with their type's default.
///
/// The struct does not implement `Default`, because that would make the blank value public. The
/// blank value is not a valid configuration. The fields are hidden, because only our crates read them.
macro_rules! with_unset {
    (@value) => { Default::default() };
    (@value $value:expr) => { $value };
    ($(#[$meta:meta])* pub struct $name:ident {
        $($(#[$doc:meta])* pub $field:ident: $type:ty $(= $value:expr)?,)+
    }) => {
        $(#[$meta])*
        pub struct $name {
            $($(#[$doc])* #[doc(hidden)] pub $field: $type,)+
        }

        impl $name {
            /// Creates a blank struct, ready for the settings to be applied. Returns `None` if a
            /// field's initial value fails to parse. Such a failure is a bug.
            pub(super) fn unset() -> Option<Self> {
                Some(Self { $($field: with_unset!(@value $($value)?),)+ })
            }
        }
    };
}

/// Declares an enum for a setting that takes one of several keywords, such as `"majority"`.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $word:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)+
        }

        impl $name {
            /// The canonical spelling.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)+
                }
            }

            /// Parses a word, ignoring case.
            pub(super) fn from_word(word: &str) -> Option<Self> {
                $(if word.eq_ignore_ascii_case($word) {
                    return Some(Self::$variant);
                })+
                None
            }
        }
    };
}

pub(super) use with_unset;
pub(super) use words;
