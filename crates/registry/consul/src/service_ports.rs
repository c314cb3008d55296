//! Parses the fields `Port` and `Ports` of an instance.

use crate::body::BodyFields;
use crate::rejection::HttpRejection;
use registry::model::NamedPort;
use std::collections::BTreeSet;

/// Returns the port for clients that name none, and the named ports.
pub(crate) fn take_ports(
    fields: &mut BodyFields,
) -> Result<(u16, Option<Vec<NamedPort>>), HttpRejection> {
    let port = fields.take_number("Port")?;
    let named = fields.take_objects("Ports")?.into_iter().map(parse_named_port);
    let named = named.collect::<Result<Vec<_>, _>>()?;
    if named.is_empty() {
        return Ok((port, None));
    }
    let mut names = BTreeSet::new();
    if let Some(repeated) = named.iter().find(|it| !names.insert(&it.name)) {
        return Err(invalid_ports(&format!("the name {:?} is not unique", repeated.name)));
    }
    let defaults: Vec<u16> = named.iter().filter(|it| it.is_default).map(|it| it.port).collect();
    let [default] = defaults[..] else {
        return Err(invalid_ports("exactly one port must be the Default"));
    };
    // A response has both fields, and clients write back what they have read.
    if port != 0 && port != default {
        return Err(invalid_ports("Port must be left out, or be the Default port"));
    }
    Ok((default, Some(named)))
}

fn parse_named_port(mut fields: BodyFields) -> Result<NamedPort, HttpRejection> {
    let named = NamedPort {
        name: fields.take_string("Name")?,
        port: fields.take_number("Port")?,
        is_default: fields.take_bool("Default")?,
    };
    fields.reject_unknown()?;
    if named.name.trim().is_empty() || named.port == 0 {
        return Err(invalid_ports("each needs a Name, and a Port greater than 0"));
    }
    Ok(named)
}

fn invalid_ports(why: &str) -> HttpRejection {
    HttpRejection::bad_request(format!("Invalid Ports: {why}"))
}
