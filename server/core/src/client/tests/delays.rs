//! The table of `flow/delay.rs`, as a client sees it.

use std::sync::atomic::Ordering;

use zk_jute::ErrorCode;

use super::*;
use crate::client::flow::Delay;
use crate::client::{ClientLimits, RequestRules, RequestThrottle};
use crate::config::Timing;
use crate::pool::PoolReservation;
use crate::shared::Service;
use crate::tree::AccountLimits;

/// The timeout of the session is 10 s.
const WAIT_MS: u64 = 1_400;

/// A connection with a request that waits for `delay`, and what keeps that so.
fn delayed(delay: Delay) -> (Rig, Option<PoolReservation>) {
    let mut rig = Rig::with(|config| {
        config.timing = Some(Timing::of(2_000, 5));
        config.request_allowance = if delay == Delay::RequestMemory { 100 } else { usize::MAX };
        if delay == Delay::Login {
            config.rules.required_schemes = vec!["chroot".into()];
        }
        let places =
            (delay == Delay::Place).then_some(RequestRules { max: 1, op_wait_ms: None, drop_late: false });
        config.limits =
            ClientLimits { requests: places.map(RequestThrottle::new), ..ClientLimits::default() }.into();
    });
    rig.shared.confirm(rig.now.mono);
    rig.connect(&connect_request());
    rig.push(ClientMessage::Established { session: SESSION, timeout_ms: 10_000 });
    let mut kept = None;
    match delay {
        Delay::Lease => {
            rig.shared.set_service(Service::Parking);
            rig.send(1, &get("/", false));
        }
        Delay::RequestMemory => {
            kept = Some(rig.use_up(&rig.shared.requests));
            rig.send(1, &set(&"/long".repeat(100_000)));
        }
        Delay::AnswerMemory => {
            kept = Some(rig.use_up(&rig.shared.backlog.answers));
            rig.send(1, &Request::MultiRead(vec![get("/", false); 5_000]));
        }
        Delay::Overload => {
            rig.conn.set_overloaded(true);
            (1..=40).for_each(|xid| rig.send(xid, &set("/")));
        }
        Delay::Place => (1..=2).for_each(|xid| rig.send(xid, &set("/"))),
        Delay::RateLimit => {
            rig.limit(Some(AccountLimits { bytes_per_second: Some(1), ..AccountLimits::default() }));
            rig.log_in("app");
            (1..=2).for_each(|xid| rig.send(xid, &get("/", false)));
        }
        Delay::BackOff => {
            rig.shared.disk_full.store(true, Ordering::Relaxed);
            (1..=200).for_each(|xid| rig.send(xid, &set("/")));
            (1..=200).for_each(|xid| rig.reply(xid, ErrorCode::SystemError as i32, Response::Empty));
            rig.send(201, &set("/"));
        }
        Delay::Login => rig.log_in("app"),
    }
    drop((rig.output(), rig.commands()));
    (rig, kept)
}

fn wait(rig: &mut Rig, ms: u64) {
    rig.now.mono = rig.now.mono.plus_ms(ms);
    rig.shared.confirm(rig.now.mono);
    rig.conn.on_tick(rig.now);
}

#[test]
fn each_delay_treats_pings_and_the_session_as_its_rule_says() {
    // A ping is answered before the request; the server renews the session of a silent client.
    let table = [
        (Delay::Lease, false, true),
        (Delay::RequestMemory, false, true),
        (Delay::AnswerMemory, true, true),
        (Delay::Overload, false, true),
        (Delay::Place, true, true),
        (Delay::RateLimit, true, false),
        (Delay::BackOff, true, false),
        (Delay::Login, false, false),
    ];
    assert_eq!(table.map(|(delay, ..)| delay), Delay::ALL);
    for (delay, answers, renews) in table {
        let (mut rig, _kept) = delayed(delay);
        assert_eq!(rig.conn.flow.delays(&rig.conn.fifo).collect::<Vec<_>>(), [delay]);
        wait(&mut rig, WAIT_MS);
        rig.send(-2, &Request::Ping);
        assert_eq!(rig.xids(), if answers { vec![-2] } else { Vec::new() }, "{delay:?}");
        let (mut rig, _kept) = delayed(delay);
        wait(&mut rig, 2_500);
        let is_renewed = rig.commands().iter().any(|command| matches!(command, ClientCommand::Touch { .. }));
        assert_eq!((is_renewed, rig.conn.closing()), (renews, None), "{delay:?}");
    }
}
