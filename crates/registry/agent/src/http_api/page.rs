//! The read-only status page at `/ui`: the services, and why each instance is or is not offered.

use super::HttpApi;
use crate::clock::wall_time;
use crate::watches::encoded;
use crate::why::{self, Explained};
use consul::acl::{Access, Resource};
use consul::{Answer, Request};

impl HttpApi {
    /// Lists the services, or with `?service=NAME` the instances of one.
    pub(super) fn page(&self, request: &Request<'_>) -> Result<Answer, Answer> {
        let (rules, wall) = (self.rules(request)?, u64::try_from(wall_time().0).unwrap_or(0));
        let (title, rows) = self.0.host.with_registry(|registry, now, _| {
            if let Some(name) = request.parameter("service") {
                let instances = why::explain(registry, name, now, wall, &rules);
                let head = row("th", ["Node", "ID", "Address", "Status", "Reasons"].map(text));
                return (text(name), head + &instances.iter().map(instance).collect::<String>());
            }
            let mut rows = row("th", ["Service", "Instances", "Offered"].map(text));
            let names = registry.services().1;
            for name in names.keys().filter(|it| rules.allows(Resource::Service, Access::Read, it))
            {
                let view = registry.service(name);
                let link = format!("<a href=\"?service={}\">{}</a>", encoded(name), text(name));
                let counts =
                    [view.instances.len(), view.offered().count()].map(|it| it.to_string());
                rows += &row("td", [link].into_iter().chain(counts));
            }
            ("Services".to_owned(), rows)
        });
        let page = format!(
            "<!doctype html><html lang=en><meta charset=utf-8><title>{title}</title>\
             <style>{STYLE}</style><main><h1>{title}</h1><table>{rows}</table></main>"
        );
        let policy = "default-src 'none'; style-src 'unsafe-inline'";
        let headers = [("Content-Type", "text/html"), ("Content-Security-Policy", policy)];
        let headers = headers.map(|(name, value)| (name, value.into())).into();
        Ok(Answer { status: 200, headers, body: page.into() })
    }
}

fn instance(Explained { node, id, address, standing, reasons, .. }: &Explained) -> String {
    let reasons: Vec<String> = reasons.iter().map(|reason| text(&reason.says)).collect();
    row(
        "td",
        [node, id, address, standing].map(|it| text(it)).into_iter().chain([reasons.join("<br>")]),
    )
}

/// A table row whose cells contain this HTML.
fn row(tag: &str, cells: impl IntoIterator<Item = String>) -> String {
    cells.into_iter().fold("<tr>".to_owned(), |row, cell| format!("{row}<{tag}>{cell}</{tag}>"))
}

/// Escapes text for the content of an element.
fn text(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

const STYLE: &str = ":root{color-scheme:light dark;font:16px system-ui}\
                     td,th{text-align:left;vertical-align:top;padding:.3em 2em .3em 0}";
