"""Servers on hosts, and what their administrator does and sees. The manual's commands come from its page."""

import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path
from urllib.request import urlopen

from zkharness.clients import client
from zkharness.manual import blocks
from zkharness.ports import free_port
from zkharness.servers import JAVA, READY_TIMEOUT_S, Member, listens, member_facts, program, wait_until

COMMANDS = [line.strip() for block in blocks("tasks/backup-on-hosts.md") if block.language == "sh" for line in block.text.splitlines()]
SETTINGS = {"tickTime": 200, "initLimit": 15, "syncLimit": 15, "maxSessionTimeout": 30_000, "preAllocSize": 64}
INIT_LIMIT_S = SETTINGS["tickTime"] * SETTINGS["initLimit"] / 1000


def manual(pattern):
    """The one command of the page that matches."""
    [command] = [command for command in COMMANDS if re.search(pattern, command)]
    return command


class Host(Member):
    """A member with an admin port. `roots` are its `dataDir` and, with `split`, its `dataLogDir`."""

    def __init__(self, directory, impl, sid, voters, settings, split):
        self.admin_port, self.log_start = free_port(), 0
        self.election_port = voters[sid][1] if voters else None
        self.roots = [directory / "data", directory / "logs"] if split else [directory / "data"]
        self.folder = self.roots[0] / "version-2"
        admin = {"admin.enableServer": str(impl != JAVA).lower(), "admin.serverAddress": "127.0.0.1", "admin.serverPort": self.admin_port}
        lines = [f"server.{voter}=127.0.0.1:{quorum}:{election}" for voter, (quorum, election) in voters.items()]
        super().__init__(directory, impl, sid, SETTINGS | admin | ({"dataLogDir": self.roots[1]} if split else {}) | settings, lines)

    def launch(self):
        self.log_start = self.log.stat().st_size if self.log.exists() else 0
        return super().launch()

    def boot(self):
        """Starts the process, and waits until the others can reach it or it has exited."""
        self.launch()
        port = self.admin_port if self.impl != JAVA else self.election_port or self.port
        wait_until(lambda: not self.alive() or listens(port), READY_TIMEOUT_S, f"{self} listens", pause_s=0.05)

    def said(self):
        """The log since the last start."""
        return self.log.read_bytes()[self.log_start :].decode(errors="replace")

    def asks_for(self):
        """The command that the log asks a person to run on this member, if any. A member that votes only names the wait of others."""
        own_lines = [line for line in self.said().splitlines() if "so the election waits" not in line]
        commands = re.findall(r"`zk-server (trust|initialize)`", "\n".join(own_lines))
        return commands[-1] if commands else None

    def facts(self):
        return member_facts("127.0.0.1", self.admin_port)

    def series(self, name):
        with urlopen(f"http://127.0.0.1:{self.admin_port}/metrics", timeout=10) as answer:
            [value] = re.findall(rf"^{name} (\S+)", answer.read().decode(), re.M)
        return float(value)

    def configure(self, key, value):
        others = [line for line in self.config.read_text().splitlines() if not line.startswith(f"{key}=")]
        self.config.write_text("\n".join([*others, f"{key}={value}", ""]))

    def shell(self, script, **variables):
        """Runs a script beside zoo.cfg, and returns what it printed."""
        path = os.environ["PATH"] if self.impl == JAVA else f"{Path(program(self.impl)).parent}:{os.environ['PATH']}"
        environment = {"PATH": path, "DIR": self.data} | variables
        command = ["bash", "-euc", script.replace("localhost:8080", f"127.0.0.1:{self.admin_port}")]
        done = subprocess.run(command, cwd=self.directory, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=90)
        print(f"member {self.sid}$ {script}\n{done.stdout}", end="")
        assert done.returncode == 0, f"{self}: `{script}` exited with {done.returncode}:\n{done.stdout}\n{self.log_tail(15)}"
        return done.stdout

    def delete_last_log(self):
        max(self.log_folder.glob("log.*"), key=lambda log: int(log.suffix[1:], 16)).unlink()

    def nodes(self):
        with client(self.address) as zk:
            zk.sync("/")
            names = set(zk.get_children("/")) - {"zookeeper"}
            assert all(zk.get(f"/{name}")[0] == value_of(name) for name in names)
            return names

    def kept_histories(self):
        return [item["name"] for item in self.facts().get("set_aside", []) if item["name"].startswith("kept-")]

    def alarms(self):
        """What would call a person to this serving member."""
        facts = self.facts()
        found = {name: facts.get(name) for name in ("data_error", "doubt", "diverged", "digest_mismatches", "epoch_files_error")}
        found["kept_histories"] = self.kept_histories()
        found["scrub_faults"] = self.series("scrub_faults")
        found["self_check"] = (facts.get("self_check") or {}).get("faults")
        return {name: value for name, value in found.items() if value}


def value_of(name):
    return f"<value of {name}>".encode()


class Hosts:
    """An ensemble, or a standalone server. Methods that take ids act on all members if they get none."""

    def __init__(self, directory, impl, size=3, settings=None, split=False):
        self.directory, self.impl = directory, impl
        voters = {sid: (free_port(), free_port()) for sid in range(1, size + 1)} if size > 1 else {}
        self.members = [Host(directory / f"member-{sid}", impl, sid, voters, settings or {}, split) for sid in range(1, size + 1)]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def __getitem__(self, sid):
        return self.members[sid - 1]

    def some(self, *sids):
        return [self[sid] for sid in sids] or self.members

    def running(self):
        return [member for member in self.members if member.alive()]

    def start(self, *sids):
        for member in self.some(*sids):
            member.launch()
        self.wait_ready(*sids)

    def wait_ready(self, *sids):
        for member in self.some(*sids):
            member.wait_ready()

    def stop(self, *sids, how=signal.SIGTERM):
        ending = [member for member in self.some(*sids) if member.alive()]
        for member in ending:
            member.signal(how)
        for member in ending:
            member.process.wait(READY_TIMEOUT_S)
        time.sleep(0.05)  # the times of files advance in steps

    def kill(self, *sids):
        self.stop(*sids, how=signal.SIGKILL)

    def write(self, name):
        """Creates a node, and waits until each serving member has logged and applied all transactions."""
        serving = [member for member in self.running() if member.mode()]
        with client(serving[0].address) as zk:
            zk.create(f"/{name}", value_of(name))

        def is_everywhere():
            zxids = {tuple(re.findall(r"Zxid: (\w+)", member.word("srvr") or "")) for member in serving}
            return len(zxids) == 1 and all(any(value_of(name) in log.read_bytes() for log in member.log_folder.glob("log.*")) for member in serving)

        wait_until(is_everywhere, READY_TIMEOUT_S, f"all have /{name}")

    def run(self, script, *sids, backup="backup"):
        """Runs a script for `dataDir` and for `dataLogDir` of these members."""
        for member in self.some(*sids):
            for root in member.roots:
                member.shell(script, DIR=root, BACKUP=self.directory / f"{backup}-{root.name}")

    def copy_during_write(self, sid, name, backup="backup"):
        """Copies a running member's files in the order of their names, as rsync does. The node is created after the copy of the logs."""
        for is_early in (True, False):
            for root in self[sid].roots:
                target = self.directory / f"{backup}-{root.name}"
                target.mkdir(exist_ok=True)
                for file in sorted(root.glob("version-2/[!.]*")):
                    if (file.name[:4] <= "log.") == is_early and file.suffix != ".tmp":
                        shutil.copy2(file, target)
            if is_early:
                self.write(name)
