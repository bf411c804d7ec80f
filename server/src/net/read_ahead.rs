//! Reads on from a client that has stopped taking its answers.
//!
//! Such a client's requests wait, and so its writes block. But kazoo reads nothing while it waits to write, so both sides would wait until
//! the session ends. [`ReadAhead`] extends the socket's receive buffer for that case: it keeps bytes unparsed, and returns them in order.
//!
//! The core's look-ahead has another job: it finds the pings of a client that does read, behind requests that wait for a limit.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

/// A client that reads while it writes makes room in its socket sooner than this. So its pipeline takes none of the memory.
const STALL: Duration = Duration::from_millis(20);
/// The bytes of one read, which the pool must have free.
const READ_MAX: usize = 64 << 10;
/// What a chunk costs in addition to its bytes.
const CHUNK_OVERHEAD: usize = 128;

/// The memory that all connections of a process share for reading ahead. No request ever waits for it.
#[derive(Clone, Debug)]
pub struct ReadAheadPool(Arc<Semaphore>);

impl ReadAheadPool {
    pub fn of(bytes: usize) -> Self {
        Self(Arc::new(Semaphore::new(bytes)))
    }
}

/// Memory of the pool for one read.
#[derive(Debug)]
pub struct Room(OwnedSemaphorePermit);

#[derive(Debug)]
struct Chunk {
    bytes: Bytes,
    _memory: Option<OwnedSemaphorePermit>,
}

/// The bytes that were read ahead from one client. Bound: the [`ReadAheadPool`].
#[derive(Debug)]
pub struct ReadAhead {
    pool: ReadAheadPool,
    chunks: VecDeque<Chunk>,
    /// Since when the socket has taken no output.
    full_since: Option<Instant>,
    /// The end of the stream follows the chunks. The socket reports it again when they are taken.
    has_ended: bool,
}

impl ReadAhead {
    pub fn new(pool: &ReadAheadPool) -> Self {
        Self { pool: pool.clone(), chunks: VecDeque::new(), full_since: None, has_ended: false }
    }

    /// The socket has refused output.
    pub fn socket_is_full(&mut self) {
        self.full_since.get_or_insert_with(Instant::now);
    }

    /// The socket has taken output. True if it was full before.
    pub const fn socket_took_output(&mut self) -> bool {
        self.full_since.take().is_some()
    }

    /// Returns when it is time for [`Self::fill`]: the client has stalled, it has sent more, and the pool has room.
    ///
    /// # Errors
    /// That of `socket_readable`.
    pub async fn room(&self, socket_readable: impl Future<Output = io::Result<()>>) -> io::Result<Room> {
        let Some(full_since) = self.full_since.filter(|_| !self.has_ended) else {
            return std::future::pending().await;
        };

        // Boxed, because the task of each idle connection would have the size of these waits.
        Box::pin(async {
            sleep_until(full_since + STALL).await;
            socket_readable.await?;
            let memory = self.pool.0.clone().acquire_many_owned((READ_MAX + CHUNK_OVERHEAD) as u32).await;
            memory.map(Room).map_err(io::Error::other)
        })
        .await
    }

    /// Keeps what one call of `read_socket` brings.
    ///
    /// # Errors
    /// That of `read_socket`, except for `WouldBlock`.
    pub fn fill(
        &mut self,
        mut room: Room,
        read_socket: impl FnOnce(&mut BytesMut) -> io::Result<usize>,
    ) -> io::Result<()> {
        let mut buffer = BytesMut::with_capacity(READ_MAX);
        match read_socket(&mut buffer) {
            Ok(0) => self.has_ended = true,
            Ok(read) => {
                // A copy of its own size, so that a ping does not hold the memory of a whole read.
                let bytes = Bytes::copy_from_slice(&buffer);
                self.chunks.push_back(Chunk { bytes, _memory: room.0.split(read + CHUNK_OVERHEAD) });
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Returns when [`Self::read`] may succeed.
    ///
    /// # Errors
    /// That of `socket_readable`.
    pub async fn readable(&self, socket_readable: impl Future<Output = io::Result<()>>) -> io::Result<()> {
        if self.chunks.is_empty() { socket_readable.await } else { Ok(()) }
    }

    /// Puts the client's next bytes into the free capacity of `buffer`. They come from `read_socket` only if none are kept.
    ///
    /// # Errors
    /// That of `read_socket`.
    pub fn read(
        &mut self,
        buffer: &mut BytesMut,
        read_socket: impl FnOnce(&mut BytesMut) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let Some(oldest) = self.chunks.front_mut() else { return read_socket(buffer) };

        let len = oldest.bytes.len().min(buffer.chunk_mut().len());
        buffer.extend_from_slice(&oldest.bytes[..len]);
        oldest.bytes.advance(len);

        self.chunks.pop_front_if(|chunk| chunk.bytes.is_empty());
        // The pool no longer counts the places in the queue.
        if self.chunks.is_empty() {
            self.chunks.shrink_to_fit();
        }
        Ok(len)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use tokio::time::timeout;

    use super::*;

    /// Reads `bytes` ahead. False if the time for that does not come.
    async fn reads_ahead(ahead: &mut ReadAhead, bytes: &[u8]) -> bool {
        let Ok(room) = timeout(10 * STALL, ahead.room(ready(Ok(())))).await else { return false };
        let read_socket = |buffer: &mut BytesMut| {
            buffer.extend_from_slice(bytes);
            Ok(bytes.len())
        };
        ahead.fill(room.expect("room"), read_socket).is_ok()
    }

    fn stalled(pool: &ReadAheadPool) -> ReadAhead {
        let mut ahead = ReadAhead::new(pool);
        ahead.socket_is_full();
        ahead
    }

    #[tokio::test]
    async fn kept_bytes_come_in_order_and_before_the_end_of_the_stream() {
        let mut ahead = stalled(&ReadAheadPool::of(1 << 20));
        for bytes in [&b"first, "[..], b"second", b""] {
            assert!(reads_ahead(&mut ahead, bytes).await);
        }
        assert!(!reads_ahead(&mut ahead, b"").await, "the end is read once");

        let mut received = Vec::new();
        loop {
            let mut buffer = BytesMut::with_capacity(4);
            if ahead.read(&mut buffer, |_| Ok(0)).expect("a read") == 0 {
                break;
            }
            assert!(buffer.len() <= 4);
            received.extend_from_slice(&buffer);
        }
        assert_eq!(received, b"first, second");
    }

    #[tokio::test]
    async fn only_stalled_clients_take_the_memory_and_they_share_its_bound() {
        let (pool, chunk) = (ReadAheadPool::of(2 * READ_MAX), vec![0; READ_MAX]);
        let (mut first, mut second) = (stalled(&pool), stalled(&pool));
        assert!(first.socket_took_output());
        assert!(!reads_ahead(&mut first, &chunk).await, "its client reads");

        first.socket_is_full();
        assert!(reads_ahead(&mut first, &chunk).await);
        assert!(!reads_ahead(&mut second, &chunk).await, "the pool is used up");

        first.read(&mut BytesMut::with_capacity(READ_MAX), |_| Ok(0)).expect("a read");
        assert!(reads_ahead(&mut second, &chunk).await);
    }
}
