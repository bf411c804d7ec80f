"""The procedures for hosts that change the members of an ensemble, or give its data to other members."""

import os
import re
import subprocess

import pytest
from hosts import Host, Hosts
from restores import BACK_UP, PUT_BACK
from zkharness import servers
from zkharness.clients import client
from zkharness.manual import block
from zkharness.ports import free_port
from zkharness.servers import OURS, READY_TIMEOUT_S, wait_until

SETTINGS = {"reconfigEnabled": "true", "db.autocreate": "false"}
SERVER_LINE = re.compile(r"^server\.(\d+)=([^:]+):(\d+):(\d+).*\n", re.M)


class Site(Hosts):
    """With `is_packaged`, a server cannot replace its zoo.cfg, as with the Debian package."""

    def __init__(self, directory, is_packaged):
        super().__init__(directory, OURS, settings=SETTINGS | {"reconfigEnabled": "false"}, split=True)
        self.is_packaged, self.settings = is_packaged, SETTINGS
        self.ports = {int(sid): (quorum, election) for sid, _, quorum, election in SERVER_LINE.findall(self[1].config.read_text())}
        for member in self.members:
            self.install(member.initialize())

    def install(self, member):
        member.log.touch()
        member.roots[1].mkdir(exist_ok=True)
        if self.is_packaged:
            member.directory.chmod(0o555)
        return member

    def new_host(self, sid, listed, more=""):
        member = Host(self.directory / f"new-{sid}", OURS, sid, {one: self.ports[one] for one in {*listed, sid}}, self.settings, split=True)
        self.write_list(member, listed, more)
        self.members[sid - 1 : sid] = [member]
        return self.install(member)

    def write_list(self, member, sids, more=""):
        lines = "".join(f"server.{sid}=zk-{sid}.example.net:2888:3888\n" for sid in sids)
        member.config.write_text(SERVER_LINE.sub("", member.config.read_text()) + self.localized(lines + more))

    def update_lists(self, sids):
        for member in self.some(*sids):
            if SERVER_LINE.search(member.config.read_text()):
                self.write_list(member, sids)

    def localized(self, text):
        text = re.sub(r"zk-(\d)\.example\.net:2888:3888", lambda found: "127.0.0.1:{}:{}".format(*self.ports[int(found[1])]), text)
        return text.replace("/etc/zookeeper/conf/", "")

    def leader(self):
        return wait_until(lambda: next((member for member in self.running() if member.mode() == "leader"), None), READY_TIMEOUT_S, "a leader")

    def add(self, sid, present):
        """Follows "Add a host", whose example adds 4 to the members 1 to 3."""
        self.ports[sid] = (free_port(), free_port())
        self.new_host(sid, present, block("tasks/hosts.md", ":observer").replace("4", str(sid))).start()
        assert "old" in self[sid].nodes()
        wait_until(lambda: self.leader().metrics()["zk_synced_non_voting_followers"] == "1", READY_TIMEOUT_S, "it has no vote yet")

        self.leader().shell(self.localized(block("tasks/hosts.md", "--add")))
        wait_until(lambda: self.leader().metrics()["zk_synced_non_voting_followers"] == "0", READY_TIMEOUT_S, "the new member votes")
        self.update_lists([*present, sid])

    def remove(self, sid, staying):
        self.leader().shell(self.localized(block("tasks/hosts.md", "--remove")).replace("--remove 3", f"--remove {sid}"))
        self.stop(sid)
        self.update_lists(staying)
        self.wait_ready(*staying)

    def assert_voters_outlast_a_restart(self, *sids):
        self.stop()
        self.start(*sids)
        for member in self.some(*sids):
            assert voters(member) == set(sids) and "old" in member.nodes()
            assert "the members are not those of the configuration file" not in member.said()


def voters(member):
    with client(member.address) as zk:
        zk.sync("/")
        return {int(sid) for sid in re.findall(rb"server\.(\d+)=.*:participant", zk.get("/zookeeper/config")[0])}


@pytest.fixture(params=[True, False], ids=["package", "archive"])
def site(request, tmp_path, monkeypatch):
    """A running ensemble with /old, which has got `reconfigEnabled=true` by a rolling restart."""
    if os.geteuid() == 0:
        plain = servers.command
        monkeypatch.setattr(servers, "command", lambda *arguments: ["setpriv", "--bounding-set=-dac_override", *plain(*arguments)])
    with Site(tmp_path / "site", request.param) as three:
        three.start()
        three.write("old")
        for member in sorted(three.members, key=lambda member: member.mode() == "leader"):
            member.configure("reconfigEnabled", "true")
            member.stop()
            member.start()
        three.wait_ready()
        yield three
    subprocess.run(["chmod", "-R", "u+w", tmp_path], check=True)


def test_a_host_is_added_and_the_leader_is_removed(site):
    site.add(4, [1, 2, 3])
    site.assert_voters_outlast_a_restart(1, 2, 3, 4)

    leaving = site.leader().sid
    staying = [sid for sid in (1, 2, 3, 4) if sid != leaving]
    site.remove(leaving, staying)
    site.write("new")
    site.assert_voters_outlast_a_restart(*staying)


def test_a_lost_host_is_replaced_by_one_of_another_name(site):
    site.kill(3)
    site.wait_ready(1, 2)
    site.remove(3, [1, 2])
    site.add(4, [1, 2])
    site.assert_voters_outlast_a_restart(1, 2, 4)


def test_a_lost_host_is_replaced_under_its_name(site):
    site.kill(3)
    site.wait_ready(1, 2)
    assert site.new_host(3, [1, 2, 3]).start().mode() == "follower"
    site.assert_voters_outlast_a_restart(1, 2, 3)


def test_one_survivor_goes_on_after_a_reconfig_and_grows_again(site):
    site.remove(3, [1, 2])
    site.kill()
    survivor = site[1]
    survivor.config.write_text(re.sub(r"(?m)^dynamicConfigFile=.*\n", "", survivor.config.read_text()))
    site.write_list(survivor, [1], "standaloneEnabled=false\n")
    site.settings = SETTINGS | {"standaloneEnabled": "false"}
    survivor.shell('rm -f zoo.cfg.dynamic.* "$DIR"/zoo.cfg.dynamic.*')
    site.start(1)
    site.write("new")

    site.add(4, [1])
    site.assert_voters_outlast_a_restart(1, 4)


@pytest.mark.parametrize("source", ["files", "snapshot"])
def test_a_copy_serves_beside_its_original(site, tmp_path, source):
    """The log of the copy has a `reconfig` that names the original's members."""
    site.add(4, [1, 2, 3])
    site.run(BACK_UP, 2)
    site.stop(1)
    site.start(1)  # a start writes a snapshot

    with Hosts(tmp_path / "copy", OURS, settings=SETTINGS, split=True) as copy:
        for member in copy.members:
            member.config.write_text(member.config.read_text() + block("tasks/backup-on-hosts.md", "ensemble.id"))
            member.roots[1].mkdir()
            if source == "files":
                for root in member.roots:
                    member.shell(PUT_BACK, DIR=root, BACKUP=site.directory / f"backup-{root.name}")
            else:
                wait_until(lambda: "snapshot written" in site[1].said(), READY_TIMEOUT_S, "a snapshot")
                newest = max(site[1].folder.glob("snapshot.*"), key=lambda file: int(file.suffix[1:], 16))
                member.shell(f'cp {newest} snapshot; mkdir "$DIR/version-2"; ' + block("tasks/backup-on-hosts.md", "snapshot.0"))
        copy.start()
        copy.write("copy")
        site.wait_ready()
        site.write("original")
        copy.stop()
        copy.start()
        assert all(member.nodes() == {"old", "copy"} and voters(member) == {1, 2, 3} for member in copy.members)
    assert all(member.nodes() == {"old", "original"} for member in site.members)
