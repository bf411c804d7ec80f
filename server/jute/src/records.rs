//! Plain records shared by the client wire, the log and snapshots (upstream module `org.apache.zookeeper.data`).

use std::sync::Arc;

use bytes::BufMut as _;

use crate::codec::{DecodeError, Reader, Writer};
use crate::consts::perms;

/// A `scheme:id` pair (upstream `Id`).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Id {
    pub scheme: Arc<str>,
    pub id: Arc<str>,
}

impl Id {
    /// Reads one; null fields become "", which is no scheme and so an invalid ACL, as upstream answers null.
    pub fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        const ANYONE: &[u8] = b"\0\0\0\x05world\0\0\0\x06anyone";
        thread_local! {
            /// Nearly each create names it. A copy for each thread keeps the reference counts in one cache.
            static SHARED: Id = Acl::open().id;
        }
        if r.skip_if(ANYONE) {
            return Ok(SHARED.with(Self::clone));
        }
        Ok(Self { scheme: r.string_or_empty()?, id: r.string_or_empty()? })
    }

    /// Bytes of its two texts.
    pub fn text_len(&self) -> usize {
        self.scheme.len() + self.id.len()
    }

    pub fn encode(&self, w: &mut Writer<'_>) {
        w.string(&self.scheme);
        w.string(&self.id);
    }
}

/// One access control entry: permission bits of [`crate::consts::perms`] for one [`Id`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Acl {
    pub perms: i32,
    pub id: Id,
}

impl Acl {
    /// Everything to everyone (upstream `ZooDefs.Ids.OPEN_ACL_UNSAFE`, whose list has this one entry).
    pub fn open() -> Self {
        Self { perms: perms::ALL, id: Id { scheme: Arc::from("world"), id: Arc::from("anyone") } }
    }

    pub fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self { perms: r.i32()?, id: Id::decode(r)? })
    }

    pub fn encode(&self, w: &mut Writer<'_>) {
        w.i32(self.perms);
        self.id.encode(w);
    }

    /// A vector of entries; `None` is jute's null.
    pub fn decode_list(r: &mut Reader) -> Result<Option<Vec<Self>>, DecodeError> {
        r.vector(Self::decode)
    }

    /// A vector of entries; `None` is jute's null.
    pub fn encode_list(list: Option<&[Self]>, w: &mut Writer<'_>) {
        w.vector_len(list.map(<[Self]>::len));
        for acl in list.unwrap_or_default() {
            acl.encode(w);
        }
    }
}

/// What a client sees of a node's metadata (upstream `Stat`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stat {
    pub czxid: i64,
    pub mzxid: i64,
    /// Milliseconds since 1970.
    pub ctime: i64,
    /// Milliseconds since 1970.
    pub mtime: i64,
    pub version: i32,
    pub cversion: i32,
    pub aversion: i32,
    pub ephemeral_owner: i64,
    pub data_length: i32,
    pub num_children: i32,
    pub pzxid: i64,
}

impl Stat {
    /// Bytes of one record: six longs and five ints.
    pub const ENCODED_LEN: usize = 6 * 8 + 5 * 4;

    pub fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self {
            czxid: r.i64()?,
            mzxid: r.i64()?,
            ctime: r.i64()?,
            mtime: r.i64()?,
            version: r.i32()?,
            cversion: r.i32()?,
            aversion: r.i32()?,
            ephemeral_owner: r.i64()?,
            data_length: r.i32()?,
            num_children: r.i32()?,
            pzxid: r.i64()?,
        })
    }

    pub fn encode(&self, w: &mut Writer<'_>) {
        // Most answers have one, and the writer would check its capacity for each field.
        let mut bytes = [0; Self::ENCODED_LEN];
        let mut rest = &mut bytes[..];
        rest.put_i64(self.czxid);
        rest.put_i64(self.mzxid);
        rest.put_i64(self.ctime);
        rest.put_i64(self.mtime);
        rest.put_i32(self.version);
        rest.put_i32(self.cversion);
        rest.put_i32(self.aversion);
        rest.put_i64(self.ephemeral_owner);
        rest.put_i32(self.data_length);
        rest.put_i32(self.num_children);
        rest.put_i64(self.pzxid);
        w.raw(&bytes);
    }
}

/// What is stored of a node's metadata (upstream `StatPersisted`): `cversion` counts child creations only,
/// `ephemeral_owner` also encodes container and TTL nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StatPersisted {
    pub czxid: i64,
    pub mzxid: i64,
    pub ctime: i64,
    pub mtime: i64,
    pub version: i32,
    pub cversion: i32,
    pub aversion: i32,
    pub ephemeral_owner: i64,
    pub pzxid: i64,
}

impl StatPersisted {
    /// Bytes of one record: six longs and three ints.
    pub const ENCODED_LEN: usize = 6 * 8 + 3 * 4;

    pub fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        r.array().map(|bytes| Self::from_bytes(&bytes))
    }

    pub(crate) fn from_bytes(bytes: &[u8; Self::ENCODED_LEN]) -> Self {
        let long = |at: usize| i64::from_be_bytes(std::array::from_fn(|byte| bytes[at + byte]));
        let int = |at: usize| i32::from_be_bytes(std::array::from_fn(|byte| bytes[at + byte]));
        Self {
            czxid: long(0),
            mzxid: long(8),
            ctime: long(16),
            mtime: long(24),
            version: int(32),
            cversion: int(36),
            aversion: int(40),
            ephemeral_owner: long(44),
            pzxid: long(52),
        }
    }

    pub fn encode(&self, w: &mut Writer<'_>) {
        w.i64(self.czxid);
        w.i64(self.mzxid);
        w.i64(self.ctime);
        w.i64(self.mtime);
        w.i32(self.version);
        w.i32(self.cversion);
        w.i32(self.aversion);
        w.i64(self.ephemeral_owner);
        w.i64(self.pzxid);
    }
}
