//! Gives symbolic names to values that differ between any two servers, such as zxids, session ids
//! and times. If two servers behave the same, their values get the same names.
//!
//! Zxids are shown relative to the zxid at the program's start. Sessions are named in the order in
//! which they were opened. Times are only compared with each other: if several nodes refer to the
//! same zxid, they must have the same time for that zxid.

use jute::{Decode, Error, Reader};
use std::collections::BTreeMap;
use wire::Stat;

/// The names assigned so far in one run of a program.
#[derive(Debug, Default)]
pub struct SymbolicNames {
    base: i64,
    sessions: BTreeMap<i64, String>,
    times: BTreeMap<i64, i64>,
}

/// The result of decoding a record, which may be truncated.
pub(super) type DecodeResult<T> = Result<T, Error>;

impl SymbolicNames {
    /// Sets the base zxid. Later zxids are shown relative to it.
    pub fn set_base_zxid(&mut self, zxid: i64) {
        self.base = zxid;
    }

    /// A zxid relative to the start. 0 and -1 are unchanged, since they mean "no transaction".
    #[must_use]
    pub fn format_zxid(&self, zxid: i64) -> String {
        match zxid {
            0 | -1 => zxid.to_string(),
            _ => format!("{:+}", zxid.wrapping_sub(self.base)),
        }
    }

    /// The name of a session in the reply to a connect request. A new session gets the next name.
    pub fn name_opened_session(&mut self, id: i64) -> String {
        let next = self.sessions.len();
        self.sessions.entry(id).or_insert_with(|| format!("S{next}")).clone()
    }

    /// The name of a session that a reply mentions. Ids without a name stay as they are.
    #[must_use]
    pub fn session_name(&self, id: i64) -> String {
        match self.sessions.get(&id) {
            Some(name) => name.clone(),
            None if id == 0 => "-".to_owned(),
            None => format!("{id:#x}"),
        }
    }

    /// Reads a stat and formats it compactly.
    ///
    /// # Errors
    /// If the input is truncated.
    pub fn format_stat(&mut self, reader: &mut Reader<'_>) -> DecodeResult<String> {
        let s = Stat::decode(reader)?;
        let times = self.check_times(&s);
        Ok(format!(
            "<c{} m{} p{} v{} cv{} av{} owner={} len={} kids={}{times}>",
            self.format_zxid(s.czxid),
            self.format_zxid(s.mzxid),
            self.format_zxid(s.pzxid),
            s.version,
            s.cversion,
            s.aversion,
            self.session_name(s.ephemeral_owner),
            s.data_length,
            s.num_children,
        ))
    }

    /// Checks the times of a stat. Returns an empty string if they are plausible, or else a
    /// description of the problem.
    fn check_times(&mut self, stat: &Stat) -> &'static str {
        let created = *self.times.entry(stat.czxid).or_insert(stat.ctime);
        let modified = *self.times.entry(stat.mzxid).or_insert(stat.mtime);
        if (stat.czxid == 0) != (stat.ctime == 0) || (stat.mzxid == 0) != (stat.mtime == 0) {
            " zero-time"
        } else if created != stat.ctime || modified != stat.mtime {
            " two-times-for-a-zxid"
        } else if stat.mzxid >= stat.czxid && stat.mtime < stat.ctime {
            " modified-before-created"
        } else {
            ""
        }
    }
}

/// The password that the reference derives from a session's id.
///
/// Source: the documented generator of `java.util.Random`, seeded with the id and a constant.
#[must_use]
pub fn derived_password(session: i64) -> Vec<u8> {
    const MULTIPLIER: u64 = 0x5_DEEC_E66D;
    const MASK: u64 = (1 << 48) - 1;
    let mut state = ((session as u64) ^ 0xB341_5C00 ^ MULTIPLIER) & MASK;
    let mut next = || {
        state = state.wrapping_mul(MULTIPLIER).wrapping_add(0xB) & MASK;
        ((state >> 16) as u32).to_le_bytes()
    };
    (0..4).flat_map(|_| next()).collect()
}

#[cfg(test)]
mod tests {
    use super::{SymbolicNames, derived_password};

    #[test]
    fn passwords_are_derived_as_observed() {
        let expected = [0xf2, 0x2a, 0xcd, 0x4a, 0x97, 0xe6, 0x9d, 0x6d];
        assert_eq!(derived_password(0x0001_0000_0000_0000)[..8], expected);
    }

    #[test]
    fn positions_are_relative_and_sessions_have_names() {
        let mut names = SymbolicNames::default();
        names.set_base_zxid(100);
        assert_eq!(
            (names.format_zxid(105), names.format_zxid(95), names.format_zxid(0)),
            ("+5".into(), "-5".into(), "0".into())
        );
        assert_eq!(names.name_opened_session(77), "S0");
        assert_eq!(names.name_opened_session(78), "S1");
        assert_eq!(names.name_opened_session(77), "S0");
        assert_eq!(names.session_name(78), "S1");
    }
}
