//! Commands about the process and its settings. They also run while the server is not serving
//! clients.

use super::{CommandInput, is_serving};
use crate::admin::json::{Json, JsonObject};
use member_status::{NOT_SERVING, ServerDataSource};
use metrics::MetricValue;

pub(super) fn environment(asked: &mut CommandInput<'_>) -> JsonObject {
    let text = server::environment(&asked.server_ref.static_info().version).to_string();
    // The first line is a heading.
    text.lines().skip(1).filter_map(|line| line.split_once('=')).collect()
}

pub(super) fn system_properties(asked: &mut CommandInput<'_>) -> JsonObject {
    asked
        .server_ref
        .static_info()
        .properties
        .iter()
        .map(|(name, value)| (name, value.as_str()))
        .collect()
}

pub(super) fn initial_configuration(asked: &mut CommandInput<'_>) -> JsonObject {
    let text = asked.server_ref.static_info().initial_configuration.as_str();
    JsonObject::default().with("initial_configuration", text)
}

pub(super) fn monitor(asked: &mut CommandInput<'_>) -> JsonObject {
    let Some(facts) = &asked.view else {
        return JsonObject::default().with("error", NOT_SERVING);
    };
    let mut all = Vec::new();
    facts.metrics_snapshot().view().each(&mut |name, value| {
        let value = match value {
            MetricValue::Text(text) => Json::from(text),
            MetricValue::Integer(number) => Json::from(number),
            MetricValue::Decimal(number) => Json::from(number),
        };
        all.push((name.to_owned(), value));
    });
    if !is_serving(Some(facts)) {
        // Zabbix's template reports an outage when it gets no uptime.
        all.retain(|(name, _)| name != "uptime");
        all.push(("error".to_owned(), Json::from(NOT_SERVING)));
    }
    all.into_iter().collect()
}

pub(super) fn trace_mask(asked: &mut CommandInput<'_>) -> JsonObject {
    let mask = asked.view.as_ref().map_or(TRACE_MASK, |facts| facts.trace_mask());
    JsonObject::default().with("tracemask", mask)
}

pub(super) fn set_trace_mask(asked: &mut CommandInput<'_>) -> JsonObject {
    let wrong = "setTraceMask requires long traceMask argument";
    let given = asked.parameters.iter().find(|(name, _)| name == "traceMask");
    let Some((_, text)) = given else { return JsonObject::default().with("error", wrong) };
    let Ok(mask) = text.parse::<i64>() else {
        return JsonObject::default().with("error", format!("{wrong}, got {text}"));
    };
    if let Some(facts) = &mut asked.view {
        facts.set_trace_mask(mask);
    }
    JsonObject::default().with("tracemask", mask)
}

/// The trace mask that is reported for a server that has not started yet.
const TRACE_MASK: i64 = 306;
