//! Enums whose variants are numbers on the wire.

/// Declares an enum, with conversions from and to the numbers of its variants.
macro_rules! numbered {
    (
        $(#[$attribute:meta])*
        pub enum $enum:ident { $($(#[$doc:meta])* $name:ident = $number:literal,)* }
    ) => {
        $(#[$attribute])*
        pub enum $enum { $($(#[$doc])* $name = $number,)* }

        impl $enum {
            /// Every variant, in the order of declaration.
            pub const ALL: &[$enum] = &[$($enum::$name,)*];

            /// The variant with that number.
            #[must_use]
            #[inline]
            pub const fn from_number(number: i32) -> Option<$enum> {
                match number { $($number => Some($enum::$name),)* _ => None }
            }

            /// The number on the wire.
            #[must_use]
            pub const fn number(self) -> i32 {
                self as i32
            }
        }
    };
}

pub(crate) use numbered;
