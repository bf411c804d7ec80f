//! Reads the packets of a link, and reports them to the driver.
//!
//! The reader stops while the driver has more unhandled bytes than the budget of the link. TCP then slows the
//! sender down. Requests are the exception: they go to the [spool](super::spool), because acknowledgements
//! are behind them.
//!
//! No packet of an accepted link reaches the driver if the first one shows that the sender belongs to another
//! ensemble.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;

use bytes::{Buf, BytesMut};
use tokio::task::{spawn_blocking, yield_now};
use zk_core::input::{LinkEvent, LinkId};
use zk_core::intake::InputPriority;
use zk_jute::Zxid;
use zk_jute::quorum::{PacketType, QuorumPacket, SNAP_SIGNATURE};
use zk_store::StoreConfig;

use super::incoming_snapshot::{CHUNK, IncomingSnapshot};
use super::link_writer::ProgressReporter;
use super::spool::Spool;
use crate::ensemble_id::EnsembleIds;
use crate::handle::{Handle, Message};
use crate::net::link::Link;
use crate::net::stream::refused;

/// Bytes read at once.
pub(super) const READ_CHUNK: usize = 64 << 10;
/// Bytes of a received packet besides its data, while it waits for the driver.
const PACKET_OVERHEAD: usize = 256;
/// Packets that a reader parses before the budget of its link counts them.
const EVENTS_AT_ONCE: usize = 256;
/// After so many bytes, the reader yields to the other tasks of the loop.
const BYTES_PER_TIME_SLICE: usize = 1 << 20;
/// Another thread decodes a longer transaction.
const DECODE_ON_LOOP_MAX: usize = 128 << 10;

/// The receive side of one link.
pub(super) struct LinkReader {
    pub(super) id: LinkId,
    pub(super) link: Arc<Link>,
    pub(super) driver: Handle,
    /// Bytes since the reader has last yielded for certain.
    pub(super) read_in_time_slice: usize,
    pub(super) received: BytesMut,
    pub(super) spool: Spool,
    /// Longest packet, in bytes; `received` never holds more than that and one chunk.
    pub(super) packet_max: usize,
    /// This member has opened the link. Only then may the other side send proposals or a snapshot.
    pub(super) is_outgoing: bool,
    pub(super) store: StoreConfig,
    /// Until the first packet of a link that this member has accepted: the sender, and the ids that it must
    /// fit.
    pub(super) first_packet_check: Option<(SocketAddr, EnsembleIds)>,
}

impl LinkReader {
    /// Reads until the link fails or the other side closes it.
    pub(super) async fn read(&mut self) -> io::Result<()> {
        // Parsed and not reported yet, each with the bytes that it counts in the budget.
        let mut events: Vec<(LinkEvent, usize)> = Vec::new();
        // Set while a packet is incomplete. On a narrow link, one packet can take longer than a member may be
        // silent.
        let mut partial_packet: Option<ProgressReporter> = None;
        loop {
            let decoded = QuorumPacket::try_decode_limited(&self.received, self.packet_max);
            let Ok(Some((packet, len))) = decoded else {
                self.report_all(&mut events).await;
                decoded.map_err(invalid)?;
                if !self.received.is_empty() && self.first_packet_check.is_none() {
                    partial_packet
                        .get_or_insert_with(|| ProgressReporter::new(self.id, self.driver.clone()))
                        .moved();
                }
                self.fill().await?;
                continue;
            };
            partial_packet = None;
            self.received.advance(len);

            // Only a Java server adds nothing to its first packet, or to SNAP. For other packets this says
            // nothing.
            let is_from_java = packet.auth_info.as_ref().is_none_or(|added| added.is_empty());
            if let Some((remote, ids)) = self.first_packet_check.take() {
                ids.check_packet(&packet).inspect_err(|error| refused("quorum port", remote, error))?;
                if is_from_java {
                    self.spool.keep_in_memory(self.link.pace());
                }
            }

            let (kind, zxid) = (packet.kind, packet.zxid);
            let is_absorbed = events.last_mut().is_some_and(|(last, _)| last.absorb(&packet));
            if !is_absorbed {
                let event = if !self.is_outgoing {
                    LinkEvent::Packet(packet)
                } else if len > DECODE_ON_LOOP_MAX {
                    spawn_blocking(|| LinkEvent::from_leader(packet)).await?
                } else {
                    LinkEvent::from_leader(packet)
                };
                let bytes = len + PACKET_OVERHEAD + event.decoded_bytes();
                events.push((event, bytes));
            }

            if kind == PacketType::Snap || events.len() == EVENTS_AT_ONCE {
                self.report_all(&mut events).await;
            }
            if kind == PacketType::Snap {
                self.read_snapshot(zxid, is_from_java).await?;
            }
        }
    }

    /// Reports `events`. A request without budget goes to the spool, and any other event waits for its
    /// budget.
    async fn report_all(&mut self, events: &mut Vec<(LinkEvent, usize)>) {
        for (event, bytes) in events.drain(..) {
            let priority = InputPriority::of_link(&event);
            match (self.try_reserve(priority, bytes), event) {
                (Some(cost), event) => self.driver.send(Message::Link { id: self.id, event, cost }),
                (None, LinkEvent::Packet(request)) if priority == InputPriority::Requests => {
                    self.spool.push(request, bytes).await
                }
                (None, event) => self.report(event, bytes).await,
            }
        }
    }

    /// A request must not overtake those in the spool.
    fn try_reserve(&self, priority: InputPriority, bytes: usize) -> Option<u32> {
        if priority == InputPriority::Requests && !self.spool.is_empty() {
            return None;
        }
        self.link.budget(priority).try_reserve(bytes)
    }

    /// Reads more bytes into `received`. The end of the stream is an error.
    async fn fill(&mut self) -> io::Result<()> {
        if self.read_in_time_slice >= BYTES_PER_TIME_SLICE {
            self.read_in_time_slice = 0;
            yield_now().await;
        }

        // A larger reservation would move or allocate the buffer after each short read.
        if self.received.capacity() - self.received.len() < READ_CHUNK / 2 {
            self.received.reserve(READ_CHUNK);
        }

        let closed = || io::Error::new(io::ErrorKind::UnexpectedEof, "the other side closed the connection");
        match poll_fn(|context| self.link.poll_read(context, &mut self.received)).await {
            Ok(0) => return Err(closed()),
            Ok(bytes) => self.read_in_time_slice += bytes,
            // TLS reports the end of a killed process in this way.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Err(closed()),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Sends an event to the driver when the budget of the link allows it.
    async fn report(&self, event: LinkEvent, bytes: usize) {
        let cost = self.link.budget(InputPriority::of_link(&event)).reserve(bytes).await;
        self.driver.send(Message::Link { id: self.id, event, cost });
    }

    /// Reads the snapshot that follows SNAP, record by record, and its signature.
    async fn read_snapshot(&mut self, zxid: Zxid, is_from_java: bool) -> io::Result<()> {
        if !self.is_outgoing {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a learner sent SNAP"));
        }

        // The core takes an event after SNAP only when its own tree is freed. Each of these reports takes the
        // whole budget, so the second waits until the core has handled the first.
        for _ in 0..2 {
            self.report(LinkEvent::Progress, usize::MAX).await;
        }

        // The stream of a Java leader is fuzzy, and later transactions may change the tree before it is
        // installed. So it is not written to a file.
        let store = if is_from_java { None } else { Some(self.store.clone()) };
        let (id, limit) = (self.id, self.packet_max);
        let mut incoming = spawn_blocking(move || IncomingSnapshot::new(id, zxid, limit, store)).await?;

        let mut progress = ProgressReporter::new(self.id, self.driver.clone());
        self.received = loop {
            let chunk = self.received.split().freeze();
            let rest;
            (rest, incoming) = spawn_blocking(move || (incoming.add(&chunk), incoming)).await?;
            if let Some(rest) = rest? {
                break BytesMut::from(&rest[..]);
            }

            if self.received.capacity() < CHUNK / 2 {
                self.received.reserve(CHUNK);
            }
            self.fill().await?;

            // TLS gives one record for each read. So gather what has arrived, before the next change of
            // thread.
            poll_fn(|context| {
                while self.received.len() < CHUNK / 2
                    && matches!(self.link.poll_read(context, &mut self.received), Poll::Ready(Ok(1..)))
                {
                }
                Poll::Ready(())
            })
            .await;
            progress.moved();
        };

        self.read_signature().await?;
        let tree = spawn_blocking(move || incoming.finish()).await?.map_err(io::Error::other)?;
        self.report(LinkEvent::Snapshot(Box::new(tree)), 0).await;
        Ok(())
    }

    async fn read_signature(&mut self) -> io::Result<()> {
        let len = 4 + SNAP_SIGNATURE.len();
        while self.received.len() < len {
            self.fill().await?;
        }
        let signature = self.received.split_to(len);
        if &signature[4..] == SNAP_SIGNATURE.as_bytes() {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::InvalidData, "the snapshot does not end in its signature"))
    }
}

fn invalid(error: zk_jute::DecodeError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
