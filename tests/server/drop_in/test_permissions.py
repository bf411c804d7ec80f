"""Other users of a host cannot read a member's data, and the member's own user always can."""

import os
import shutil
import stat
import subprocess

import pytest
from zkharness import servers
from zkharness.clients import client
from zkharness.servers import OURS, Ensemble, Member, server_binary, wait_until

USER = 12345
STILL_OPEN = "other users of this host can read data"
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="it changes owners and mounts")


@pytest.fixture(autouse=True)
def usual_umask():
    inherited = os.umask(0o022)
    yield
    os.umask(inherited)


def mode(path):
    return stat.S_IMODE(path.stat().st_mode)


def open_to_others(*places):
    return [path for place in places for path in (place, *place.rglob("*")) if mode(path) & stat.S_IRWXO]


def write(member, path):
    """Starts the member, creates a znode and stops. Returns the names below the root."""
    with client(member.start().address) as zk:
        zk.create(path)
        names = set(zk.get_children("/"))
    assert member.stop() == 0
    return names


def start_through(monkeypatch, *words):
    command = servers.command
    monkeypatch.setattr(servers, "command", lambda *arguments: [*words, *command(*arguments)])


def test_new_files_are_closed_also_those_of_a_repair(tmp_path):
    member = Member(tmp_path, OURS, settings={"dataLogDir": tmp_path / "logs"})
    write(member, "/a")
    assert open_to_others(member.data / "version-2", member.log_folder) == []

    [log] = member.log_folder.glob("log.*")
    copy = shutil.copyfile(log, tmp_path / log.name)
    subprocess.run([server_binary(), "repair-log", copy, "--last", "0x1"], check=True)
    assert mode(tmp_path / f"{log.name}.fixed") == 0o640


@pytest.mark.parametrize("is_link", (False, True), ids=("directory", "link"))
def test_a_start_closes_the_data_that_exists_and_nothing_else(tmp_path, is_link):
    member = Member(tmp_path, OURS)
    folder = member.data / "version-2"
    if is_link:
        (tmp_path / "disk").mkdir()
        folder.symlink_to(tmp_path / "disk")
    write(member, "/a")

    kept = member.data / "kept-20270102T021500123Z"
    shutil.copytree(folder, kept)
    notes = member.data / "notes"
    notes.write_text("of another program")
    (folder / "notes").symlink_to(notes)
    # A kubelet leaves these modes for `fsGroup`.
    for place in (folder, kept):
        place.chmod(0o2775)
        for file in place.glob("[!n]*"):
            file.chmod(0o664)

    assert "a" in write(member, "/b")
    assert open_to_others(folder, kept) == [folder / "notes"]
    assert [mode(path) for path in (folder, kept / "log.1", member.data, notes)] == [0o2770, 0o660, 0o755, 0o644]
    assert STILL_OPEN not in member.log.read_text()


@needs_root
def test_a_start_as_root_leaves_all_files_readable_for_the_owner_of_the_directory(tmp_path):
    member = Member(tmp_path, OURS)
    write(member, "/a")
    folder = member.data / "version-2"
    subprocess.run(["chown", "-R", f"{USER}:{USER}", member.data], check=True)
    # An earlier start as root has left this file.
    os.chown(folder / "log.1", 0, 0)
    (folder / "log.1").chmod(0o644)

    write(member, "/b")
    assert not mode(folder) & stat.S_IRWXO
    assert [file for file in folder.iterdir() if file.stat().st_uid != USER and not mode(file) & stat.S_IROTH] == []


@needs_root
@pytest.mark.parametrize("obstacle", ("another owner", "read-only mount"))
def test_data_that_cannot_be_closed_is_named_and_stops_no_start(tmp_path, monkeypatch, obstacle):
    member = Member(tmp_path, OURS)
    write(member, "/a")
    kept = member.data / "kept-20270102T021500123Z"
    kept.mkdir()
    shutil.copyfile(member.log_folder / "log.1", kept / "log.1")

    if obstacle == "another owner":
        subprocess.run(["chown", "-R", str(USER), kept], check=True)
        start_through(monkeypatch, "setpriv", "--bounding-set=-dac_override,-fowner", "--inh-caps=-all")
    else:
        start_through(monkeypatch, "unshare", "--mount", "sh", "-c", 'mount --bind -o ro "$0" "$0" && exec "$@"', str(kept))

    assert "a" in write(member, "/b")
    [warning] = [line for line in member.log.read_text().splitlines() if STILL_OPEN in line]
    assert kept.name in warning


@pytest.mark.parametrize("chosen", (0o644, 0o600), ids=oct)
def test_files_with_the_configuration_have_the_mode_of_zoo_cfg(tmp_path, chosen):
    """Other users run `zk-server status` with these files. But `zoo.cfg` can also have passwords."""
    ensemble = Ensemble(tmp_path, [OURS], {"standaloneEnabled": "false", "reconfigEnabled": "true"})
    [member] = ensemble.members
    member.config.chmod(chosen)
    member.start()
    wait_until(lambda: "dynamicConfigFile" in member.config.read_text(), 30, "the member has rewritten zoo.cfg")
    member.stop()
    assert {mode(file) for file in member.directory.glob("zoo.cfg*")} == {chosen}
