"""Times each kind of request on its own, one at a time, through each way in which clients connect."""

import contextlib
from dataclasses import dataclass, field
from functools import partial

from bench_parts import Bench, in_turn
from bench_servers import FLOORS, LOAD, floors
from zkharness.certificates import Authority
from zkharness.load import Report, Target, faultless
from zkharness.logins import jaas
from zkharness.proxy import Proxy
from zkharness.servers import JAVA, end_all

# A median needs fewer requests than a rate, and a pause of the garbage collector does not move it.
PASS_SHARE, LEAD_IN_S = 0.1, 0.2
USER, PASSWORD = "bench", "secret"
LARGE_VALUES = {"size": 500_000, "keys": 20}


@dataclass(frozen=True)
class Request:
    name: str
    # Those of zk-load. Without `keys`, the request goes to the ClickHouse-like tree.
    options: dict[str, object]
    # The floor keeps no znodes, so it can answer only some requests.
    has_floor: bool = False


def of_kinds(name: str, kinds: str, *, has_floor: bool = False) -> Request:
    return Request(name, {"op": "turns", "kinds": kinds}, has_floor)


REQUESTS = [
    of_kinds("exists", "exists", has_floor=True),
    of_kinds("get", "get"),
    of_kinds("get with a watch", "get-watch"),
    of_kinds("getACL", "get-acl"),
    of_kinds("multiRead of 5", "multi-read"),
    of_kinds("list of 2", "short-list"),
    of_kinds("list of 1,000", "list"),
    of_kinds("list of a tenth of the tree", "long-list"),
    Request("get of 500 kB", {"op": "get", **LARGE_VALUES}),
    of_kinds("sync", "sync", has_floor=True),
    of_kinds("set", "set", has_floor=True),
    of_kinds("create or delete", "create,delete", has_floor=True),
    of_kinds("lock or release", "lock", has_floor=True),
    of_kinds("multi of 3 to 7", "multi", has_floor=True),
    Request("open and close a session", {"op": "sessions"}, has_floor=True),
    Request("set of 500 kB", {"op": "set", **LARGE_VALUES}, has_floor=True),
]
# A JVM compiles a method fully after many thousand calls, so its warm-up has many requests in flight.
WARM_UP = Request("warm-up", {"op": "turns", "kinds": "exists,get,get-watch,get-acl,multi-read,short-list,list,sync,set,create,delete,lock,multi", "depth": 100, "sessions": 8})


@dataclass(frozen=True)
class Way:
    """How the client reaches each server."""

    name: str
    targets: dict[str, Target]
    # Those of zk-load.
    options: dict[str, object] = field(default_factory=dict)


def send(bench: Bench, target: Target, request: Request, options: dict[str, object], secs: float, lead_in: float = 0) -> Report:
    tree = {} if "keys" in request.options else {"tree": bench.arguments.znodes}
    running = LOAD.start("run", [target], secs=secs, warm=lead_in, **({"sessions": 1} | request.options | tree | options))
    return faultless(running.finish(), request.name)


def time_requests(bench: Bench, way: Way) -> None:
    if JAVA in way.targets:
        bench.warm_up(JAVA, partial(send, bench, way.targets[JAVA], WARM_UP, way.options))

    for request in REQUESTS:
        row = f"{way.name}: {request.name}, µs"
        for server in bench.turns([server for server in way.targets if request.has_floor or server not in FLOORS]):
            report = send(bench, way.targets[server], request, way.options, bench.secs * PASS_SHARE, LEAD_IN_S)
            bench.figures.add(row, server, report["p50_ms"] * 1000)
        print(f"  {row}: {bench.figures.rows[row]}", flush=True)


def filled_follower(bench: Bench, server: str) -> Target:
    follower = in_turn(bench.started(server, 3))[0]
    LOAD.fill(follower, bench.arguments.znodes, multi=100)
    return follower


def plain(bench: Bench, servers: list[str]) -> None:
    """The floors show what the network and the fsync alone cost."""
    targets = {server: filled_follower(bench, server) for server in servers}
    with contextlib.ExitStack() as stack:
        for floor in FLOORS:
            targets[floor] = stack.enter_context(floors(floor, bench.empty_directory(floor), 3))[0]
        time_requests(bench, Way("3 members", targets))


def protected(bench: Bench, servers: list[str]) -> None:
    """With SASL, through the proxy, and with TLS. The Java server has no proxy, so its client connects directly in those rows."""
    users = bench.root / "jaas.conf"
    users.write_text(jaas(**{USER: PASSWORD}))
    bench.settings |= {"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}
    # In its default FIPS mode, the Java server refuses DIGEST-MD5.
    bench.properties = {"java.security.auth.login.config": users, "zookeeper.fips-mode": "false"}

    followers = {server: filled_follower(bench, server) for server in servers}
    time_requests(bench, Way("SASL", followers, {"sasl": f"{USER}:{PASSWORD}"}))

    with contextlib.ExitStack() as stack:
        proxies: dict[str, Target] = {}
        for server in (server for server in servers if server != JAVA):
            bench.builds.use(server)
            proxies[server] = stack.enter_context(Proxy(bench.root, followers[server].address))
        time_requests(bench, Way("proxy", followers | proxies))

    end_all()
    bench.properties = {}
    authority = Authority(bench.empty_directory("keys"))
    secure = {server: filled_tls_follower(bench, server, authority) for server in servers}
    time_requests(bench, Way("TLS", secure, {"tls_ca": authority.trust["pem"]}))


def filled_tls_follower(bench: Bench, server: str, authority: Authority) -> Target:
    members = bench.fresh(server, 3)
    secure_ports = bench.start_with_tls(server, members, authority)
    follower = in_turn(members)[0]
    LOAD.fill(follower, bench.arguments.znodes, multi=100)
    return secure_ports[members.index(follower)]
