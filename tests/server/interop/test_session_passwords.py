"""No client can take over another's session, without a setting. No upgrade, rollback or lost file ends a session."""

import contextlib
import json
import shutil
import stat
import subprocess

import pytest
from zkharness import servers, wire
from zkharness.places import RELEASES
from zkharness.ports import free_port
from zkharness.servers import JAVA, Member, wait_until
from zkharness.variants import slow
from zkharness.wire import javas_password

OURS = servers.implementation()
FILE = "session-secret"
TIMEOUT_MS = 120_000
PATIENT = {"maxSessionTimeout": TIMEOUT_MS}


class Owner:
    """A session with an ephemeral znode. As a client library does, it keeps the password of its last connection."""

    def __init__(self, member):
        with contextlib.closing(wire.Connection(member.port, TIMEOUT_MS)) as connection:
            self.session, self.password = connection.session, connection.password
            self.path = f"/lock-{self.session:x}"
            assert connection.call("create", wire.create(self.path, b"", wire.EPHEMERAL)).error == 0

    @property
    def is_guessable(self):
        return self.password == javas_password(self.session)

    def resume(self, member):
        def connect():
            with contextlib.suppress(wire.Closed, OSError):
                return wire.Connection(member.port, TIMEOUT_MS, self.session, self.password)

        with contextlib.closing(wait_until(connect, 30, f"{member} answers")) as connection:
            assert connection.session == self.session, f"{member} says that the session has expired"
            self.password = connection.password
            assert connection.call("exists", wire.path_watch(self.path)).error == 0

    def is_taken_over(self, member):
        with contextlib.suppress(wire.Closed), contextlib.closing(wire.Connection(member.port, TIMEOUT_MS, self.session, javas_password(self.session))) as stranger:
            return stranger.session == self.session
        return False


def is_secret(member):
    status = subprocess.run([servers.server_binary(), "status", member.config, "--output", "json"], capture_output=True, check=False)
    return json.loads(status.stdout)["secret_session_passwords"]


def wait_secret(members, expected=True):
    """Reads the phase in the file, because the status also depends on the open sessions."""

    def is_in_use(member):
        return (member.data / FILE).exists() and int((member.data / FILE).read_text().split()[0]) % 2 == 1

    wait_until(lambda: all(is_in_use(member) is expected for member in members), 30, f"the use of the secret is {expected}", pause_s=0.1)


def assert_protected(owner, members):
    for member in members:
        assert not owner.is_taken_over(member), str(member)
        owner.resume(member)
    assert not owner.is_guessable


def roll(ensemble, owners, impl=OURS, setting=None):
    """Restarts each member. Its clients go to the next one meanwhile, and then come back."""
    for member, other in zip(ensemble.members, [*ensemble.members[1:], ensemble[1]], strict=True):
        member.stop()
        member.impl = impl
        lines = [line for line in member.config.read_text().splitlines() if "autoSessionSecret" not in line]
        member.config.write_text("\n".join([*lines, setting or "", ""]))
        for owner in owners:
            owner.resume(other)
        member.start()
        ensemble.wait_ready()
        for owner in owners:
            owner.resume(member)


@pytest.mark.full
def test_a_standalone_server_protects_its_first_session_through_a_kill_and_can_go_back(tmp_path):
    member = Member(tmp_path, OURS, settings=PATIENT).start()
    owner = Owner(member)
    assert_protected(owner, [member])
    assert stat.S_IMODE((member.data / FILE).stat().st_mode) == 0o600

    wait_until(lambda: "generated secret" in member.log.read_text(), 30, "the use is stored")
    member.kill()
    assert_protected(owner, [member.start()])

    member.stop()
    member.write_config(PATIENT | {"autoSessionSecret": "false"}, ())
    owner.resume(member.start())
    member.stop()
    member.impl = JAVA
    owner.resume(member.start())


def earliest_owner(member):
    def connect():
        with contextlib.suppress(wire.Closed, OSError):
            return Owner(member)

    return wait_until(connect, 60, "the first session", pause_s=0.001)


def keyring(member):
    return (member.data / FILE).read_text()


@pytest.mark.parametrize("all_restart", (False, True))
def test_a_host_that_has_run_standalone_takes_the_secret_of_its_ensemble(make_ensemble, tmp_path, all_restart):
    """Fault: its key ended the use of the secret, so Java's password resumed each open session."""
    elsewhere = Member(tmp_path / "elsewhere", OURS).start()
    wait_secret([elsewhere])
    elsewhere.stop()

    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    wait_secret(ensemble.members)
    owner, before = Owner(ensemble[2]), keyring(ensemble[2])

    for member in ensemble.members if all_restart else [ensemble[1]]:
        member.stop()
    shutil.rmtree(ensemble[1].data / "version-2")
    shutil.copy(elsewhere.data / FILE, ensemble[1].data)
    ensemble.start()

    assert_protected(owner, ensemble.members)
    assert [keyring(member) for member in ensemble.members] == [before] * 3


def test_the_first_session_after_a_restore_to_new_disks_is_protected(make_ensemble, tmp_path):
    """Fault: the use began a second after the service, when the waiting clients had Java's password already."""
    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    restored = Owner(ensemble[1])
    ensemble.stop()
    backup = shutil.copytree(ensemble[1].data / "version-2", tmp_path / "backup")
    for member in ensemble.members:
        shutil.rmtree(member.data / "version-2")
        (member.data / FILE).unlink()
        shutil.copytree(backup, member.data / "version-2")
    for member in ensemble.members:
        member.launch()

    owner = earliest_owner(ensemble[1])
    assert not owner.is_guessable
    assert_protected(owner, ensemble.wait_ready().members)
    assert owner.session >> 48 != restored.session >> 48, "a session from before the restore has this tag"


def test_the_first_session_after_a_restore_to_hosts_with_different_keys_is_protected(make_ensemble, tmp_path):
    """Fault: the leader merged the keys of the hosts' trial starts, which ended the use of the secret."""
    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    Owner(ensemble[1])
    ensemble.stop()
    backup = shutil.copytree(ensemble[1].data / "version-2", tmp_path / "backup")
    for number, member in enumerate(ensemble.members):
        trial = Member(tmp_path / f"trial-{number}", OURS).start()
        wait_secret([trial])
        trial.stop()
        shutil.copy(trial.data / FILE, member.data)
        shutil.rmtree(member.data / "version-2")
        shutil.copytree(backup, member.data / "version-2")
    for member in ensemble.members:
        member.launch()

    owner = earliest_owner(ensemble[1])
    assert not owner.is_guessable
    assert_protected(owner, ensemble.wait_ready().members)


def test_the_status_claims_secret_passwords_only_when_the_last_guessable_session_has_ended(make_ensemble):
    ensemble = make_ensemble([OURS] * 3, PATIENT | {"autoSessionSecret": "false"}).start()
    early = Owner(ensemble[1])
    roll(ensemble, [early])
    wait_secret(ensemble.members)
    assert early.is_guessable and not Owner(ensemble[1]).is_guessable
    assert [is_secret(member) for member in ensemble.members] == [False] * 3

    with contextlib.closing(wire.Connection(ensemble[1].port, 10_000, early.session, early.password)) as connection:
        connection.call("closeSession", b"")
    wait_until(lambda: all(is_secret(member) for member in ensemble.members), 30, "the status of all members", pause_s=0.1)


def test_members_that_lose_the_secret_get_it_back_and_an_absent_one_does_not_end_its_use(make_ensemble):
    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    wait_secret(ensemble.members)
    owner = Owner(ensemble[1])
    assert_protected(owner, ensemble.members)

    key = (ensemble[1].data / FILE).read_text().split()[1]
    for file in [*ensemble[1].data.glob("version-2/*"), ensemble[1].log]:
        assert key.encode() not in file.read_bytes() and bytes.fromhex(key) not in file.read_bytes(), file

    ensemble.stop()
    (ensemble[3].data / FILE).write_text("corrupt")
    for member in ensemble.members[1:]:
        member.launch()
    ensemble.wait_ready()
    assert_protected(owner, ensemble.members[1:])
    assert_protected(Owner(ensemble[3]), ensemble.members[1:])

    shutil.rmtree(ensemble[1].data / "version-2")
    (ensemble[1].data / FILE).unlink()
    assert_protected(owner, [ensemble[1].start()])
    wait_until(lambda: all((member.data / FILE).exists() and key in (member.data / FILE).read_text() for member in ensemble.members), 30, "all have stored it")


@pytest.mark.parametrize("third", (OURS, slow(JAVA)))
def test_clients_that_wait_for_a_new_ensemble_get_secret_passwords_unless_a_java_member_votes(make_ensemble, third):
    """Fault: the sessions of the first second kept Java's password for their whole life."""
    ensemble = make_ensemble([OURS, OURS, third], PATIENT)
    for member in ensemble.members:
        member.launch()

    def first_session():
        with contextlib.suppress(wire.Closed, OSError):
            return Owner(ensemble[1])

    owner = wait_until(first_session, 60, "the first session", pause_s=0.001)
    assert owner.is_guessable == (third != OURS)
    owner.resume(ensemble.wait_ready()[3])


def test_a_member_that_cannot_store_the_secret_serves_and_delays_its_use(make_ensemble):
    ensemble = make_ensemble([OURS] * 3, PATIENT | {"autoSessionSecret": "false"}).start()
    obstacle = ensemble[2].data / f"{FILE}.new"
    obstacle.mkdir()
    roll(ensemble, [])
    wait_until(lambda: "cannot store the secret" in ensemble[2].log.read_text(), 30, "the warning")
    early = Owner(ensemble[2])
    assert early.is_guessable

    obstacle.rmdir()
    wait_secret(ensemble.members)
    assert_protected(Owner(ensemble[2]), ensemble.members)
    early.resume(ensemble[1])


@pytest.mark.full
def test_an_upgrade_from_the_last_release_and_its_rollback_keep_the_secret_in_use(make_ensemble):
    ensemble = make_ensemble([RELEASES[-1]] * 3, PATIENT).start()
    wait_secret(ensemble.members)
    owners = [Owner(ensemble[1])]
    for impl in (OURS, RELEASES[-1]):
        roll(ensemble, owners, impl)
        owners.append(Owner(ensemble[2]))
        for owner in owners:
            assert_protected(owner, ensemble.members)


def test_a_move_from_java_its_rollback_and_a_second_move_end_no_session(make_ensemble):
    ensemble = make_ensemble([JAVA] * 3, PATIENT).start()
    owners = [Owner(ensemble[1])]
    roll(ensemble, owners)
    wait_secret(ensemble.members)
    owners.append(Owner(ensemble[2]))
    assert_protected(owners[-1], ensemble.members)

    roll(ensemble, owners, setting="autoSessionSecret=false")
    wait_secret(ensemble.members, expected=False)
    roll(ensemble, owners, JAVA)

    roll(ensemble, owners)
    wait_secret(ensemble.members)
    assert_protected(Owner(ensemble[3]), ensemble.members)
    for owner in owners:
        owner.resume(ensemble[1])


def test_a_java_member_that_joins_later_brings_back_javas_passwords_even_while_it_is_down(make_ensemble):
    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    wait_secret(ensemble.members)
    owner = Owner(ensemble[1])

    ensemble[3].stop()
    ensemble[3].impl = JAVA
    ensemble[3].start()
    wait_secret(ensemble.members[:2], expected=False)
    owner.resume(ensemble[1])
    owner.resume(ensemble[3])

    ensemble.stop()
    for member in ensemble.members[:2]:
        member.launch()
    later = Owner(ensemble.wait_ready()[1])
    later.resume(ensemble[3].start())


@pytest.mark.full
def test_an_observer_behind_an_observer_master_counts_and_gets_the_secret(tmp_path):
    lines = [f"server.{sid}=127.0.0.1:{free_port()}:{free_port()}{':observer' if sid == 3 else ''}" for sid in (1, 2, 3)]
    settings = PATIENT | {"observerMasterPort": free_port()}
    members = [Member(tmp_path / str(sid), impl, sid, settings, lines) for sid, impl in enumerate((OURS, OURS, JAVA), 1)]
    # A Java observer does not tell empty voters that it has no data either.
    for voter in members[:2]:
        voter.initialize()
    for member in members:
        member.launch()
    observer = members[2].wait_ready()
    wait_secret(members[:2], expected=False)
    early = Owner(members[0].wait_ready())
    assert early.is_guessable
    early.resume(observer)

    observer.stop()
    observer.impl = OURS
    observer.start()
    wait_secret(members)
    assert_protected(Owner(observer), members)

    observer.stop()
    observer.impl = JAVA
    observer.start()
    wait_secret(members[:2], expected=False)
