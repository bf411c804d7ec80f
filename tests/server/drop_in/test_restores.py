"""Runs each procedure of `restores.TABLE` with the Java server and with this code."""

import re
import time

import pytest
from hosts import INIT_LIMIT_S, Hosts, manual
from restores import DAMAGED, DOWN, KEPT, OTHER, PARTLY, PAUSE, PAUSE_S, REMEDY, SERVERS, SERVES, TABLE, download, live_copy, two_live_copies
from zkharness.servers import JAVA, OURS, wait_until

# The time after which members count as refusing, and the limit for those that should serve.
REFUSAL_S, LIMIT_S = 2.5 * INIT_LIMIT_S, 30


def all_serve(members, within_s):
    """Waits for those that still run."""
    end = time.monotonic() + within_s
    while time.monotonic() < end and any(member.alive() and not member.mode() for member in members):
        time.sleep(0.1)
    return all(member.mode() for member in members)


def trust(members):
    """Runs the manual's command on each member that still refuses or waits."""

    def asks(member):
        return member.asks_for() == "trust"

    wait_until(lambda: any(map(asks, members)), LIMIT_S, "a log names the command")
    for member in members:
        if not member.alive() or member.facts()["data_error"]:
            assert member.process.returncode in (None, 3) and asks(member), member.said()
    for member in members:
        if asks(member) and not member.mode():
            assert member.shell(manual("^zk-server trust")), "it says what it gives up"
            if not member.alive():
                member.boot()
            all_serve(members, INIT_LIMIT_S)


def outcome_of(members, intended, expected):
    """`expected` only sets how long to wait."""
    impl, outcome = members[0].impl, SERVES
    if not all_serve(members, LIMIT_S if expected == SERVES else REFUSAL_S) and impl != JAVA:
        outcome = REMEDY
        trust(members)
        all_serve(members, LIMIT_S if expected == REMEDY else REFUSAL_S)
    trees = [member.nodes() for member in members if member.mode()]
    print("nodes:", trees)
    if any(tree != intended for tree in trees):
        return OTHER
    return outcome if len(trees) == len(members) else PARTLY if trees else DOWN


def assert_alarms(row, members):
    raised = {alarm for member in members for alarm in member.alarms()}
    allowed = {*row.raises, *row.may_raise, *((DAMAGED, KEPT) if row.like_damage else ())}
    assert set(row.raises) <= raised <= allowed, [member.alarms() for member in members]
    assert KEPT in allowed or not [kept for member in members for kept in member.data.glob("kept-*")]


def assert_lasts(hosts, members):
    """The members take a write, and need no help after a crash."""
    before = members[0].nodes()
    hosts.write("afterwards")
    hosts.kill()
    hosts.start(*(member.sid for member in members))
    assert all(member.nodes() == before | {"afterwards"} for member in members)


def cells():
    for row in TABLE:
        for impl, outcome in zip(SERVERS, row.outcomes, strict=True):
            marks = () if row.quick and impl == OURS else pytest.mark.full
            yield pytest.param(row, impl, outcome, marks=marks, id=f"{impl}-{re.sub('[, ]+', '_', row.name)}")


@pytest.mark.parametrize(("row", "impl", "expected"), list(cells()))
def test_a_procedure_ends_as_the_table_says(tmp_path, row, impl, expected):
    with Hosts(tmp_path, impl, row.size, split=row.split) as hosts:
        if download in row.steps:
            hosts[1].configure("admin.enableServer", "true")
        hosts.start()
        hosts.write("day1")
        for step in row.steps:
            step(hosts)
        for sid in row.order:
            if sid == PAUSE:
                time.sleep(PAUSE_S)
                continue
            for key, value in row.settings.items():
                hosts[sid].configure(key, value)
            hosts[sid].boot()
        members = [hosts[sid] for sid in row.order if sid != PAUSE]
        outcome = outcome_of(members, row.intended, expected)
        assert outcome == expected, f"outcome: {outcome}\n" + "\n".join(f"{member}:\n{member.log_tail(10)}" for member in members)
        if impl == OURS:
            assert_alarms(row, members)
            assert_lasts(hosts, members)


def test_no_row_breaks_the_guarantee():
    assert len({row.name for row in TABLE}) == len(TABLE) >= 25
    for row in TABLE:
        ours = row.outcomes[SERVERS.index(OURS)]
        assert ours in (SERVES, REMEDY), f"{row.name}: each procedure ends with the intended data"
        # Without another voter to ask, only a person can say that missing writes may go.
        lacks_a_voter = row.size == 1 or len(set(row.order) - {PAUSE}) < row.size
        if ours == REMEDY and not lacks_a_voter:
            assert row.like_damage, f"{row.name}: only what looks like damage may need a command"
            assert not {live_copy, two_live_copies} & set(row.steps), f"{row.name}: a live copy needs no command"
