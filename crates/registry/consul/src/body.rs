//! Parses request bodies: JSON objects whose fields are consumed one by one. Leftover fields are an
//! error.
//!
//! Consul ignores the case of field names and, in most names, underscores: `ServiceID`, `serviceid`
//! and `service_id` are the same field. `null` is the same as an absent field.

use crate::go_duration;
use crate::rejection::HttpRejection;
use registry::model::Endpoint;
use serde::Deserialize;
use serde_json::{Deserializer, Map, Value};
use std::collections::BTreeMap;
use std::time::Duration;

/// The fields of a JSON object that have not been consumed yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct BodyFields {
    rest: Vec<(String, Value)>,
}

impl BodyFields {
    /// Parses a request body that is one object.
    pub(crate) fn parse(body: &[u8]) -> Result<BodyFields, HttpRejection> {
        if body.is_empty() {
            return Err(decode_error("the body is empty"));
        }
        let Value::Object(object) = parse_first_value(body)? else {
            return Err(decode_error("the body is not an object"));
        };
        Ok(BodyFields::new(object))
    }

    /// Parses a request body that is one object, or empty.
    pub(crate) fn parse_optional(body: &[u8]) -> Result<BodyFields, HttpRejection> {
        if matches!(body.trim_ascii(), b"" | b"null") {
            return Ok(BodyFields::default());
        }
        BodyFields::parse(body)
    }

    /// Parses a request body that is an array of objects.
    pub(crate) fn parse_list(body: &[u8]) -> Result<Vec<BodyFields>, HttpRejection> {
        let mut all = BodyFields { rest: vec![(String::new(), parse_first_value(body)?)] };
        all.take_objects("").map_err(|_| decode_error("the body is not a list of objects"))
    }

    pub(crate) fn new(object: Map<String, Value>) -> BodyFields {
        BodyFields { rest: object.into_iter().filter(|(_, value)| !value.is_null()).collect() }
    }

    /// Fails if an unknown field is left.
    pub(crate) fn reject_unknown(self) -> Result<(), HttpRejection> {
        match self.rest.first() {
            Some((name, _)) => Err(decode_error(format!("unknown field {name:?}"))),
            None => Ok(()),
        }
    }

    /// Discards fields that Consul accepts but that have no meaning here.
    pub(crate) fn ignore(&mut self, names: &[&str]) {
        names.iter().for_each(|name| drop(self.take(name)));
    }

    /// Consumes a field, and returns whether it had a non-empty value.
    pub(crate) fn take_is_set(&mut self, name: &str) -> bool {
        self.take(name).is_some_and(|value| !is_blank(&value))
    }

    pub(crate) fn take_string(&mut self, name: &str) -> Result<String, HttpRejection> {
        self.take_with(name, "a string", into_string)
    }

    pub(crate) fn take_bool(&mut self, name: &str) -> Result<bool, HttpRejection> {
        self.take_with(name, "true or false", |value| value.as_bool())
    }

    /// A non-negative integer.
    pub(crate) fn take_number<T: TryFrom<u64> + Default>(
        &mut self,
        name: &str,
    ) -> Result<T, HttpRejection> {
        let what = "an integer within its range";
        self.take_with(name, what, |value| value.as_u64().and_then(|number| number.try_into().ok()))
    }

    /// A duration, as a string such as `10s` or as nanoseconds. A negative duration counts as 0.
    pub(crate) fn take_duration(&mut self, name: &str) -> Result<Duration, HttpRejection> {
        Ok(Duration::from_nanos(u64::try_from(self.take_nanos(name)?).unwrap_or(0)))
    }

    /// The same, where an empty string counts as 0.
    pub(crate) fn take_duration_or_empty(&mut self, name: &str) -> Result<Duration, HttpRejection> {
        self.rest.retain(|(other, value)| !(is_same_field_name(other, name) && *value == ""));
        self.take_duration(name)
    }

    /// A duration that must not be negative. `None` if it is 0.
    pub(crate) fn take_positive_duration(
        &mut self,
        name: &str,
    ) -> Result<Option<Duration>, HttpRejection> {
        let nanos = u64::try_from(self.take_nanos(name)?);
        let nanos = nanos.map_err(|_| wrong_type_error(name, "greater than 0"))?;
        Ok((nanos > 0).then(|| Duration::from_nanos(nanos)))
    }

    /// A duration in nanoseconds, which may be negative.
    pub(crate) fn take_nanos(&mut self, name: &str) -> Result<i64, HttpRejection> {
        self.take_with(name, "a duration such as \"10s\"", |value| match value.as_str() {
            Some(text) => go_duration::parse(text),
            None => value.as_i64(),
        })
    }

    pub(crate) fn take_strings(&mut self, name: &str) -> Result<Vec<String>, HttpRejection> {
        self.take_with(name, "a list of strings", into_strings)
    }

    /// A list of strings, where a single string counts as a list of one.
    pub(crate) fn take_string_or_strings(
        &mut self,
        name: &str,
    ) -> Result<Vec<String>, HttpRejection> {
        self.take_with(name, "a list of strings", |value| match value.as_str() {
            Some("") => Some(Vec::new()),
            Some(text) => Some(vec![text.to_owned()]),
            None => into_strings(value),
        })
    }

    /// A nested object as it is.
    pub(crate) fn take_raw_object(
        &mut self,
        name: &str,
    ) -> Result<Map<String, Value>, HttpRejection> {
        self.take_with(name, "an object", into_object)
    }

    pub(crate) fn take_string_map(
        &mut self,
        name: &str,
    ) -> Result<BTreeMap<String, String>, HttpRejection> {
        self.take_with(name, "an object of strings", |value| {
            let pairs = into_object(value)?.into_iter();
            pairs.map(|(key, value)| Some((key, into_string(value)?))).collect()
        })
    }

    /// A map from names to lists of strings, such as headers, flattened into pairs.
    pub(crate) fn take_multimap(
        &mut self,
        name: &str,
    ) -> Result<Vec<(String, String)>, HttpRejection> {
        let mut all = Vec::new();
        self.take_with(name, "an object of lists of strings", |value| {
            for (name, values) in into_object(value)? {
                all.extend(into_strings(values)?.into_iter().map(|value| (name.clone(), value)));
            }
            Some(())
        })?;
        Ok(all)
    }

    pub(crate) fn take_endpoints(
        &mut self,
        name: &str,
    ) -> Result<BTreeMap<String, Endpoint>, HttpRejection> {
        let fields = self.take_object(name)?.unwrap_or_default();
        let endpoints = fields.rest.into_iter().map(|(tag, value)| {
            let object = into_object(value)
                .ok_or_else(|| wrong_type_error(&tag, "an address with a port"))?;
            let mut fields = BodyFields::new(object);
            let endpoint = Endpoint {
                address: fields.take_string("Address")?,
                port: fields.take_number("Port")?,
            };
            fields.reject_unknown()?;
            Ok((tag, endpoint))
        });
        endpoints.collect()
    }

    /// A nested object.
    pub(crate) fn take_object(&mut self, name: &str) -> Result<Option<BodyFields>, HttpRejection> {
        self.take_with(name, "an object", |value| Some(Some(BodyFields::new(into_object(value)?))))
    }

    pub(crate) fn take_objects(&mut self, name: &str) -> Result<Vec<BodyFields>, HttpRejection> {
        self.take_with(name, "a list of objects", |value| {
            into_array(value)?
                .into_iter()
                .map(|item| into_object(item).map(BodyFields::new))
                .collect()
        })
    }

    /// Whether a field is present, with any value.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.rest.iter().any(|(other, _)| is_same_field_name(other, name))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    fn take_with<T: Default>(
        &mut self,
        name: &str,
        what: &str,
        read: impl FnOnce(Value) -> Option<T>,
    ) -> Result<T, HttpRejection> {
        match self.take(name) {
            Some(value) => read(value).ok_or_else(|| wrong_type_error(name, what)),
            None => Ok(T::default()),
        }
    }

    /// Removes all fields with this name and returns the last one.
    fn take(&mut self, name: &str) -> Option<Value> {
        let found = self.rest.extract_if(.., |(other, _)| is_same_field_name(other, name));
        found.last().map(|(_, value)| value)
    }
}

/// The first JSON value in a body. As in Consul, trailing data such as a zero byte is ignored.
fn parse_first_value(body: &[u8]) -> Result<Value, HttpRejection> {
    Value::deserialize(&mut Deserializer::from_slice(body)).map_err(decode_error)
}

fn is_same_field_name(a: &str, b: &str) -> bool {
    let messages = |name: &str| name.len() - name.matches('_').count();
    let plain = |name| str::bytes(name).filter(|b| *b != b'_').map(|b| b.to_ascii_lowercase());
    messages(a) == messages(b) && plain(a).eq(plain(b))
}

fn is_blank(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Bool(true) => false,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(object) => object.values().all(is_blank),
    }
}

fn into_string(value: Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text),
        Value::Null => Some(String::new()),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => None,
    }
}

fn into_strings(value: Value) -> Option<Vec<String>> {
    into_array(value)?.into_iter().map(into_string).collect()
}

fn into_array(value: Value) -> Option<Vec<Value>> {
    match value {
        Value::Array(list) => Some(list),
        Value::Null => Some(Vec::new()),
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => None,
    }
}

fn into_object(value: Value) -> Option<Map<String, Value>> {
    match value {
        Value::Object(object) => Some(object),
        Value::Null => Some(Map::new()),
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => None,
    }
}

fn wrong_type_error(name: &str, what: &str) -> HttpRejection {
    decode_error(format!("{name} must be {what}"))
}

fn decode_error(why: impl std::fmt::Display) -> HttpRejection {
    HttpRejection::bad_request(format!("Request decode failed: {why}"))
}
