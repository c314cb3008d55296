//! Tokenizes a JAAS file as Java's `StreamTokenizer` does.

use super::JaasError;
use std::iter::Peekable;
use std::str::Chars;

/// A word or a punctuation mark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A word, or a text in double quotes.
    Word(String),
    Open,
    Close,
    Equals,
    Semicolon,
    /// The end of the file.
    End,
}

/// A tokenizer with one token of lookahead.
pub(super) struct Tokenizer<'a> {
    rest: Peekable<Chars<'a>>,
    /// The line of `next`.
    pub(super) line: u32,
    pub(super) next: Token,
}

impl<'a> Tokenizer<'a> {
    pub(super) fn new(text: &'a str) -> Result<Tokenizer<'a>, JaasError> {
        let rest = text.chars().peekable();
        let mut tokenizer = Tokenizer { rest, line: 1, next: Token::End };
        tokenizer.advance()?;
        Ok(tokenizer)
    }

    /// Consumes a word. `what` describes the expected word for the error message.
    pub(super) fn expect_word(&mut self, what: &str) -> Result<String, JaasError> {
        let found = std::mem::replace(&mut self.next, Token::End);
        if let Token::Word(word) = found {
            self.advance()?;
            return Ok(word);
        }
        Err(self.error(format!("{what} expected, not {}", found.name())))
    }

    pub(super) fn expect(&mut self, token: &Token) -> Result<(), JaasError> {
        if self.next == *token {
            return self.advance();
        }
        Err(self.error(format!("{} expected, not {}", token.name(), self.next.name())))
    }

    fn advance(&mut self) -> Result<(), JaasError> {
        self.skip_space()?;
        self.next = match self.rest.next() {
            None => Token::End,
            Some('{') => Token::Open,
            Some('}') => Token::Close,
            Some('=') => Token::Equals,
            Some(';') => Token::Semicolon,
            Some('"') => Token::Word(self.read_quoted()?),
            Some(first) if begins_word(first) => {
                let mut word = String::from(first);
                while let Some(character) =
                    self.rest.next_if(|character| continues_word(*character))
                {
                    word.push(character);
                }
                Token::Word(word)
            }
            Some('#') => return Err(self.error("a comment begins with //, not with #".to_owned())),
            Some(_) => {
                return Err(self.error("this value must be in double quotes".to_owned()));
            }
        };
        Ok(())
    }

    /// Skips whitespace and comments. A single slash also begins a comment.
    fn skip_space(&mut self) -> Result<(), JaasError> {
        while let Some(character) =
            self.rest.next_if(|character| *character <= ' ' || *character == '/')
        {
            match character {
                '\n' => self.line += 1,
                '/' if self.rest.next_if_eq(&'*').is_some() => self.skip_block()?,
                '/' => while self.rest.next_if(|character| *character != '\n').is_some() {},
                _ => {}
            }
        }
        Ok(())
    }

    fn skip_block(&mut self) -> Result<(), JaasError> {
        let begun = self.line;
        let mut before = ' ';
        for character in self.rest.by_ref() {
            match character {
                '/' if before == '*' => return Ok(()),
                '\n' => self.line += 1,
                _ => {}
            }
            before = character;
        }
        Err(JaasError { line: begun, wrong: "unterminated comment".to_owned() })
    }

    fn read_quoted(&mut self) -> Result<String, JaasError> {
        let mut text = String::new();
        loop {
            match self.rest.next() {
                Some('"') => return Ok(text),
                Some('\\') => match self.rest.next() {
                    Some(digit @ '0'..='7') => text.push(self.read_octal_escape(digit)),
                    Some('\n' | '\r') | None => return Err(self.unclosed_error()),
                    Some(character) => text.push(unescape_char(character)),
                },
                Some('\n' | '\r') | None => return Err(self.unclosed_error()),
                Some(character) => text.push(character),
            }
        }
    }

    /// Reads an octal escape of up to three digits, with a value of at most octal 377.
    fn read_octal_escape(&mut self, first: char) -> char {
        let mut number = first.to_digit(8).unwrap_or(0);
        for _ in 0..2 {
            let is_more = |digit: &char| digit.is_digit(8) && number < 32;
            let Some(digit) = self.rest.next_if(is_more) else { break };
            number = number * 8 + digit.to_digit(8).unwrap_or(0);
        }
        char::from_u32(number).unwrap_or('\0')
    }

    fn unclosed_error(&self) -> JaasError {
        self.error("the quoted string is not closed on its line".to_owned())
    }

    fn error(&self, wrong: String) -> JaasError {
        JaasError { line: self.line, wrong }
    }
}

impl Token {
    /// The name of the token in error messages. Words are not shown, because they may be secrets.
    fn name(&self) -> &'static str {
        match self {
            Token::Word(_) => "a word",
            Token::Open => "{",
            Token::Close => "}",
            Token::Equals => "=",
            Token::Semicolon => "a semicolon",
            Token::End => "the end of the file",
        }
    }
}

fn begins_word(character: char) -> bool {
    character.is_ascii_alphabetic() || "$_*".contains(character) || character >= '\u{a0}'
}

fn continues_word(character: char) -> bool {
    begins_word(character) || character.is_ascii_digit() || ".-".contains(character)
}

fn unescape_char(character: char) -> char {
    match character {
        'a' => '\u{7}',
        'b' => '\u{8}',
        'f' => '\u{c}',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\u{b}',
        other => other,
    }
}
