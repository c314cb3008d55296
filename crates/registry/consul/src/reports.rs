//! `/v1/agent/check`: registration of individual checks, and status reports for TTL checks.

use crate::api::{Api, Call};
use crate::body::Fields;
use crate::contract::{Act, Reply};
use crate::definition;
use crate::provider::{allow, allow_change, allow_checks, done, register, remove_check, unknown};
use crate::refusal::Refusal;
use registry::model::{Key, Status, Value};

/// Registers a check for this host, or for an instance that is already registered.
pub(crate) fn register_check(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let mut check = definition::read(Fields::parse(call.request.body)?)?;
    if check.name.is_empty() {
        return Err(Refusal::bad("Missing check name"));
    }
    if check.id.is_empty() {
        check.id.clone_from(&check.name);
    }
    if let Some(service) = &check.service
        && api.registry.own(&Key::Service(api.site.name.clone(), service.clone())).is_none()
    {
        return Err(Refusal::new(404, format!("ServiceID {service:?} does not exist")));
    }
    allow(api, call, &api.site.name, check.service.as_deref())?;
    allow_change(api, call, &Key::Check(api.site.name.clone(), check.id.clone()))?;
    allow_checks(call, std::slice::from_ref(&check))?;
    register(api, Vec::new(), vec![check])?;
    done()
}

pub(crate) fn deregister_check(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let id = call.name("check ID")?;
    allow_change(api, call, &Key::Check(api.site.name.clone(), id.to_owned()))?;
    remove_check(api, id.to_owned())?;
    done()
}

pub(crate) fn pass(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    noted(api, call, Status::Passing)
}

pub(crate) fn warn(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    noted(api, call, Status::Warning)
}

pub(crate) fn fail(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    noted(api, call, Status::Critical)
}

/// Updates a TTL check with the status report in the request body. This form of report allows a
/// longer check output.
pub(crate) fn update(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let mut fields = Fields::parse(call.request.body)?;
    let (status, output) = (fields.text("Status")?, fields.text("Output")?);
    fields.end()?;
    if status.is_empty() {
        return Err(Refusal::bad("Invalid check status: it is missing"));
    }
    report(api, call, definition::status(&status)?, output)
}

fn noted(api: &mut Api<'_>, call: &Call<'_>, status: Status) -> Result<Reply, Refusal> {
    let note = call.parameter("note").unwrap_or_default().to_owned();
    report(api, call, status, note)
}

fn report(
    api: &mut Api<'_>,
    call: &Call<'_>,
    status: Status,
    output: String,
) -> Result<Reply, Refusal> {
    let id = call.name("check ID")?;
    let key = Key::Check(api.site.name.clone(), id.to_owned());
    allow_change(api, call, &key)?;
    match api.registry.own(&key) {
        Some(Value::Check(check)) if check.kind == "ttl" => {}
        Some(_) => {
            let text = format!("CheckID {id:?} does not have associated TTL");
            return Err(Refusal::new(500, text));
        }
        // Keep this wording: clients written for older Consul versions match on it to detect that
        // they must register again.
        None => {
            let Refusal { status, text } = unknown("check", id);
            let text = format!("{text} CheckID {id:?} does not have associated TTL");
            return Err(Refusal::new(status, text));
        }
    }
    api.acts.push(Act::Report { check: id.to_owned(), status, output });
    done()
}
