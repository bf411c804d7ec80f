"""The table of procedures: what an administrator does, which data they intend, and what each server makes of it."""

import re
import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from hosts import INIT_LIMIT_S, manual
from kazoo.security import make_acl
from zkharness.clients import client
from zkharness.servers import JAVA, OURS

SERVERS = (JAVA, OURS)
SERVES = "serves"  # each started member serves the intended data
REMEDY = "serves after the remedy that its log names"
PARTLY = "a member stays out"
OTHER = "serves other data"
DOWN = "down"
EMPTY, OLD, NEW = frozenset(), frozenset({"day1"}), frozenset({"day1", "day2"})
KEPT, DAMAGED = "kept_histories", "scrub_faults"

COPY, MOVE_AWAY, PUT_BACK = manual(r'^cp .*"\$BACKUP"$'), manual(r'^mv .*restore"$'), manual(r'^cp \S+ "\$BACKUP"')
# The manual's next step for a copy during which a running member has renamed a file.
BACK_UP = f'{COPY} || {{ rm -r "$BACKUP"; {COPY}; }}'
RESTORE = f"{MOVE_AWAY}; {PUT_BACK}"
RESET = 'rm -f "$DIR"/version-2/{log,snapshot}.*'
COPY_OVER = 'cp "$BACKUP"/* "$DIR/version-2"'
COPY_IN = 'cp "$BACKUP"/{log,snapshot}.* "$DIR/version-2"'
STAGE, MOVE_IN = 'cp -a "$BACKUP" staged', 'mv staged/{log,snapshot}.* "$DIR/version-2"'
# The files arrive one by one in a directory that was prepared for them.
MOVE_HOUSE = 'cd "$DIR"; mv version-2 old; mkdir version-2; sleep 1.1; for file in old/*; do cp -p "$file" version-2; sleep 0.02; done; rm -r old'
NO_AUTOCREATE, EXITS = {"db.autocreate": "false"}, {"data.unusable": "exit"}
# In an order of starts: enough time for the members so far to elect a leader, if they may.
PAUSE, PAUSE_S = "pause", 2 * INIT_LIMIT_S


@dataclass
class Row:
    name: str
    intended: frozenset
    # One for each of `SERVERS`.
    outcomes: tuple
    # They begin with running members that have /day1.
    steps: list[Callable]
    # The members that start after the steps. Those with longer histories come first, where a remedy is needed.
    order: tuple = (1, 2, 3)
    size: int = 3
    split: bool = False
    # They hold from the end of the steps on.
    settings: dict = field(default_factory=dict)
    # A bad disk could leave the same files.
    like_damage: bool = False
    # The alarms that this code must raise, and further ones that it may.
    raises: tuple = ()
    may_raise: tuple = ()
    # Whether `make test` runs it for this code.
    quick: bool = False


def run(script, *sids, **options):
    return lambda hosts: hosts.run(script, *sids, **options)


def day2(hosts):
    hosts.write("day2")


def stop(hosts):
    hosts.stop()


def stop_leader_last(hosts):
    """A leader that stops beside its followers may hand over. Only its successor then has the last transaction."""
    hosts.stop(*(member.sid for member in hosts.running() if member.mode() != "leader"))
    hosts.stop()


def kill(hosts):
    hosts.kill()


def start(hosts):
    hosts.start()


def live_copy(hosts):
    hosts.copy_during_write(1, "meanwhile")


def two_live_copies(hosts):
    hosts.copy_during_write(1, "day2")
    hosts.copy_during_write(2, "day3", backup="later")


def start_without_first(hosts):
    hosts.start(2, 3)


def delete_last_log(*sids):
    def step(hosts):
        for member in hosts.some(*sids):
            member.delete_last_log()

    return step


def download(hosts):
    """Leaves `snapshot` beside each zoo.cfg, and its zxid in the file `zxid`."""
    first = hosts[1]
    with client(first.address, auth_data=[("digest", "ann:secret")]) as zk:
        zk.set_acls("/", [make_acl("auth", "", all=True), make_acl("world", "anyone", read=True, write=True, create=True, delete=True)])
    headers = first.shell(manual("commands/snapshot") + " --silent --show-error --dump-header -")
    zxid = int(re.search(r"last_zxid: (\w+)", headers, re.I)[1], 0)
    for member in hosts.members:
        (member.directory / "zxid").write_text(f"{zxid:x}")
        if member is not first:
            shutil.copy(first.directory / "snapshot", member.directory)


def upload(hosts):
    hosts[1].shell(manual("commands/restore") + " --silent --show-error")


def put_snapshot(*sids, name="snapshot.0"):
    def step(hosts):
        hosts.run(manual("^mv .*mkdir"), *sids)
        for member in hosts.some(*sids):
            member.shell(manual("^cp snapshot").replace("snapshot.0", name))

    return step


def remove_after_refusal(names):
    def step(hosts):
        for member in hosts.members:
            member.boot()
        time.sleep(PAUSE_S)
        hosts.stop()
        hosts.run(f'rm -f "$DIR"/version-2/{names}')

    return step


# Each of these ends with stopped members that have /day2. The backup has only /day1.
STOPPED = [stop, run(BACK_UP, 1), start, day2, stop]
LIVE = [live_copy, day2, stop]
SNAPSHOT = [download, day2, stop]
# The last log has /day2, and the one before has /day1.
TWO_LOGS = [stop, start, day2, stop]
# The same, but member 1 lacks /day2.
LAGGING = [stop, start_without_first, day2, stop]
BY_ZXID = "snapshot.$(cat zxid)"
ALONE = {"size": 1, "order": (1,)}
# The third member starts when the other two could have elected a leader.
THIRD_LATE = {"order": (1, 2, PAUSE, 3), "settings": {"tickTime": 2000, "initLimit": 10}}

TABLE = [
    # Copies of a stopped member.
    Row("stopped copy on all", OLD, (SERVES, SERVES), [*STOPPED, run(RESTORE)]),
    Row("stopped copy on one, others emptied", OLD, (SERVES, SERVES), [*STOPPED, run(MOVE_AWAY), run(PUT_BACK, 1)]),
    Row("stopped copy on two, third gone", OLD, (SERVES, REMEDY), [*STOPPED, run(RESTORE, 1, 2)], order=(1, 2)),
    Row("old files copied in on all", OLD, (SERVES, SERVES), [*STOPPED, run(RESET), run(COPY_IN)]),
    Row("old files copied in on one, others intact", NEW, (SERVES, SERVES), [*STOPPED, run(RESET, 1), run(COPY_IN, 1)]),
    Row(
        "old files copied in on one, one missed an election, third gone",
        NEW,
        (OTHER, SERVES),
        [stop, run(BACK_UP, 1), start, day2, stop_leader_last, start_without_first, stop_leader_last, run(RESET, 2), run(COPY_IN, 2)],
        order=(1, 2),
    ),
    Row("old files moved in on all", OLD, (SERVES, SERVES), [stop, run(BACK_UP, 1), run(STAGE), start, day2, stop, run(RESET), run(MOVE_IN)]),
    # Copies of a running member.
    Row("idle copy on all", OLD, (SERVES, SERVES), [run(BACK_UP, 1), day2, stop, run(RESTORE)]),
    Row("live copy on all", OLD, (SERVES, SERVES), [*LIVE, run(RESTORE)], quick=True),
    Row("live copy on all, dataLogDir", OLD, (SERVES, SERVES), [*LIVE, run(RESTORE)], split=True),
    Row("live copy on all, no autocreate", OLD, (SERVES, SERVES), [*LIVE, run(RESTORE)], settings=NO_AUTOCREATE),
    Row("live copy on all, exit if unusable", OLD, (SERVES, SERVES), [*LIVE, run(RESTORE)], settings=EXITS),
    Row("live copy in place on all", OLD, (SERVES, SERVES), [*LIVE, run(RESET), run(COPY_OVER)]),
    Row("live copy in place on all, killed", OLD, (SERVES, SERVES), [live_copy, day2, kill, run(RESET), run(COPY_OVER)]),
    Row("live copy over the files of all", OLD, (SERVES, SERVES), [*LIVE, run(COPY_OVER)]),
    Row("live copy on two, third gone", OLD, (SERVES, REMEDY), [*LIVE, run(RESTORE, 1, 2)], order=(1, 2), quick=True),
    Row("live copy on two, third gone, no autocreate", OLD, (SERVES, REMEDY), [*LIVE, run(RESTORE, 1, 2)], order=(1, 2), settings=NO_AUTOCREATE),
    Row("live copy on one, others emptied", OLD, (SERVES, SERVES), [*LIVE, run(MOVE_AWAY), run(PUT_BACK, 1)], quick=True),
    Row("live copy on one, emptied ones much later", OLD, (SERVES, SERVES), [*LIVE, run(MOVE_AWAY), run(PUT_BACK, 1)], order=(1, PAUSE, 2, 3)),
    Row("live copy on one, an emptied one first", OLD, (SERVES, SERVES), [*LIVE, run(MOVE_AWAY), run(PUT_BACK, 1)], order=(3, PAUSE, 1, 2)),
    Row("live copy on one, both emptied ones first", OLD, (OTHER, SERVES), [*LIVE, run(MOVE_AWAY), run(PUT_BACK, 1)], order=(2, 3, PAUSE, 1)),
    Row("live copy on one, one emptied, third gone", OLD, (SERVES, REMEDY), [*LIVE, run(MOVE_AWAY), run(PUT_BACK, 1)], order=(1, 2)),
    Row("live copy on one, others intact", NEW | {"meanwhile"}, (SERVES, SERVES), [*LIVE, run(RESTORE, 1)]),
    Row("live copies of two ages", NEW, (SERVES, SERVES), [two_live_copies, stop, run(RESTORE, 1, backup="later"), run(RESTORE, 2, 3)]),
    Row("live copy, standalone", OLD, (SERVES, REMEDY), [*LIVE, run(RESTORE)], **ALONE),
    # A snapshot from the admin port.
    Row("snapshot.0 on all", OLD, (SERVES, SERVES), [*SNAPSHOT, put_snapshot()], quick=True),
    Row("snapshot.0 on all, dataLogDir, no autocreate", OLD, (SERVES, SERVES), [*SNAPSHOT, put_snapshot()], split=True, settings=NO_AUTOCREATE),
    Row("snapshot without a suffix on all", OLD, (OTHER, SERVES), [*SNAPSHOT, put_snapshot(name="snapshot")]),
    Row("snapshot.ZXID on all", OLD, (SERVES, SERVES), [*SNAPSHOT, put_snapshot(name=BY_ZXID)]),
    Row("snapshot.ZXID on one, others reset", OLD, (SERVES, REMEDY), [*SNAPSHOT, put_snapshot(1, name=BY_ZXID), run(RESET, 2, 3)], like_damage=True),
    Row("snapshot.0, standalone", OLD, (SERVES, SERVES), [*SNAPSHOT, put_snapshot()], **ALONE),
    Row("snapshot uploaded, standalone, restarted", OLD, (OTHER, SERVES), [download, day2, upload, stop], **ALONE),
    # Deleted files.
    Row("last log deleted on one", NEW, (SERVES, SERVES), [*TWO_LOGS, delete_last_log(1)], like_damage=True),
    Row("last log deleted on one, others emptied", OLD, (SERVES, REMEDY), [*TWO_LOGS, delete_last_log(1), run(MOVE_AWAY, 2, 3)], like_damage=True),
    Row("last log deleted on all", OLD, (SERVES, REMEDY), [*TWO_LOGS, delete_last_log()], like_damage=True, quick=True),
    Row("last log deleted on all, killed, dataLogDir", OLD, (SERVES, REMEDY), [stop, start, day2, kill, delete_last_log()], split=True, like_damage=True),
    Row("last log deleted on all, exit if unusable", OLD, (SERVES, REMEDY), [*TWO_LOGS, delete_last_log()], settings=EXITS, like_damage=True),
    Row("last log deleted on two, third gone", OLD, (SERVES, REMEDY), [*TWO_LOGS, delete_last_log()], order=(1, 2), like_damage=True),
    Row("last log deleted on all, then clean", OLD, (SERVES, REMEDY), [*TWO_LOGS, delete_last_log(), remove_after_refusal("clean")], like_damage=True),
    Row("last log deleted on all, killed, then promises", OLD, (SERVES, SERVES), [stop, start, day2, kill, delete_last_log(), remove_after_refusal("promises*")]),
    Row("last log deleted, standalone", OLD, (SERVES, REMEDY), [*TWO_LOGS, delete_last_log()], **ALONE, like_damage=True, quick=True),
    Row("all reset", EMPTY, (SERVES, REMEDY), [day2, stop, run(RESET)], like_damage=True),
    Row("reset, killed, standalone", EMPTY, (SERVES, REMEDY), [day2, kill, run(RESET)], **ALONE, like_damage=True),
    # Emptied members.
    Row("all emptied", EMPTY, (SERVES, SERVES), [day2, stop, run(MOVE_AWAY)]),
    Row("one emptied, no autocreate", NEW, (SERVES, SERVES), [day2, stop, run(MOVE_AWAY, 1)], settings=NO_AUTOCREATE),
    Row("one emptied, third gone", NEW, (SERVES, REMEDY), [day2, stop, run(MOVE_AWAY, 2)], order=(2, 1)),
    Row("one emptied, third gone, no autocreate", NEW, (DOWN, REMEDY), [day2, stop, run(MOVE_AWAY, 2)], order=(1, 2), settings=NO_AUTOCREATE, like_damage=True),
    Row("two emptied, intact one second", NEW, (SERVES, SERVES), [day2, stop, run(MOVE_AWAY, 2, 3)], order=(3, 1, 2)),
    Row("one emptied, one lagging, third late", NEW, (OTHER, SERVES), [*LAGGING, run(MOVE_AWAY, 2)], **THIRD_LATE),
    # Moved directories.
    Row(
        "one moved without its last log, one lagging, third late",
        NEW,
        (OTHER, SERVES),
        [*LAGGING, delete_last_log(2), run(MOVE_HOUSE, 2)],
        **THIRD_LATE,
        may_raise=(DAMAGED,),
    ),
    Row("all moved", NEW, (SERVES, SERVES), [day2, stop, run(MOVE_HOUSE)]),
    Row("two moved, killed, third gone, dataLogDir", NEW, (SERVES, REMEDY), [day2, kill, run(MOVE_HOUSE, 1, 2)], order=(1, 2), split=True),
]
