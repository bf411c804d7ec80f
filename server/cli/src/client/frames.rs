//! Frames on a connection: a length, then the body.

use std::io::{self, Read, Write};

use bytes::{Buf, Bytes, BytesMut};

use super::stream::Stream;

/// The longest frame, unless `jute.maxbuffer` is higher. The names of a million children fit.
const FRAME_MAX: usize = 64 << 20;

/// Sends one frame.
pub(super) fn send(stream: &mut impl Write, body: &[u8]) -> io::Result<()> {
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    let mut frame = Vec::with_capacity(body.len() + 4);
    frame.extend_from_slice(&length.to_be_bytes());
    frame.extend_from_slice(body);
    stream.write_all(&frame)
}

/// Reads frames from a connection. After a timeout within a frame, the next call continues with it.
pub(super) struct Frames {
    pub(super) stream: Stream,
    buffer: BytesMut,
    chunk: Vec<u8>,
    limit: usize,
}

impl Frames {
    pub(super) fn new(stream: Stream, max_buffer: usize) -> Self {
        Self { stream, buffer: BytesMut::new(), chunk: vec![0; 64 << 10], limit: max_buffer.max(FRAME_MAX) }
    }

    /// The body of the next frame; `None` if the read timed out. A frame above the limit is an error of the kind
    /// `FileTooLarge`.
    pub(super) fn next(&mut self) -> io::Result<Option<Bytes>> {
        loop {
            if let Some(frame) = self.whole()? {
                return Ok(Some(frame));
            }
            match self.stream.read(&mut self.chunk) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(count) => self.buffer.extend_from_slice(&self.chunk[..count]),
                Err(error) => match error.kind() {
                    io::ErrorKind::Interrupted => {}
                    io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => return Ok(None),
                    _ => return Err(error),
                },
            }
        }
    }

    fn whole(&mut self) -> io::Result<Option<Bytes>> {
        let Some(header) = self.buffer.first_chunk::<4>() else { return Ok(None) };
        let length = u32::from_be_bytes(*header) as usize;
        if length > self.limit {
            let text = format!(
                "the answer has {length} bytes, and the limit is {}: raise it with -Djute.maxbuffer=BYTES",
                self.limit
            );
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
        }
        if self.buffer.len() < 4 + length {
            return Ok(None);
        }
        self.buffer.advance(4);
        Ok(Some(self.buffer.split_to(length).freeze()))
    }
}
