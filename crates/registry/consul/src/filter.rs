//! The filter expressions with which clients select results, such as `"blue" in Service.Tags and
//! Service.Meta.version != "1"`.
//!
//! An expression is validated against the fields of the result type, so a misspelled name gives an
//! error instead of an empty result. Source: the grammar of hashicorp/go-bexpr, which defines the
//! language.

mod fields;
mod parser;

pub(crate) use fields::{CHECK, CLAIMS, ENTRY, FieldSchema, NODE, SERVICE, SERVICE_NODE};

use regex::bytes::Regex;
use serde::Serialize;
use serde_json::Value;
use std::cell::Cell;
use thiserror::Error;

/// A parsed filter expression: a predicate on JSON objects.
#[derive(Clone, Debug)]
pub struct Filter {
    root: Expression,
}

/// Why an expression is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("at character {at}: {why}")]
pub struct FilterError {
    /// The position of the error, in characters, starting at 1.
    pub at: usize,
    /// A description of the error.
    pub why: String,
}

#[derive(Clone, Debug)]
enum Expression {
    All(Vec<Expression>),
    Any(Vec<Expression>),
    Not(Box<Expression>),
    Match(FieldComparison),
}

/// A test of one field.
#[derive(Clone, Debug)]
struct FieldComparison {
    path: Vec<String>,
    test: FieldPredicate,
    is_negated: bool,
    /// The result of the test if the field is absent.
    if_missing: bool,
}

#[derive(Clone, Debug)]
enum FieldPredicate {
    Is(Value),
    /// True if a list contains this string as an element, a map contains it as a key, or a string
    /// contains it as a substring.
    Has(String),
    IsEmpty,
    Matches(Regex),
}

impl Filter {
    /// Parses an expression on service instances, in the format of `/v1/health/service`.
    ///
    /// # Errors
    /// If the expression is invalid or exceeds a limit.
    pub fn of_instances(text: &str) -> Result<Filter, FilterError> {
        Filter::parse(text, ENTRY)
    }

    pub(crate) fn parse(text: &str, fields: &'static [FieldSchema]) -> Result<Filter, FilterError> {
        parser::parse(text, fields).map(|root| Filter { root })
    }

    /// Whether the object matches the expression.
    #[must_use]
    pub fn matches(&self, object: &Value) -> bool {
        self.root.matches(object, &RegexScanBudget::default())
    }
}

/// Counts the bytes that regular expressions have scanned for one request. A crafted pattern can
/// take a microsecond per byte, and all other requests wait in the meantime.
#[derive(Clone, Debug, Default)]
pub(crate) struct RegexScanBudget {
    bytes: Cell<usize>,
}

impl RegexScanBudget {
    /// Whether the limit was exceeded. If so, the result is invalid and the request must fail.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.bytes.get() > EFFORT_MAX_BYTES
    }

    fn add(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() + bytes);
    }
}

/// The maximum number of bytes to scan, enough for the names of 50,000 instances. The slowest
/// patterns take about a second to scan this many bytes.
const EFFORT_MAX_BYTES: usize = 1 << 20;

/// The items that match the filter, or all items if there is no filter.
pub(crate) fn filter_items<T: Serialize>(
    items: impl Iterator<Item = T>,
    filter: Option<&Filter>,
    budget: &RegexScanBudget,
) -> Vec<T> {
    let Some(filter) = filter else { return items.collect() };
    let holds = |item: &T| {
        serde_json::to_value(item).is_ok_and(|value| filter.root.matches(&value, budget))
    };
    items.filter(holds).collect()
}

impl Expression {
    fn matches(&self, object: &Value, budget: &RegexScanBudget) -> bool {
        match self {
            Expression::All(all) => all.iter().all(|one| one.matches(object, budget)),
            Expression::Any(any) => any.iter().any(|one| one.matches(object, budget)),
            Expression::Not(not) => !not.matches(object, budget),
            Expression::Match(one) => one.matches(object, &one.path, budget),
        }
    }
}

impl FieldComparison {
    /// If the path passes through a list of objects, one matching object is enough.
    fn matches(&self, value: &Value, path: &[String], budget: &RegexScanBudget) -> bool {
        let Some((name, rest)) = path.split_first() else {
            return self.test.matches(value, budget) != self.is_negated;
        };
        if let Value::Array(items) = value {
            return items.iter().any(|item| self.matches(item, path, budget));
        }
        match value.get(name) {
            Some(value) => self.matches(value, rest, budget),
            None => self.if_missing != self.is_negated,
        }
    }
}

impl FieldPredicate {
    fn matches(&self, value: &Value, budget: &RegexScanBudget) -> bool {
        match (self, value) {
            (FieldPredicate::Is(expected), _) => value == expected,
            (FieldPredicate::Has(part), Value::String(text)) => text.contains(part),
            (FieldPredicate::Has(item), Value::Array(list)) => list.iter().any(|has| has == item),
            (FieldPredicate::Has(key), Value::Object(map)) => map.contains_key(key),
            (FieldPredicate::IsEmpty, Value::Array(list)) => list.is_empty(),
            (FieldPredicate::IsEmpty, Value::Object(map)) => map.is_empty(),
            (FieldPredicate::Matches(regex), Value::String(text)) => {
                budget.add(text.len());
                !budget.is_exceeded() && regex.is_match(text.as_bytes())
            }
            (FieldPredicate::Has(_) | FieldPredicate::IsEmpty | FieldPredicate::Matches(_), _) => {
                false
            }
        }
    }
}

#[cfg(test)]
mod tests;
