//! Splits a shell script into commands. For each command, it records the words and whether the
//! command runs unconditionally.
//!
//! The parser covers only the grammar that assignments need. Quotes, comments and line
//! continuations are handled as in a shell. `$NAME`, `${NAME}` and `${NAME:-text}` are variables;
//! the result of any other expansion is unknown. Time and memory are linear in the size of the
//! text.

/// A part of a word.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum WordPart {
    /// Plain characters, all from one line.
    Text(String),
    /// A variable, and the default to use if it is empty.
    Variable(String, Option<String>),
    /// An expansion that only a shell can compute, such as the output of a command.
    Unknown,
}

/// The parts of a word, each with its line.
pub(super) type ShellWord = Vec<(u32, WordPart)>;

/// One command of a script.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ShellCommand {
    pub(super) words: Vec<ShellWord>,
    /// Whether the command is next to `&&`, `||`, `|` or `&`, so that it may not run, or may run in
    /// a subshell.
    pub(super) is_joined: bool,
    /// The line of its first word.
    pub(super) line: u32,
    /// The number of `(` minus the number of `)` that follow the command.
    pub(super) brackets: i32,
    /// The targets of `>` and `>>`. They are not among the words.
    pub(super) output_files: Vec<ShellWord>,
}

/// Returns the commands of a script. If parsing stopped before the end, also returns the line at
/// which it stopped.
pub(super) fn parse_commands(text: &str) -> (Vec<ShellCommand>, Option<u32>) {
    let mut lexer = ScriptLexer { rest: text, line: 1 };
    let (mut commands, mut command) = (Vec::new(), ShellCommand::default());
    let mut open_brackets = 0_u32;
    loop {
        lexer.skip_blanks();
        let line = lexer.line;
        if command.words.is_empty() {
            command.line = line;
        }
        let Some(c) = lexer.peek() else { break };
        match c {
            '#' => lexer.skip_while(|c| c != '\n'),
            '\n' | ';' => {
                lexer.next();
                commands.push(std::mem::take(&mut command));
            }
            '&' | '|' => {
                lexer.skip_while(|c| matches!(c, '&' | '|'));
                command.is_joined = true;
                commands.push(std::mem::take(&mut command));
                command.is_joined = true;
            }
            ')' if open_brackets == 0 => {
                lexer.next();
                commands.push(std::mem::take(&mut command));
                remove_case_patterns(&mut commands);
            }
            '(' | ')' => {
                lexer.next();
                command.brackets = if c == '(' { 1 } else { -1 };
                open_brackets = open_brackets.saturating_add_signed(command.brackets);
                commands.push(std::mem::take(&mut command));
            }
            // A here-document: the following lines are input, not commands.
            '<' if lexer.rest.starts_with("<<") => return (commands, Some(line)),
            '<' | '>' => {
                let rest = lexer.rest;
                lexer.skip_while(|c| matches!(c, '<' | '>' | '&' | '|'));
                let operator = &rest[..rest.len() - lexer.rest.len()];
                lexer.skip_blanks();
                let Some(target) = lexer.read_word() else { return (commands, Some(line)) };
                // `>&2` names a file descriptor.
                if c == '>' && !operator.ends_with('&') {
                    command.output_files.push(target);
                }
            }
            _ => {
                let Some(word) = lexer.read_word() else { return (commands, Some(line)) };
                command.words.push(word);
            }
        }
    }
    commands.push(command);
    (commands, None)
}

/// Removes the patterns of a `case`, such as `a|b)`, which were just parsed as commands.
fn remove_case_patterns(commands: &mut Vec<ShellCommand>) {
    let Some(line) = commands.last().map(|command| command.line) else { return };
    while let Some(pattern) = commands.pop_if(|last| last.words.len() == 1 && last.line == line) {
        if !pattern.is_joined {
            return;
        }
    }
}

struct ScriptLexer<'a> {
    rest: &'a str,
    line: u32,
}

impl ScriptLexer<'_> {
    fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    fn next(&mut self) -> Option<char> {
        let c = self.peek()?;
        self.rest = &self.rest[c.len_utf8()..];
        self.line += u32::from(c == '\n');
        Some(c)
    }

    fn skip_while(&mut self, goes: impl Fn(char) -> bool) {
        while self.peek().is_some_and(&goes) {
            self.next();
        }
    }

    /// Skips the blanks between words, and backslashes that continue a line.
    fn skip_blanks(&mut self) {
        loop {
            self.skip_while(|c| matches!(c, ' ' | '\t' | '\r'));
            if !self.skip_continuation() {
                return;
            }
        }
    }

    fn skip_continuation(&mut self) -> bool {
        let continued = ["\\\n", "\\\r\n"].into_iter().find(|end| self.rest.starts_with(end));
        continued.inspect(|end| end.chars().for_each(|_| _ = self.next())).is_some()
    }

    /// The next word; `None` if one of its quotes or brackets is not closed.
    fn read_word(&mut self) -> Option<ShellWord> {
        let mut word = ShellWord::new();
        while let Some(c) = self.peek() {
            let line = self.line;
            match c {
                ' ' | '\t' | '\r' | '\n' | ';' | '&' | '|' | ')' | '<' | '>' => break,
                // `(` begins an array if it follows `=`, and otherwise belongs to a function
                // definition.
                '(' if !ends_with_equals(&word) => break,
                '(' => {
                    self.next();
                    self.skip_brackets(')')?;
                    word.push((line, WordPart::Unknown));
                }
                '\'' => {
                    self.next();
                    self.read_single_quoted(&mut word)?;
                }
                '"' => {
                    self.next();
                    self.read_double_quoted(&mut word)?;
                }
                '\\' if self.skip_continuation() => {}
                '\\' => {
                    self.next();
                    let c = self.next().unwrap_or('\\');
                    push_char(&mut word, line, c);
                }
                '$' | '`' => self.read_expansion(&mut word)?,
                c => {
                    self.next();
                    push_char(&mut word, line, c);
                }
            }
        }
        Some(word)
    }

    fn read_single_quoted(&mut self, word: &mut ShellWord) -> Option<()> {
        word.push((self.line, WordPart::Text(String::new())));
        loop {
            let line = self.line;
            match self.next()? {
                '\'' => return Some(()),
                c => push_char(word, line, c),
            }
        }
    }

    fn read_double_quoted(&mut self, word: &mut ShellWord) -> Option<()> {
        word.push((self.line, WordPart::Text(String::new())));
        loop {
            let line = self.line;
            match self.peek()? {
                '"' => {
                    self.next();
                    return Some(());
                }
                '$' | '`' => self.read_expansion(word)?,
                '\\' if self.skip_continuation() => {}
                '\\' => {
                    self.next();
                    if !matches!(self.peek()?, '"' | '\\' | '$' | '`') {
                        push_char(word, line, '\\');
                    }
                    push_char(word, line, self.next()?);
                }
                c => {
                    self.next();
                    push_char(word, line, c);
                }
            }
        }
    }

    /// Reads an expansion, which begins with `$` or a backquote.
    fn read_expansion(&mut self, word: &mut ShellWord) -> Option<()> {
        let line = self.line;
        if self.next() == Some('`') {
            while self.next()? != '`' {}
            word.push((line, WordPart::Unknown));
            return Some(());
        }
        match self.peek() {
            Some(c) if is_name_char(c) && !c.is_ascii_digit() => {
                let name = self.read_variable_name();
                word.push((line, WordPart::Variable(name, None)));
            }
            Some('{') => {
                self.next();
                let inside = self.skip_brackets('}')?;
                word.push((line, parse_braced_variable(inside)));
            }
            Some('(') => {
                self.next();
                self.skip_brackets(')')?;
                word.push((line, WordPart::Unknown));
            }
            Some('\'') => {
                self.next();
                loop {
                    match self.next()? {
                        '\\' => _ = self.next()?,
                        '\'' => break,
                        _ => {}
                    }
                }
                word.push((line, WordPart::Unknown));
            }
            Some('0'..='9' | '@' | '*' | '#' | '?' | '$' | '!' | '-') => {
                self.next();
                word.push((line, WordPart::Unknown));
            }
            _ => push_char(word, line, '$'),
        }
        Some(())
    }

    fn read_variable_name(&mut self) -> String {
        let rest = self.rest;
        self.skip_while(is_name_char);
        rest[..rest.len() - self.rest.len()].to_owned()
    }

    /// Skips to the matching closing bracket and returns the enclosed text.
    fn skip_brackets(&mut self, close: char) -> Option<&str> {
        let open = if close == ')' { '(' } else { '{' };
        let (text, mut depth) = (self.rest, 1);
        loop {
            let rest = self.rest;
            match self.next()? {
                '\\' => _ = self.next()?,
                '\'' if close == ')' => while self.next()? != '\'' {},
                c if c == open => depth += 1,
                c if c == close => depth -= 1,
                _ => {}
            }
            if depth == 0 {
                return Some(&text[..text.len() - rest.len()]);
            }
        }
    }
}

/// Parses the text between `${` and `}`: a name, optionally with a literal default.
fn parse_braced_variable(inside: &str) -> WordPart {
    let end = inside.find(|c| !is_name_char(c)).unwrap_or(inside.len());
    let (name, rest) = inside.split_at(end);
    let default = rest.strip_prefix(":-").map(|text| text.trim_matches('"'));
    let is_plain = |text: &str| !text.contains(['$', '`', '\\', '"', '\'']);
    match default {
        None if rest.is_empty() && !name.is_empty() => WordPart::Variable(name.to_owned(), None),
        Some(text) if !name.is_empty() && is_plain(text) => {
            WordPart::Variable(name.to_owned(), Some(text.to_owned()))
        }
        Some(_) | None => WordPart::Unknown,
    }
}

/// Appends a character to the word's last part if that part is text from the same line. Otherwise
/// starts a new part.
fn push_char(word: &mut ShellWord, line: u32, c: char) {
    match word.last_mut() {
        Some((of, WordPart::Text(text))) if *of == line => text.push(c),
        _ => word.push((line, WordPart::Text(c.to_string()))),
    }
}

fn ends_with_equals(word: &ShellWord) -> bool {
    matches!(word.last(), Some((_, WordPart::Text(text))) if text.ends_with('='))
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}
