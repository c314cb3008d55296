//! ACLs: owned types for ACLs that are stored, and borrowed types for ACLs that are only read from
//! a record.

use jute::{Decode, Encode, Error, Reader, put_int, put_string};
use std::borrow::Cow;

/// Permission bits.
pub mod perms {
    /// Read data and children, and receive watch events.
    pub const READ: i32 = 1;
    /// Write data.
    pub const WRITE: i32 = 2;
    /// Create children.
    pub const CREATE: i32 = 4;
    /// Delete children.
    pub const DELETE: i32 = 8;
    /// Change the ACL.
    pub const ADMIN: i32 = 16;
    /// All permissions.
    pub const ALL: i32 = 31;

    /// Permissions as letters, such as `cdrwa`.
    #[must_use]
    pub fn letters(bits: i32) -> String {
        LETTERS.iter().filter(|(bit, _)| bits & bit != 0).map(|(_, message)| *message).collect()
    }

    /// Parses letters such as `cdrwa`.
    ///
    /// # Errors
    /// The first unknown letter.
    pub fn from_letters(letters: &str) -> Result<i32, char> {
        letters.chars().try_fold(0, |bits, letter| {
            Ok(bits | LETTERS.iter().find(|(_, known)| *known == letter).ok_or(letter)?.0)
        })
    }

    const LETTERS: [(i32, char); 5] =
        [(CREATE, 'c'), (DELETE, 'd'), (READ, 'r'), (WRITE, 'w'), (ADMIN, 'a')];
}

/// The ACL id that represents `world:anyone` with all permissions in logs and snapshots.
pub const OPEN_ACL_ID: i64 = -1;

/// An identity of a connection or in an ACL entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AuthId {
    /// The authentication scheme, such as `digest` or `ip`.
    pub scheme: String,
    /// The identity within the scheme, such as an address.
    pub id: String,
}

impl AuthId {
    /// The identity `scheme:id`.
    pub fn new(scheme: impl Into<String>, id: impl Into<String>) -> AuthId {
        AuthId { scheme: scheme.into(), id: id.into() }
    }
}

impl Encode for AuthId {
    fn encode(&self, out: &mut Vec<u8>) {
        put_string(out, &self.scheme);
        put_string(out, &self.id);
    }
}

/// One entry of an ACL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl {
    /// Permission bits; any value is preserved.
    pub perms: i32,
    /// The identity that has these permissions.
    pub id: AuthId,
}

impl Acl {
    /// The ACL that grants all permissions to everyone.
    #[must_use]
    pub fn open() -> Vec<Acl> {
        vec![Acl { perms: perms::ALL, id: AuthId::new("world", "anyone") }]
    }

    /// The ACL that grants read permission to everyone.
    #[must_use]
    pub fn read_only() -> Vec<Acl> {
        vec![Acl { perms: perms::READ, id: AuthId::new("world", "anyone") }]
    }

    /// The encoded size of an entry for the identity `scheme:id`, in bytes.
    #[must_use]
    pub fn entry_size(scheme: &str, id: &str) -> usize {
        3 * size_of::<i32>() + scheme.len() + id.len()
    }
}

impl Encode for Acl {
    fn encode(&self, out: &mut Vec<u8>) {
        put_int(out, self.perms);
        self.id.encode(out);
    }
}

/// A borrowed ACL entry. Scheme and id may be null on the wire, but not in a stored ACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclRef<'a> {
    /// Permission bits.
    pub perms: i32,
    /// The scheme.
    pub scheme: Option<Cow<'a, str>>,
    /// The id.
    pub id: Option<Cow<'a, str>>,
}

impl<'a> Decode<'a> for AclRef<'a> {
    fn decode(reader: &mut Reader<'a>) -> Result<Self, Error> {
        Ok(AclRef { perms: reader.int()?, scheme: reader.string()?, id: reader.string()? })
    }
}

impl AclRef<'_> {
    /// An owned entry; a null scheme or id becomes empty.
    #[must_use]
    pub fn to_owned(&self) -> Acl {
        let text = |s: &Option<Cow<'_, str>>| s.as_deref().unwrap_or_default().to_owned();
        Acl { perms: self.perms, id: AuthId { scheme: text(&self.scheme), id: text(&self.id) } }
    }
}

/// A borrowed vector of ACL entries: validated bytes that are decoded lazily.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EncodedAclList<'a> {
    count: usize,
    /// The elements, without the count.
    bytes: &'a [u8],
}

/// The minimum size of an entry: the permissions and two string lengths.
const ACL_SIZE_MIN: usize = 12;

impl<'a> EncodedAclList<'a> {
    /// The ACL that grants all permissions to everyone, as clients encode it.
    pub const OPEN: EncodedAclList<'static> =
        EncodedAclList { count: 1, bytes: b"\0\0\0\x1f\0\0\0\x05world\0\0\0\x06anyone" };

    /// Reads a vector; `None` for null.
    ///
    /// # Errors
    /// If any entry is not well-formed.
    pub fn decode(reader: &mut Reader<'a>) -> Result<Option<EncodedAclList<'a>>, Error> {
        let Some(count) = reader.count(ACL_SIZE_MIN)? else { return Ok(None) };
        let start = reader.rest();
        if count == 1 && start.starts_with(EncodedAclList::OPEN.bytes) {
            return reader
                .take(EncodedAclList::OPEN.bytes.len())
                .map(|_| Some(EncodedAclList::OPEN));
        }
        for _ in 0..count {
            reader.int()?;
            reader.buffer()?;
            reader.buffer()?;
        }
        Ok(Some(EncodedAclList { count, bytes: &start[..start.len() - reader.rest().len()] }))
    }

    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether the ACL has no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The size in bytes of the encoded ACL, with its count.
    #[must_use]
    pub fn encoded_size(&self) -> usize {
        4 + self.bytes.len()
    }

    /// The entries.
    pub fn iter(&self) -> impl Iterator<Item = AclRef<'a>> + use<'a> {
        let mut reader = Reader::new(self.bytes);
        (0..self.count).map(move |_| AclRef::decode(&mut reader).expect("checked when read"))
    }

    /// Owned entries.
    #[must_use]
    pub fn to_vec(&self) -> Vec<Acl> {
        self.iter().map(|acl| acl.to_owned()).collect()
    }
}

impl Encode for EncodedAclList<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        put_int(out, i32::try_from(self.count).expect("counts are bounded by frames"));
        out.extend_from_slice(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::{Acl, EncodedAclList};
    use jute::{Encode, Reader, Writer};

    #[test]
    fn the_open_list_is_what_clients_send() {
        let mut bytes = Vec::new();
        Writer::new(&mut bytes).vector(&Acl::open());
        let acls = EncodedAclList::decode(&mut Reader::new(&bytes)).unwrap().unwrap();
        assert_eq!(acls, EncodedAclList::OPEN);
        assert_eq!(acls.to_vec(), Acl::open());
        let mut again = Vec::new();
        acls.encode(&mut again);
        assert_eq!(again, bytes);
    }
}
