//! Field encodings: one module for each type that has no built-in CBOR encoding.

use minicbor::decode::Error as Unreadable;
use minicbor::encode::{Error as Unwritten, Write};

/// Names as text.
pub(crate) mod text {
    use super::{Unreadable, Unwritten, Write};
    use crate::id::Name;
    use minicbor::{Decoder, Encoder};

    pub(crate) fn encode<C, W: Write>(
        name: &Name,
        e: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), Unwritten<W::Error>> {
        e.str(name)?.ok()
    }

    pub(crate) fn decode<C>(d: &mut Decoder<'_>, _: &mut C) -> Result<Name, Unreadable> {
        Ok(d.str()?.into())
    }
}

/// Encodes and decodes an `Arc<Record>`. The `Arc` lets an update share its record with the member
/// table.
pub(crate) mod shared {
    use super::{Unreadable, Unwritten, Write};
    use crate::MemberDescriptor;
    use minicbor::{Decode, Decoder, Encode, Encoder};
    use std::sync::Arc;

    pub(crate) fn encode<C, W: Write>(
        descriptor: &Arc<MemberDescriptor>,
        e: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), Unwritten<W::Error>> {
        descriptor.as_ref().encode(e, context)
    }

    pub(crate) fn decode<C>(
        d: &mut Decoder<'_>,
        context: &mut C,
    ) -> Result<Arc<MemberDescriptor>, Unreadable> {
        MemberDescriptor::decode(d, context).map(Arc::new)
    }
}

/// `Bytes` as a CBOR byte string.
pub(crate) mod octets {
    use super::{Unreadable, Unwritten, Write};
    use bytes::Bytes;
    use minicbor::{Decoder, Encoder};

    pub(crate) fn encode<C, W: Write>(
        bytes: &Bytes,
        e: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), Unwritten<W::Error>> {
        e.bytes(bytes)?.ok()
    }

    pub(crate) fn decode<C>(d: &mut Decoder<'_>, _: &mut C) -> Result<Bytes, Unreadable> {
        Ok(Bytes::copy_from_slice(d.bytes()?))
    }
}

/// Optional bytes.
pub(crate) mod optional {
    use super::{Unreadable, Unwritten, Write};
    use bytes::Bytes;
    use minicbor::bytes::ByteVec;
    use minicbor::{Decode, Decoder, Encode, Encoder};

    pub(crate) fn encode<C, W: Write>(
        bytes: &Option<Bytes>,
        e: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), Unwritten<W::Error>> {
        bytes.as_ref().map(|bytes| ByteVec::from(bytes.to_vec())).encode(e, context)
    }

    pub(crate) fn decode<C>(
        d: &mut Decoder<'_>,
        context: &mut C,
    ) -> Result<Option<Bytes>, Unreadable> {
        let bytes: Option<ByteVec> = Decode::decode(d, context)?;
        Ok(bytes.map(|bytes| Vec::from(bytes).into()))
    }

    pub(crate) fn nil() -> Option<Option<Bytes>> {
        Some(None)
    }

    pub(crate) fn is_nil(bytes: &Option<Bytes>) -> bool {
        bytes.is_none()
    }
}

/// Addresses as 6 or 18 bytes: the IP address, then the port.
pub(crate) mod address {
    use super::{Unreadable, Unwritten, Write};
    use minicbor::{Decoder, Encoder};
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

    pub(crate) fn to_bytes(address: &SocketAddr) -> Vec<u8> {
        let mut bytes = match address.ip() {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };
        bytes.extend(address.port().to_be_bytes());
        bytes
    }

    pub(crate) fn encode<C, W: Write>(
        address: &SocketAddr,
        e: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), Unwritten<W::Error>> {
        e.bytes(&to_bytes(address))?.ok()
    }

    pub(crate) fn decode<C>(d: &mut Decoder<'_>, _: &mut C) -> Result<SocketAddr, Unreadable> {
        let bytes = d.bytes()?;
        let (ip, port) = bytes.split_at(bytes.len().saturating_sub(2));
        let ip = match (<[u8; 4]>::try_from(ip), <[u8; 16]>::try_from(ip)) {
            (Ok(ip), _) => IpAddr::V4(Ipv4Addr::from(ip)),
            (_, Ok(ip)) => IpAddr::V6(Ipv6Addr::from(ip)),
            _ => return Err(Unreadable::message("an address has 6 or 18 bytes")),
        };
        let port = <[u8; 2]>::try_from(port).map_err(|_| Unreadable::message("no port"))?;
        Ok(SocketAddr::new(ip, u16::from_be_bytes(port)))
    }
}
