"""Scripts that grow an ensemble by `reconfig`, one pod at a time, as the manifests of Altinity and Pravega do."""

import os

import pytest
from containers import HOSTS, Container

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="containers need root")

# The name of the Service resolves once a pod is ready. Without it, a pod begins an ensemble of its own.
START = r"""
set -eo pipefail
printf '%s\n' dataDir=/data initLimit=10 syncLimit=5 reconfigEnabled=true standaloneEnabled=false skipACL=yes \
  '4lw.commands.whitelist=*' dynamicConfigFile=/data/members >/data/zoo.cfg
echo "$ID" >/data/myid
if getent hosts "$SERVICE"; then
  zkCli.sh -server "$SERVICE" reconfig -add "server.$ID=zoo$ID:2888:3888:observer;2181" | grep -P '^server\.\d+=' >/data/members
else
  echo "server.$ID=zoo$ID:2888:3888:participant;2181" >/data/members
fi
zkServer.sh --config /data start-foreground
"""
# An observer does not count for the new quorum. So it leaves, and is added again as a voter.
READY = r"""
[[ $(exec 3<>/dev/tcp/127.0.0.1/2181 && printf ruok >&3 && tee <&3) == imok ]] || exit
if zkCli.sh -server zoo1 config | grep -q "^server.$ID=.*observer"; then zkCli.sh -server zoo1 reconfig -remove "$ID" >/dev/null; fi
zkCli.sh -server zoo1 reconfig -add "server.$ID=zoo$ID:2888:3888:participant;2181" | grep --count participant
"""
# The server is not the first process, so the hook has to find it.
PRE_STOP = r"""
zkCli.sh -server zoo1 reconfig -remove "$ID" && ps -ef | awk '/[z]k-server .*zoo.cfg/ {print $2}' | xargs kill
"""


def test_pods_join_as_observers_become_voters_and_leave(engine):
    """Faults: without `getent`, each pod took itself for the first. With the `ps` of BusyBox, the hook stopped nothing."""
    pods = []
    for number, host in enumerate(HOSTS, 1):
        service = "zoo1" if pods else "no-pod-is-ready.invalid"
        pods.append(Container(engine, host, entrypoint=["bash", "-c", f"{START}echo stopped"], ID=str(number), SERVICE=service))
        assert pods[-1].until(READY).split()[0] == str(number)
    first, *_, last = pods
    first.until("zkCli.sh create /kept || zkCli.sh stat /kept")
    assert "kept" in last.until(r"printf 'sync /\nls /\n' | zkCli.sh")

    last.exec(PRE_STOP)

    assert last.process.wait(30) == 0
    assert first.until("zkCli.sh config | grep --count participant").split()[0] == str(len(pods) - 1)
