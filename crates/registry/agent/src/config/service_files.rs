//! Reads services and checks from the files that `--service` names. The files use Consul's JSON
//! format:
//!
//! ```json
//! {"service": {"name": "shop", "port": 8080, "check": {"http": "http://localhost:8080/ok",
//! "interval": "10s"}}}
//! ```

use crate::host::start::StartError;
use agent_core::FileRegistration;
use serde_json::{Map, Value};
use std::path::Path;

/// Reads a definition file.
pub(crate) fn read_definition_file(path: &Path) -> Result<Vec<FileRegistration>, StartError> {
    let failed = |text: String| StartError::Definition(path.display().to_string(), text);
    let bytes = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
    parse(&bytes, &path.display().to_string()).map_err(failed)
}

fn parse(bytes: &[u8], origin: &str) -> Result<Vec<FileRegistration>, String> {
    let text = text_files::decode(bytes).map_err(|error| error.to_string())?;
    let all: Map<String, Value> = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    let mut found = Vec::new();
    for (name, value) in all {
        let is_service = match name.to_lowercase().trim_end_matches('s') {
            "service" => true,
            "check" => false,
            _ => return Err(format!("{name:?} is not one of service, services, check or checks")),
        };
        let values = if let Value::Array(values) = value { values } else { vec![value] };
        let registration = |value: Value| FileRegistration {
            origin: origin.to_owned(),
            is_service,
            body: value.to_string(),
        };
        found.extend(values.into_iter().map(registration));
    }
    if found.is_empty() {
        Err("the file defines no services or checks".to_owned())
    } else {
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::FileRegistration;

    const SERVICE: bool = true;
    const CHECK: bool = false;

    fn parse(text: &str) -> Result<Vec<FileRegistration>, String> {
        super::parse(text.as_bytes(), "")
    }

    fn of(is_service: bool, body: &str) -> FileRegistration {
        FileRegistration { origin: String::new(), is_service, body: body.to_owned() }
    }

    #[test]
    fn single_definitions_and_lists_are_parsed() {
        let one = parse("\u{feff}{\"service\": {\"name\": \"a\"}}");
        assert_eq!(one, Ok(vec![of(SERVICE, "{\"name\":\"a\"}")]));
        let text = r#"{"checks": [{"id": "c"}], "Services": [{"name": "a"}, {"name": "b"}]}"#;
        let mut several = parse(text).expect("it is good");
        several.sort_by(|a, b| a.body.cmp(&b.body));
        let expected =
            [(CHECK, r#"{"id":"c"}"#), (SERVICE, r#"{"name":"a"}"#), (SERVICE, r#"{"name":"b"}"#)];
        assert_eq!(several, expected.map(|(target, body)| of(target, body)));
    }

    #[test]
    fn invalid_files_report_a_reason() {
        for (text, why) in [
            ("{}", "the file defines no services or checks"),
            (r#"{"name": "a"}"#, r#""name" is not one of service, services, check or checks"#),
            ("{\"service\": {}", "EOF while parsing an object at line 1 column 14"),
        ] {
            assert_eq!(parse(text), Err(why.to_owned()));
        }
    }
}
