"""Which suites there are, and how many tests each has."""

from collections.abc import Callable
from dataclasses import dataclass

from zkharness.places import VERSIONS

from .go_client import go_zookeeper
from .java_clients import curator, zookeeper
from .job import Job
from .outcomes import Outcomes
from .programs import c_client, kafka, node_client, solr
from .python_clients import kazoo
from .rust_clients import rust_zookeeper, rust_zookeeper_client


@dataclass(frozen=True)
class Suite:
    name: str
    version: str
    what: str
    run: Callable[[Job], Outcomes]
    tests: int  # in all: fewer are a failure, for a suite that breaks early would look healthy


# These tests wait for any change of the connection string, and the tracker's first reading already reorders it. So they can compare
# the string before the tracker has read the result of their `reconfig`.
TRACKER_RACE = "a race in the test, which also fails with the Java server on a busy machine"

# Tests that fail with our server for a reason that is no fault of it, by their beginnings: `SUITE::TEST`.
EXPLAINED = {
    "zookeeper::CommandAuthTest.testAuthCheck_noACL": "on purpose: a snapshot is given only to an identity that the ACL of `/` names",
    "zookeeper::CommandsTest.testSnapshot_": "on purpose: a snapshot is given only to an identity that the ACL of `/` names",
    "zookeeper::CommandsTest.testRestore_invalidInputStream": "on purpose: only an identity that the ACL of `/` names may restore a snapshot",
    "zookeeper::CommandsTest.testShedConnections": "on purpose: only an identity that the ACL of `/` names may close connections",
    "zookeeper::CommandsTest.testEnvironment": "on purpose: the answer also has `os.memory.*`, the names of 3.9",
    "zookeeper::QuorumZxidSyncTest.testBehindLeader": "on purpose: a member that is ahead of a serving quorum keeps its files and joins",
    "curator::TestRetryLoop.testRetryForeverWithSessionFailed": "fails with the Java server, too",
    "curator::TestReconfiguration.testAdd()": TRACKER_RACE,
    "curator::TestReconfiguration.testAddAsync()": TRACKER_RACE,
    "curator::TestReconfiguration.testAddAndRemove()": TRACKER_RACE,
}


def explanation(test: str) -> str | None:
    return next((why for name, why in EXPLAINED.items() if test.startswith(name)), None)


SUITES = [
    Suite("kazoo", VERSIONS["KAZOO_VERSION"], "own tests of the Python client", kazoo, tests=493),
    Suite("go-zookeeper", VERSIONS["GO_ZOOKEEPER_VERSION"], "own tests of the Go client", go_zookeeper, tests=47),
    Suite("libzookeeper", "3.8.0", "tests/clients/acceptance/c with the C client", c_client, tests=13),
    Suite("node-zookeeper-client", VERSIONS["NODE_ZOOKEEPER_VERSION"], "tests/clients/acceptance/node with the client for Node", node_client, tests=7),
    Suite("rust-zookeeper", VERSIONS["RUST_ZOOKEEPER_VERSION"], "own tests of the Rust crate zookeeper", rust_zookeeper, tests=13),
    Suite("rust-zookeeper-client", VERSIONS["RUST_ZOOKEEPER_CLIENT_VERSION"], "own tests of the Rust crate zookeeper-client", rust_zookeeper_client, tests=53),
    Suite("kafka", VERSIONS["KAFKA_VERSION"], "a broker in ZooKeeper mode, through a rolling restart", kafka, tests=8),
    Suite("solr", VERSIONS["SOLR_VERSION"], "two nodes of SolrCloud, through a rolling restart", solr, tests=9),
    Suite("zookeeper", VERSIONS["ZOOKEEPER_VERSION"], "upstream's JUnit tests, with each server a process", zookeeper, tests=863),
    Suite("curator", VERSIONS["CURATOR_VERSION"], "own tests of Curator", curator, tests=555),
]
