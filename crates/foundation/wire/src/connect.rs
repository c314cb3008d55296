//! The handshake: the first frame in each direction, without a header.

use jute::{Encode, Error, Reader, Writer};

/// Size of a session's password in bytes.
pub const PASSWORD_SIZE: usize = 16;

/// The first frame from a client, which opens a new session or resumes an existing one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectRequest<'a> {
    /// Sent as 0 and never checked.
    pub protocol_version: i32,
    /// The highest zxid that the client has seen.
    pub last_zxid_seen: i64,
    /// The requested session timeout, in ms.
    pub timeout_ms: i32,
    /// 0 for a new session.
    pub session_id: i64,
    /// The session's password; null counts as empty.
    pub password: &'a [u8],
    /// Whether the client accepts a read-only server; `None` from clients older than 3.4.
    pub read_only: Option<bool>,
}

impl ConnectRequest<'static> {
    /// The request for a new session, from a client that has seen no zxid and needs a writable
    /// server. The requested timeout is in ms.
    #[must_use]
    pub const fn new_session(timeout_ms: i32) -> Self {
        ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms,
            session_id: 0,
            password: &[0; PASSWORD_SIZE],
            read_only: Some(false),
        }
    }
}

impl<'a> ConnectRequest<'a> {
    /// Reads the frame's payload. Trailing bytes are ignored.
    ///
    /// # Errors
    /// If the payload ends early or a length is not allowed.
    pub fn decode(r: &mut Reader<'a>) -> Result<Self, Error> {
        Ok(ConnectRequest {
            protocol_version: r.int()?,
            last_zxid_seen: r.long()?,
            timeout_ms: r.int()?,
            session_id: r.long()?,
            password: r.buffer()?.unwrap_or_default(),
            read_only: if r.is_empty() { None } else { Some(r.bool()?) },
        })
    }
}

impl Encode for ConnectRequest<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        let w = Writer::new(out)
            .int(self.protocol_version)
            .long(self.last_zxid_seen)
            .int(self.timeout_ms)
            .long(self.session_id)
            .buffer(Some(self.password));
        if let Some(read_only) = self.read_only {
            w.bool(read_only);
        }
    }
}

/// The server's response to a [`ConnectRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectResponse {
    /// The negotiated session timeout in ms; 0 when the session is refused.
    pub timeout_ms: i32,
    /// The session; 0 when refused.
    pub session_id: i64,
    /// The session's password; zeros when refused.
    pub password: [u8; PASSWORD_SIZE],
    /// Whether this server is read-only; omitted if the client did not send the flag.
    pub read_only: Option<bool>,
}

impl ConnectResponse {
    /// The response if the session has ended or the password is wrong.
    #[must_use]
    pub fn refused(read_only: Option<bool>) -> ConnectResponse {
        ConnectResponse { timeout_ms: 0, session_id: 0, password: [0; PASSWORD_SIZE], read_only }
    }

    /// Reads the frame's payload.
    ///
    /// # Errors
    /// If the payload ends early or the password has the wrong size.
    pub fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        r.int()?;
        let timeout_ms = r.int()?;
        let session_id = r.long()?;
        let password = r.buffer()?.unwrap_or_default();
        let length = i32::try_from(password.len()).unwrap_or(i32::MAX);
        Ok(ConnectResponse {
            timeout_ms,
            session_id,
            password: password.try_into().map_err(|_| Error::BadLength(length))?,
            read_only: if r.is_empty() { None } else { Some(r.bool()?) },
        })
    }
}

impl Encode for ConnectResponse {
    fn encode(&self, out: &mut Vec<u8>) {
        let w = Writer::new(out)
            .int(0)
            .int(self.timeout_ms)
            .long(self.session_id)
            .buffer(Some(&self.password));
        if let Some(read_only) = self.read_only {
            w.bool(read_only);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{ConnectRequest, ConnectResponse};
    use crate::tests::bytes_of;
    use jute::Reader;

    #[test]
    fn the_old_form_has_44_bytes_and_is_answered_with_36() {
        let new = ConnectRequest::new_session(10_000);
        let request = ConnectRequest { last_zxid_seen: 7, read_only: None, ..new };
        let bytes = bytes_of(&request);
        assert_eq!(bytes.len(), 44);
        assert_eq!(ConnectRequest::decode(&mut Reader::new(&bytes)), Ok(request));
        assert_eq!(bytes_of(&ConnectResponse::refused(None)).len(), 36);
        assert_eq!(bytes_of(&ConnectResponse::refused(Some(false))).len(), 37);
    }
}
