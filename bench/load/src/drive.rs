//! The event loop of a load: one thread and one poll over all sessions, so that the tool takes little of the machine.
//!
//! At full speed, each active session keeps `depth` requests in flight, and latency counts from the moment at which a
//! request is queued. With a rate, requests have planned times and go to the active sessions in turn. Latency then counts
//! from the planned time, so a server that stalls is charged for each request that had to wait.

use crate::link::{CHUNK_LEN, Link};
use crate::session::Session;
use crate::tally::{Figures, Tally};
use crate::tls::Channel;
use crate::wire::{self, Expect};
use anyhow::{Context, Result, ensure};
use clap::Args;
use mio::net::TcpStream;
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, timerfd_create, timerfd_settime,
};
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::os::fd::{AsRawFd, OwnedFd};
use std::thread;
use std::time::{Duration, Instant};

/// Idle sessions send pings at least as often as a client with the usual timeout of 30 s.
const PING_EVERY: Duration = Duration::from_secs(10);
const TIMER: Token = Token(usize::MAX);

#[derive(Args, Default)]
pub(crate) struct Plan {
    /// Requests in flight on each active session, at most.
    #[arg(long, default_value_t = 1)]
    pub(crate) depth: usize,
    /// Seconds measured.
    #[arg(long, default_value = "5", value_parser = seconds)]
    pub(crate) secs: Duration,
    /// Seconds of load before measuring.
    #[arg(long, default_value = "1", value_parser = seconds)]
    pub(crate) warm: Duration,
    /// Stop after so many operations instead of by time; 0 means by time.
    #[arg(long, default_value_t = 0)]
    pub(crate) count: u64,
    /// Stop early when the standard input ends.
    #[arg(long)]
    pub(crate) until_eof: bool,
    /// Requests a second, of all sessions together; 0 means full speed.
    #[arg(long, default_value_t = 0)]
    pub(crate) rate: u32,
    /// Also report the latency for each window of so many milliseconds.
    #[arg(long, value_parser = clap::value_parser!(u64).range(10..=3_600_000))]
    pub(crate) window_ms: Option<u64>,
    /// The servers' process ids, by comma, for CPU and memory.
    #[arg(long, value_delimiter = ',')]
    pub(crate) pids: Vec<u32>,
}

fn seconds(text: &str) -> Result<Duration> {
    let secs: f64 = text.parse()?;
    ensure!((0.0..=1e7).contains(&secs), "give 0 to 10,000,000 seconds");
    Ok(Duration::from_secs_f64(secs))
}

impl Plan {
    pub(crate) fn tally(&self) -> Result<Tally> {
        Tally::start(&self.pids, self.window_ms.map(Duration::from_millis))
    }

    /// The time from the start at which a paced load sends this request.
    fn planned(&self, request: u64) -> Duration {
        Duration::from_secs_f64(request as f64 / f64::from(self.rate))
    }
}

/// One session of the load.
struct Lane {
    link: Link,
    /// When each request in flight began and what its reply must have, oldest first: at most `depth`.
    flight: VecDeque<(Instant, Expect)>,
    issued: u64,
}

struct Load<'a, W> {
    plan: &'a Plan,
    work: W,
    poll: Poll,
    /// Ends the poll at the next planned time. The poll's own timeout has whole milliseconds, which would count as latency.
    timer: OwnedFd,
    lanes: Vec<Lane>,
    active: usize,
    /// Where sockets are read into.
    chunk: Vec<u8>,
    start: Instant,
    issued: u64,
    /// Requests whose planned time has come.
    due: u64,
    pings: usize,
    ping_every: Duration,
    tally: Tally,
}

/// Runs a load on the first `active` sessions, and keeps the others alive. `work` gets the number of a session, its
/// buffer and an xid, and appends one request.
///
/// # Errors
/// When all active sessions are lost.
pub(crate) fn drive(
    plan: &Plan,
    sessions: Vec<Session>,
    active: usize,
    work: impl FnMut(usize, &mut Vec<u8>, i32) -> Expect,
) -> Result<Figures> {
    ensure!(plan.depth > 0, "--depth is at least 1");
    let poll = Poll::new()?;
    let ping_every = sessions.iter().map(|session| session.timeout / 3).fold(PING_EVERY, Duration::min);
    let mut lanes = Vec::with_capacity(sessions.len());
    for (i, session) in sessions.into_iter().enumerate() {
        let Channel { socket, tls } = session.into_stream();
        socket.set_nonblocking(true)?;
        let link = Link::new(Channel { socket: TcpStream::from_std(socket), tls }, &poll, i)?;
        lanes.push(Lane { link, flight: VecDeque::new(), issued: 0 });
    }
    let timer = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK)?;
    poll.registry().register(&mut SourceFd(&timer.as_raw_fd()), TIMER, Interest::READABLE)?;
    let (chunk, tally, start) = (vec![0; CHUNK_LEN], plan.tally()?, Instant::now());
    Load {
        plan,
        work,
        poll,
        timer,
        lanes,
        active,
        chunk,
        start,
        issued: 0,
        due: 0,
        pings: 0,
        ping_every,
        tally,
    }
    .run()
}

impl<W: FnMut(usize, &mut Vec<u8>, i32) -> Expect> Load<'_, W> {
    fn run(mut self) -> Result<Figures> {
        let input =
            self.plan.until_eof.then(|| thread::spawn(|| io::copy(&mut io::stdin(), &mut io::sink())));
        let mut measuring = self.plan.count > 0;
        (0..self.active).for_each(|i| self.issue(i));
        let mut events = Events::with_capacity(1024);
        loop {
            self.pace()?;
            match self.poll.poll(&mut events, Some(Duration::from_millis(50))) {
                Err(e) if e.kind() == ErrorKind::Interrupted => continue,
                other => other?,
            }
            let elapsed = self.start.elapsed();
            if !measuring && elapsed >= self.plan.warm {
                measuring = true;
                self.tally = self.plan.tally()?;
            }
            for event in events.iter().filter(|event| event.token() != TIMER) {
                self.serve(event.token().0, event.is_read_closed())?;
            }
            self.ping(elapsed);
            if self.is_over(elapsed) || input.as_ref().is_some_and(|input| input.is_finished()) {
                let lost = self.lanes.iter().filter(|lane| !lane.link.open).count();
                return self.tally.figures(&self.plan.pids, lost);
            }
            ensure!(
                self.lanes[..self.active].iter().any(|lane| lane.link.open),
                "the servers closed all sessions"
            );
        }
    }

    fn is_over(&self, elapsed: Duration) -> bool {
        if self.plan.count == 0 {
            return elapsed >= self.plan.warm + self.plan.secs;
        }
        self.issued >= self.plan.count
            && self.lanes.iter().all(|lane| !lane.link.open || lane.flight.is_empty())
    }

    /// Sends the requests whose time has come, and sets the timer for the next one.
    fn pace(&mut self) -> Result<()> {
        if self.plan.rate == 0 {
            return Ok(());
        }
        let (first, elapsed) = (self.due, self.start.elapsed());
        while self.plan.planned(self.due) <= elapsed {
            self.due += 1;
        }
        if self.due > first {
            for request in (first..self.due).take(self.active) {
                self.issue((request % self.active as u64) as usize);
            }
            // A time of zero would stop the timer.
            let wait =
                self.plan.planned(self.due).saturating_sub(self.start.elapsed()).max(Duration::from_nanos(1));
            let once = Itimerspec { it_interval: Duration::ZERO.try_into()?, it_value: wait.try_into()? };
            timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &once)?;
        }
        Ok(())
    }

    fn ping(&mut self, elapsed: Duration) {
        let count = self.lanes.len();
        while (self.pings as f64) < (elapsed.div_duration_f64(self.ping_every) * count as f64).floor() {
            let lane = &mut self.lanes[self.pings % count];
            if lane.link.open && lane.flight.is_empty() {
                wire::ping(&mut lane.link.out);
                lane.link.flush();
            }
            self.pings += 1;
        }
    }

    /// Queues the requests that session `i` may send now, and sends.
    fn issue(&mut self, i: usize) {
        let (plan, lane, now) = (self.plan, &mut self.lanes[i], Instant::now());
        let depth = if i < self.active && lane.link.open { plan.depth } else { 0 };
        while lane.flight.len() < depth && (plan.count == 0 || self.issued < plan.count) {
            let request = lane.issued * self.active as u64 + i as u64;
            if plan.rate > 0 && request >= self.due {
                break;
            }
            let began = if plan.rate > 0 { self.start + plan.planned(request) } else { now };
            let xid = (lane.issued % (1 << 30)) as i32 + 1;
            lane.flight.push_back((began, (self.work)(i, &mut lane.link.out, xid)));
            lane.issued += 1;
            self.issued += 1;
        }
        lane.link.flush();
    }

    /// Reads all that session `i` has, files the replies, and sends what follows.
    fn serve(&mut self, i: usize, closed: bool) -> Result<()> {
        let Lane { link, flight, .. } = &mut self.lanes[i];
        while link.open && (link.read(&mut self.chunk) || closed) {}
        let now = Instant::now();
        let mut at = 0;
        while let Some(length) = wire::whole_frame(&link.input[at..]) {
            let body = &link.input[at + 4..at + 4 + length];
            at += 4 + length;
            let reply = wire::reply(body).context("a reply without its header")?;
            if reply.xid >= 0 {
                let (began, expect) = flight.pop_front().context("a reply to no request")?;
                self.tally.add(began, now, reply.error == 0 && expect.is_met_by(body));
            }
        }
        link.input.drain(..at);
        self.issue(i);
        Ok(())
    }
}
