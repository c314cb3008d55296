//! The table of four-letter words, and the whitelist.

use std::collections::BTreeSet;

macro_rules! words {
    ($($(#[$doc:meta])* $name:ident $text:literal $serving:literal $help:literal,)*) => {
        /// A four-letter word.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Word { $(#[doc = $help] $name,)* }

        impl Word {
            /// Every word.
            pub const ALL: &[Word] = &[$(Word::$name,)*];

            /// The word's four-letter name.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Word::$name => $text,)* }
            }

            /// Whether the word requires that the server is serving clients.
            #[must_use]
            pub const fn needs_serving(self) -> bool {
                match self { $(Word::$name => $serving,)* }
            }

            /// A one-line description.
            #[must_use]
            pub const fn help(self) -> &'static str {
                match self { $(Word::$name => $help,)* }
            }
        }
    };
}

words! {
    Conf "conf" true "The configuration in use.",
    Cons "cons" true "Details of every connection.",
    Crst "crst" true "Resets the connections' statistics.",
    Dirs "dirs" true "The sizes of the data and log directories.",
    Dump "dump" true "Sessions, ephemeral nodes and connections.",
    Envi "envi" false "The environment of the process.",
    Gtmk "gtmk" false "The trace mask.",
    Hash "hash" true "The most recent digests of the tree.",
    Isro "isro" false "Whether the server is read-only.",
    Mntr "mntr" true "Every metric.",
    Qsts "qsts" false "The status of the server as JSON, also without a quorum.",
    Qtop "qtop" true "The clients and paths that use the most resources, as JSON.",
    Qwch "qwch" true "The watches of one session, as JSON.",
    Ruok "ruok" false "Whether the process responds.",
    Srst "srst" true "Resets the server's statistics.",
    Srvr "srvr" true "A summary of the server.",
    Stat "stat" true "A summary of the server and its connections.",
    Stmk "stmk" false "Sets the trace mask.",
    Wchc "wchc" true "Watches by session.",
    Wchp "wchp" true "Watches by path.",
    Wchs "wchs" true "The number of watches.",
}

/// The bytes that telnet sends on an interrupt. They are neither a word nor a frame length, and the
/// server closes the connection.
pub const TELNET_INTERRUPT: [u8; 4] = [0xff, 0xf4, 0xff, 0xfd];

impl Word {
    /// Parses the first four bytes of a connection as a word; `None` if they are a frame length.
    #[must_use]
    pub fn parse(bytes: &[u8; 4]) -> Option<Word> {
        Word::ALL.iter().copied().find(|word| word.name().as_bytes() == bytes)
    }

    /// The number of bytes that follow the word. `stmk` is followed by the trace mask, and `qwch`
    /// by a session id; each is eight bytes, big-endian.
    #[must_use]
    pub const fn argument_size(self) -> usize {
        if matches!(self, Word::Stmk | Word::Qwch) { 8 } else { 0 }
    }

    /// The response to a word that is not in the whitelist.
    #[must_use]
    pub fn not_whitelisted_response(self) -> String {
        format!("{} is not executed because it is not in the whitelist.\n", self.name())
    }
}

/// The words that clients may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Whitelist(BTreeSet<Word>);

impl Default for Whitelist {
    /// Allows only `srvr`, which scripts depend on.
    fn default() -> Self {
        Whitelist(BTreeSet::from([Word::Srvr]))
    }
}

impl Whitelist {
    /// Parses `4lw.commands.whitelist`: comma-separated names, or `*` for all. Unknown names are
    /// ignored, and `srvr` is always included.
    #[must_use]
    pub fn parse(setting: &str) -> Whitelist {
        let mut list = Whitelist::default();
        for name in setting.split(',').map(str::trim) {
            list.0.extend(Word::ALL.iter().filter(|word| name == "*" || name == word.name()));
        }
        list
    }

    /// Adds a word. Read-only mode adds `isro`, which clients use to find out whether a server is
    /// read-only.
    #[must_use]
    pub fn with_word(mut self, word: Word) -> Whitelist {
        self.0.insert(word);
        self
    }

    /// Whether clients may use the word.
    #[must_use]
    pub fn allows(&self, word: Word) -> bool {
        self.0.contains(&word)
    }
}

#[cfg(test)]
mod tests {
    use super::{TELNET_INTERRUPT, Whitelist, Word};

    fn allowed(list: &Whitelist) -> Vec<&'static str> {
        Word::ALL.iter().filter(|word| list.allows(**word)).map(|word| word.name()).collect()
    }

    #[test]
    fn words_are_parsed_from_their_bytes() {
        for word in Word::ALL {
            assert_eq!(Word::parse(word.name().as_bytes().try_into().unwrap()), Some(*word));
            assert!(word.help().ends_with('.'));
        }
        for bytes in [b"lsnp", b"RUOK", b"\0\0\0\x2c", &TELNET_INTERRUPT] {
            assert_eq!(Word::parse(bytes), None);
        }
        assert_eq!(Word::ALL.len(), 21);
    }

    #[test]
    fn the_whitelist_always_has_srvr() {
        assert_eq!(allowed(&Whitelist::default()), ["srvr"]);
        assert_eq!(allowed(&Whitelist::parse("")), ["srvr"]);
        assert_eq!(
            allowed(&Whitelist::parse(" stat, ruok,nope,,conf ")),
            ["conf", "ruok", "srvr", "stat"]
        );
        assert_eq!(allowed(&Whitelist::parse("mntr, *")).len(), Word::ALL.len());
        assert!(Whitelist::default().with_word(Word::Isro).allows(Word::Isro));
    }

    #[test]
    fn a_refusal_names_the_word() {
        assert_eq!(
            Word::Stat.not_whitelisted_response(),
            "stat is not executed because it is not in the whitelist.\n"
        );
    }
}
