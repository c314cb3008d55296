//! The response to a command.

use crate::admin::commands::complete;
use crate::admin::json::Object;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};

/// A JSON body, an HTTP status, and command-specific headers.
#[derive(Debug)]
pub(crate) struct Answer {
    status: StatusCode,
    headers: Vec<(HeaderName, String)>,
    body: Object,
}

impl Answer {
    /// A successful response with the command's output.
    pub(crate) fn new(command: &str, body: Object) -> Answer {
        Answer { status: StatusCode::OK, headers: Vec::new(), body: complete(body, command, None) }
    }

    /// An error response with the reason why the command was not executed.
    pub(crate) fn error(command: &str, status: StatusCode, reason: &str) -> Answer {
        let body = complete(Object::default(), command, Some(reason));
        Answer { status, headers: Vec::new(), body }
    }

    pub(crate) fn with_headers(self, headers: Vec<(HeaderName, String)>) -> Answer {
        Answer { headers, ..self }
    }
}

impl IntoResponse for Answer {
    fn into_response(self) -> Response {
        let kind = [(header::CONTENT_TYPE, "application/json")];
        let mut response = (self.status, kind, self.body.to_string()).into_response();
        for (name, value) in self.headers {
            if let Ok(value) = value.parse() {
                response.headers_mut().insert(name, value);
            }
        }
        response
    }
}
