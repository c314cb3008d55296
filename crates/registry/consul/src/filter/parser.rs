//! The parser of filter expressions. `not` has the highest precedence, then `and`, then `or`.

use super::fields::{FieldSchema, FieldType};
use super::{Expression, FieldComparison, FieldPredicate, FilterError, RegexScanBudget};
use crate::options;
use regex::bytes::RegexBuilder;
use serde_json::Value;

/// Parses a complete expression on objects with these fields.
pub(super) fn parse(text: &str, fields: &'static [FieldSchema]) -> Result<Expression, FilterError> {
    let mut parser = Parser { text, at: 0, fields, depth: 0, regexes: 0 };
    if text.len() > LENGTH_MAX {
        return Err(
            parser.error_at(LENGTH_MAX, format!("the filter is longer than {LENGTH_MAX} bytes"))
        );
    }
    let expression = parser.parse_or()?;
    parser.skip_space();
    match parser.rest().chars().next() {
        None => Ok(expression),
        Some(found) => {
            Err(parser
                .error_at(parser.at, format!("expected `and`, `or` or the end, found {found:?}")))
        }
    }
}

struct Parser<'t> {
    text: &'t str,
    /// The current offset, in bytes.
    at: usize,
    fields: &'static [FieldSchema],
    depth: usize,
    regexes: usize,
}

/// One side of a comparison.
struct Operand {
    at: usize,
    /// The operand read as a literal value.
    text: String,
    /// The operand read as a field path. `None` if it is a number or is quoted.
    path: Option<Vec<String>>,
}

#[derive(Clone, Copy)]
enum Operator {
    Equals,
    Contains,
    In,
    Matches,
    IsEmpty,
}

impl Parser<'_> {
    fn parse_or(&mut self) -> Result<Expression, FilterError> {
        let mut any = vec![self.parse_and()?];
        while self.eat_keyword("or") {
            any.push(self.parse_and()?);
        }
        Ok(if any.len() == 1 { any.remove(0) } else { Expression::Any(any) })
    }

    fn parse_and(&mut self) -> Result<Expression, FilterError> {
        let mut all = vec![self.parse_term()?];
        while self.eat_keyword("and") {
            all.push(self.parse_term()?);
        }
        Ok(if all.len() == 1 { all.remove(0) } else { Expression::All(all) })
    }

    fn parse_term(&mut self) -> Result<Expression, FilterError> {
        let is_not = self.eat_keyword("not");
        if !is_not && !self.eat_symbol("(") {
            return self.parse_comparison().map(Expression::Match);
        }
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(self.error_at(self.at, format!("nested more than {DEPTH_MAX} levels deep")));
        }
        let inner =
            if is_not { Expression::Not(Box::new(self.parse_term()?)) } else { self.parse_or()? };
        if !is_not && !self.eat_symbol(")") {
            return Err(self.error_at(self.at, "`and`, `or` or `)` is missing"));
        }
        self.depth -= 1;
        Ok(inner)
    }

    fn parse_comparison(&mut self) -> Result<FieldComparison, FilterError> {
        let first = self.parse_operand()?;
        self.skip_space();
        let at = self.at;
        let (operator, is_negated) = self.parse_operator()?;
        let (selector, value) = match operator {
            Operator::In => (self.parse_operand()?, first.text),
            Operator::IsEmpty => (first, String::new()),
            Operator::Equals | Operator::Contains | Operator::Matches => {
                (first, self.parse_operand()?.text)
            }
        };
        let Some(path) = selector.path else {
            return Err(self.error_at(selector.at, "a field name is missing"));
        };
        let (field_type, is_key) = self.resolve_field_type(&path, selector.at)?;
        let predicate = self.build_predicate(field_type, operator, value, at)?;
        let if_missing = if is_key {
            matches!(predicate, FieldPredicate::IsEmpty)
        } else {
            predicate.matches(&field_type.zero_value(), &RegexScanBudget::default())
        };
        Ok(FieldComparison { path, test: predicate, is_negated, if_missing })
    }

    fn parse_operator(&mut self) -> Result<(Operator, bool), FilterError> {
        for (sign, is_negated) in [("==", false), ("!=", true)] {
            if self.eat_symbol(sign) {
                return Ok((Operator::Equals, is_negated));
            }
        }
        if self.eat_keyword("is") {
            let is_negated = self.eat_keyword("not");
            if self.eat_keyword("empty") {
                return Ok((Operator::IsEmpty, is_negated));
            }
            return Err(self.error_at(self.at, "`is` must be followed by `empty` or `not empty`"));
        }
        let is_negated = self.eat_keyword("not");
        let words = [
            ("in", Operator::In),
            ("contains", Operator::Contains),
            ("matches", Operator::Matches),
        ];
        match words.into_iter().find(|(word, _)| self.eat_keyword(word)) {
            Some((_, operator)) => Ok((operator, is_negated)),
            None => Err(self
                .error_at(self.at, "==, !=, `in`, `contains`, `matches` or `is empty` is missing")),
        }
    }

    /// Builds the test for a field. Fails if the field's type does not support the operator.
    fn build_predicate(
        &mut self,
        field_type: FieldType,
        operator: Operator,
        value: String,
        at: usize,
    ) -> Result<FieldPredicate, FilterError> {
        match (operator, field_type) {
            (Operator::Equals, FieldType::Text) => Ok(FieldPredicate::Is(Value::String(value))),
            (Operator::Equals, FieldType::Number) => match value.parse::<i64>() {
                Ok(number) => Ok(FieldPredicate::Is(number.into())),
                Err(_) => Err(self.error_at(at, format!("{value:?} is not an integer"))),
            },
            (Operator::Equals, FieldType::Flag) => {
                match options::parse_bool_parameter("", &value) {
                    Ok(flag) if !value.is_empty() => Ok(FieldPredicate::Is(flag.into())),
                    Ok(_) | Err(_) => {
                        Err(self.error_at(at, format!("{value:?} is not true or false")))
                    }
                }
            }
            (
                Operator::In | Operator::Contains,
                FieldType::Text
                | FieldType::Texts
                | FieldType::Pairs
                | FieldType::Lists
                | FieldType::Map(_),
            ) => Ok(FieldPredicate::Has(value)),
            (
                Operator::IsEmpty,
                FieldType::Texts
                | FieldType::Pairs
                | FieldType::Lists
                | FieldType::Map(_)
                | FieldType::Objects(_),
            ) => Ok(FieldPredicate::IsEmpty),
            (Operator::Matches, FieldType::Text) => self.compile_regex(&value, at),
            (_, FieldType::Object(fields) | FieldType::Objects(fields)) => {
                Err(self
                    .error_at(at, format!("select one of its fields: {}", field_name_list(fields))))
            }
            (
                Operator::Equals
                | Operator::In
                | Operator::Contains
                | Operator::Matches
                | Operator::IsEmpty,
                _,
            ) => Err(self.error_at(at, "this field does not support this operator")),
        }
    }

    fn compile_regex(&mut self, pattern: &str, at: usize) -> Result<FieldPredicate, FilterError> {
        self.regexes += 1;
        if self.regexes > REGEXES_MAX {
            return Err(self.error_at(at, format!("more than {REGEXES_MAX} regular expressions")));
        }
        let mut builder = RegexBuilder::new(pattern);
        // As in Go, `\w` and similar classes match only ASCII.
        builder.unicode(false).size_limit(REGEX_MAX_BYTES).dfa_size_limit(DFA_MAX_BYTES);
        match builder.build() {
            Ok(regex) => Ok(FieldPredicate::Matches(regex)),
            Err(error) => {
                let error = error.to_string();
                let last = error.lines().last().unwrap_or_default();
                Err(self.error_at(at, format!("invalid regular expression: {last}")))
            }
        }
    }

    /// The type of a field, and whether its path includes a map key.
    fn resolve_field_type(
        &self,
        path: &[String],
        at: usize,
    ) -> Result<(FieldType, bool), FilterError> {
        let (mut field_type, mut is_key) = (FieldType::Object(self.fields), false);
        for name in path {
            field_type = match field_type {
                FieldType::Object(fields) | FieldType::Objects(fields) => {
                    let found = fields.iter().find(|(other, _)| other == name);
                    let (_, field_type) = found.ok_or_else(|| {
                        self.error_at(
                            at,
                            format!(
                                "no field {name:?}; the fields are {}",
                                field_name_list(fields)
                            ),
                        )
                    })?;
                    *field_type
                }
                FieldType::Pairs => {
                    is_key = true;
                    FieldType::Text
                }
                FieldType::Lists => {
                    is_key = true;
                    FieldType::Texts
                }
                FieldType::Map(fields) => {
                    is_key = true;
                    FieldType::Object(fields)
                }
                FieldType::Text | FieldType::Number | FieldType::Flag | FieldType::Texts => {
                    return Err(self
                        .error_at(at, format!("no field {name:?}: its parent is not an object")));
                }
            };
        }
        Ok((field_type, is_key))
    }

    /// Parses a quoted string, a number, or a selector such as `Service.Meta["a-b"]`.
    fn parse_operand(&mut self) -> Result<Operand, FilterError> {
        self.skip_space();
        let at = self.at;
        match self.rest().chars().next() {
            Some('"' | '`') => Ok(Operand { at, text: self.parse_quoted()?, path: None }),
            Some(c) if c == '-' || c.is_ascii_digit() => {
                let text =
                    self.take_while(|c| c == '-' || c == '.' || c.is_ascii_digit()).to_owned();
                Ok(Operand { at, text, path: None })
            }
            Some(c) if c.is_ascii_alphabetic() => {
                let path = self.parse_selector()?;
                Ok(Operand { at, text: self.text[at..self.at].to_owned(), path: Some(path) })
            }
            Some(c) => Err(self.error_at(at, format!("expected a name or a value, found {c:?}"))),
            None => Err(self.error_at(at, "a name or a value is missing")),
        }
    }

    fn parse_selector(&mut self) -> Result<Vec<String>, FilterError> {
        let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let mut path = vec![self.take_while(is_name).to_owned()];
        loop {
            if self.rest().starts_with('.') {
                self.at += 1;
                let name = self.take_while(is_name).to_owned();
                if name.is_empty() {
                    return Err(self.error_at(self.at, "a name is missing after the dot"));
                }
                path.push(name);
            } else if self.rest().starts_with('[') {
                self.at += 1;
                self.skip_space();
                path.push(self.parse_quoted()?);
                if !self.eat_symbol("]") {
                    return Err(self.error_at(self.at, "`]` is missing"));
                }
            } else {
                return Ok(path);
            }
        }
    }

    /// Parses a string: either in double quotes with escapes, or in backticks without escapes.
    fn parse_quoted(&mut self) -> Result<String, FilterError> {
        let start = self.at;
        let mut chars = self.rest().char_indices();
        let quote = match chars.next() {
            Some((_, quote @ ('"' | '`'))) => quote,
            Some(_) | None => return Err(self.error_at(start, "a quoted string is missing")),
        };
        let mut text = String::new();
        while let Some((at, c)) = chars.next() {
            if c == quote {
                self.at += at + 1;
                return Ok(text);
            }
            if c != '\\' || quote == '`' {
                text.push(c);
                continue;
            }
            text.push(match chars.next() {
                Some((_, c @ ('\\' | '"'))) => c,
                Some((_, 'n')) => '\n',
                Some((_, 't')) => '\t',
                Some(_) | None => {
                    let why = r#"only \, ", n and t may follow \; use ` instead of ""#;
                    return Err(self.error_at(start + at, why));
                }
            });
        }
        Err(self.error_at(start, "unterminated string"))
    }

    /// Consumes a keyword if it is the next whole word.
    fn eat_keyword(&mut self, word: &str) -> bool {
        self.skip_space();
        let Some(behind) = self.rest().strip_prefix(word) else { return false };
        let is_whole =
            !behind.starts_with(|c: char| c.is_ascii_alphanumeric() || "_.[".contains(c));
        self.at += if is_whole { word.len() } else { 0 };
        is_whole
    }

    fn eat_symbol(&mut self, sign: &str) -> bool {
        self.skip_space();
        let is_next = self.rest().starts_with(sign);
        self.at += if is_next { sign.len() } else { 0 };
        is_next
    }

    fn take_while(&mut self, takes: impl Fn(char) -> bool) -> &str {
        let rest = &self.text[self.at..];
        let taken = &rest[..rest.find(|c| !takes(c)).unwrap_or(rest.len())];
        self.at += taken.len();
        taken
    }

    fn skip_space(&mut self) {
        self.take_while(|c| c.is_ascii_whitespace());
    }

    fn rest(&self) -> &str {
        &self.text[self.at..]
    }

    fn error_at(&self, at: usize, why: impl Into<String>) -> FilterError {
        let before = self.text.char_indices().take_while(|(place, _)| *place < at).count();
        FilterError { at: before + 1, why: why.into() }
    }
}

fn field_name_list(fields: &[FieldSchema]) -> String {
    fields.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
}

/// The maximum length of an expression, in bytes. Typical expressions have a few hundred.
const LENGTH_MAX: usize = 4096;
/// The maximum nesting depth of parentheses and `not`.
const DEPTH_MAX: usize = 32;
/// The maximum number of regular expressions in one filter.
const REGEXES_MAX: usize = 8;
/// The maximum size of a compiled regular expression. Worst-case matching time is proportional to
/// it.
const REGEX_MAX_BYTES: usize = 16 << 10;
/// The maximum size of a regular expression's DFA cache.
const DFA_MAX_BYTES: usize = 256 << 10;
