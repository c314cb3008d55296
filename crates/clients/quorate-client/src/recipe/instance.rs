//! A service instance in the JSON format of Curator's service discovery. Unknown fields are
//! preserved.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// An instance of a service.
///
/// ```
/// use quorate_client::Instance;
///
/// let instance = Instance::new("shop", "shop-1").at("10.0.0.7", 8080);
/// assert_eq!(instance.uri(), "http://10.0.0.7:8080");
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Instance {
    /// The name of the service.
    pub name: String,
    /// The id, which is unique among the instances of the service.
    pub id: String,
    /// Its host: a name or an IP address.
    #[serde(default)]
    pub address: Option<String>,
    /// Its port. Java programs can store numbers here that are not valid ports.
    #[serde(default)]
    pub port: Option<i32>,
    /// Its port for TLS.
    #[serde(default)]
    pub ssl_port: Option<i32>,
    /// Application-defined data. Java programs name the payload's class in the field `@class`, and
    /// read only payloads of the class that they expect.
    #[serde(default)]
    pub payload: Value,
    /// When it was registered, in milliseconds since the Unix epoch.
    #[serde(default, rename = "registrationTimeUTC")]
    pub registration_time_ms: i64,
    /// The lifetime of its znode.
    #[serde(default)]
    pub service_type: ServiceType,
    /// How its URI is built.
    #[serde(default)]
    pub uri_spec: Option<UriSpec>,
    /// All other fields.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// The lifetime of an instance's znode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[non_exhaustive]
pub enum ServiceType {
    /// The znode lasts as long as the session.
    #[default]
    Dynamic,
    /// The znode lasts until a client deletes it.
    Static,
    /// Same as `Static`.
    Permanent,
    /// Like `Dynamic`, with a sequence number in the znode's name.
    DynamicSequential,
    /// An unknown type, with its name.
    #[serde(untagged)]
    Other(String),
}

/// A URI with variables, such as `{scheme}://{address}:{port}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UriSpec {
    /// The literals and variables, in order.
    pub parts: Vec<UriPart>,
}

/// A literal or a variable in a URI.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UriPart {
    /// The literal text, or the name of the variable.
    pub value: String,
    /// Whether this part is a variable.
    pub variable: bool,
}

impl Instance {
    /// An instance without an address.
    #[must_use]
    pub fn new(name: &str, id: &str) -> Instance {
        Instance {
            name: name.to_owned(),
            id: id.to_owned(),
            address: None,
            port: None,
            ssl_port: None,
            payload: Value::Null,
            registration_time_ms: 0,
            service_type: ServiceType::Dynamic,
            uri_spec: None,
            other: Map::new(),
        }
    }

    /// Sets the address and port.
    #[must_use]
    pub fn at(self, address: &str, port: u16) -> Instance {
        Instance { address: Some(address.to_owned()), port: Some(port.into()), ..self }
    }

    /// Sets the payload.
    #[must_use]
    pub fn payload(self, payload: Value) -> Instance {
        Instance { payload, ..self }
    }

    /// Parses a registered instance.
    ///
    /// # Errors
    /// A description of the JSON error and its position.
    pub fn from_json(json: &[u8]) -> Result<Instance, String> {
        serde_json::from_slice(json).map_err(|error| error.to_string())
    }

    /// The JSON that is stored when the instance is registered.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("all keys are texts")
    }

    /// Whether the instance accepts traffic. Curator stores this flag in a field of the instance,
    /// and Spring Cloud stores it as a status in the metadata.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        let status = &self.payload["metadata"]["instance_status"];
        let is_up = status.as_str().is_none_or(|status| status.is_empty() || status == "UP");
        is_up && self.other.get("enabled") != Some(&Value::Bool(false))
    }

    /// The instance's URI, built from its `uri_spec`, or from `{scheme}://{address}:{port}` if it
    /// has none. The scheme is `https` if the instance has a TLS port. Variables without a value
    /// are left out.
    #[must_use]
    pub fn uri(&self) -> String {
        let number = |number: Option<i32>| number.map(|number| number.to_string());
        let scheme = if self.ssl_port.is_some() { "https" } else { "http" };
        let fill = |part: &UriPart| match part.value.as_str() {
            text if !part.variable => Some(text.to_owned()),
            "scheme" => Some(scheme.to_owned()),
            "name" => Some(self.name.clone()),
            "id" => Some(self.id.clone()),
            "address" => self.address.clone(),
            "port" => number(self.port),
            "ssl-port" => number(self.ssl_port),
            "registration-time-utc" => Some(self.registration_time_ms.to_string()),
            "service-type" => {
                let name = serde_json::to_value(&self.service_type).ok()?;
                Some(name.as_str()?.to_lowercase())
            }
            "[" => Some("{".to_owned()),
            "]" => Some("}".to_owned()),
            _ => None,
        };
        let spec = self.uri_spec.clone().unwrap_or_else(|| {
            let port = if self.ssl_port.is_some() { "ssl-port" } else { "port" };
            UriSpec::new(&format!("{{scheme}}://{{address}}:{{{port}}}"))
        });
        spec.parts.iter().filter_map(fill).collect()
    }
}

impl UriSpec {
    /// Parses a URI template, in which variable names are in braces.
    #[must_use]
    pub fn new(text: &str) -> UriSpec {
        let mut parts = Vec::new();
        for piece in text.split_inclusive(['{', '}']) {
            let (value, variable) = match piece.strip_suffix('}') {
                Some(name) => (name.trim(), true),
                None => (piece.trim_suffix('{'), false),
            };
            if !value.is_empty() {
                parts.push(UriPart { value: value.to_owned(), variable });
            }
        }
        UriSpec { parts }
    }
}

#[cfg(test)]
mod tests {
    use super::{Instance, ServiceType, UriSpec};

    /// A registration as Spring Cloud writes it, with some unknown fields added.
    const SPRING: &str = r#"{"name":"shop","id":"6d4e","address":"shop1","port":8005,"sslPort":null,"payload":{"@class":"org.springframework.cloud.zookeeper.discovery.ZookeeperInstance","id":"application-1","metadata":{"instance_status":"UP"},"name":"shop"},"registrationTimeUTC":1610116500446,"serviceType":"DYNAMIC","uriSpec":{"parts":[{"value":"scheme","variable":true},{"value":"://","variable":false},{"value":"address","variable":true},{"value":":","variable":false},{"value":"port","variable":true}]},"enabled":true,"later":[1,{"a":2.5}]}"#;

    #[test]
    fn foreign_instances_round_trip_unchanged() {
        let instance = Instance::from_json(SPRING.as_bytes()).unwrap();
        let value = |json: &str| serde_json::from_str::<serde_json::Value>(json).unwrap();
        assert_eq!(value(&instance.to_json()), value(SPRING));
        assert_eq!(instance.uri(), "http://shop1:8005");
        assert_eq!(instance.uri_spec, Some(UriSpec::new("{scheme}://{ address }:{port}")));
        assert!(instance.is_enabled());
        for (old, new) in [(r#""UP""#, r#""OUT_OF_SERVICE""#), ("true,\"later", "false,\"later")] {
            let down = SPRING.replace(old, new);
            assert!(!Instance::from_json(down.as_bytes()).unwrap().is_enabled());
        }
    }

    #[test]
    fn only_name_and_id_are_required() {
        let little = br#"{"name":"a","id":"b","serviceType":"ETERNAL","sslPort":443}"#;
        let instance = Instance::from_json(little).unwrap();
        assert_eq!(instance.service_type, ServiceType::Other("ETERNAL".to_owned()));
        assert_eq!(instance.uri(), "https://:443");
        for bad in ["", "null", "{}", r#"{"name":"a"}"#, r#"{"name":"a","id":"b","port":"x"}"#] {
            assert!(Instance::from_json(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
