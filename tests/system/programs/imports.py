"""The imports follow a real etcd and a real ZooKeeper under random writes, while the source, the cluster and the follower
are killed. Clients of both protocols then compare the two sides, without the importer. So they do after the way back.

Packages: etcd-server zookeeper iproute2
"""

import contextlib
import itertools
import math
import random
import select
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from typing import Any

import jute
from gateway import Gateway, endpoints, restart_etcd, start_etcd, start_servers
from harness import wait_until
from importer import Importer, create, kill, session, start_zookeeper
from loopback import Host, prepare

PREFIX = {"key": b"/app/", "range_end": b"/app0"}
EPHEMERAL, SEQUENTIAL = 1, 2
NO_NODE, NO_AUTH = -101, -102
draw = random.Random(1)


@contextlib.contextmanager
def load(write: Callable[[], None]) -> Iterator[None]:
    stopped = threading.Event()

    def repeat() -> None:
        while not stopped.wait(0.02):
            with contextlib.suppress(OSError, HTTPException):
                write()

    with ThreadPoolExecutor() as pool:
        job = pool.submit(repeat)
        try:
            yield
        finally:
            stopped.set()
        job.result()


def disturb(importer: Importer, restart_source: Callable[[], None]) -> None:
    importer.follow()
    importer.refused("-cutover -quiet-period=3s", "still changes")
    restart_source()
    importer.wait_for_lag()
    importer.host.agent.stop()
    importer.host.agent.start()
    importer.wait_for_lag()
    kill(importer.follower)
    importer.follow()
    importer.wait_for_lag()


def write_keys(host: Host) -> None:
    gateway = Gateway(host)
    first, second = (b"/%s/%d" % (draw.choice([b"app", b"other"]), number) for number in draw.sample(range(300), 2))
    lease = draw.choice([0, 0, 7]) if first.startswith(b"/app/") else 0
    put = {"request_put": {"key": first, "value": draw.randbytes(20), "lease": lease}}
    gateway.call("kv/txn", {"success": [put, {"request_delete_range": {"key": second}}]})


def keys(host: Host) -> list[dict[str, str]]:
    return Gateway(host).call("kv/range", PREFIX)[1]["kvs"]


def from_etcd(target: Host) -> None:
    source = start_etcd("etcd")
    importer = Importer(target, "etcd", f"-prefix=/app/ {endpoints([source])}")
    Gateway(source).call("lease/grant", {"ID": 7, "TTL": 3600})

    def restart() -> None:
        kill(source.etcd)
        restart_etcd(source)

    with load(lambda: write_keys(source)):
        disturb(importer, restart)
        # The follower misses changes that are compacted then.
        kill(importer.follower)
        missed = Gateway(source).revision() + 50
        wait_until("more writes", lambda: Gateway(source).revision() > missed)
        assert Gateway(source).call("kv/compaction", {"revision": missed, "physical": True})[0] == 200
        importer.follow()
    importer.cut_over("-verify")
    assert keys(target) == keys(source) and Gateway(target).revision() > Gateway(source).revision()

    for _ in range(100):
        write_keys(target)
    Gateway(source).call("lease/revoke", {"ID": 7})
    importer.run("-copy-back -overwrite-source")
    ours, theirs = ([(row["key"], row["value"], row.get("lease")) for row in keys(host)] for host in (target, source))
    assert ours == theirs


def from_restored_etcd(target: Host) -> None:
    """The source goes back while no follower runs, and then uses the same revisions for other writes."""
    source = start_etcd("restored")
    importer = Importer(target, "etcd", f"-prefix=/restored/ {endpoints([source])}")

    def restart_and_put(command: str, *names: bytes) -> None:
        kill(source.etcd)
        source.run(command)
        restart_etcd(source)
        for name in names:
            assert Gateway(source).call("kv/put", {"key": b"/restored/" + name})[0] == 200

    restart_and_put("cp -a data backup", b"a", b"b")
    importer.follow()
    kill(importer.follower)
    restart_and_put("mv data lost && mv backup data", b"c")
    importer.refused("-cutover", "not current")
    restart_and_put("true", b"d", b"e")
    importer.follow()
    importer.cut_over()
    assert "No difference in 3 keys" in importer.run("-verify")


def fill(source: Host, prefix: bytes, count: int, size: int) -> None:
    for first in range(0, count, 100):
        puts = [{"request_put": {"key": b"%s%d" % (prefix, first + number), "value": bytes(size)}} for number in range(100)]
        assert Gateway(source).call("kv/txn", {"success": puts})[0] == 200


def start_relay(source: Host, limit: int, interrupt: Callable[[], None], name: str = "relay") -> Host:
    """Forwards connections to an etcd. The first connection calls `interrupt` before it passes on more than `limit` bytes."""
    relay = Host(name)
    listener = socket.create_server((relay.address, 2379))

    def forward(client: socket.socket, remaining: float) -> None:
        with client, socket.create_connection((source.address, 2379)) as server, contextlib.suppress(ConnectionError):
            while data := (sender := select.select([client, server], [], [])[0][0]).recv(4096):
                remaining -= len(data)
                if remaining < 0:
                    interrupt()
                    remaining = math.inf
                (server if sender is client else client).sendall(data)

    def accept() -> None:
        for remaining in itertools.chain([limit], itertools.repeat(math.inf)):
            threading.Thread(target=forward, args=(listener.accept()[0], remaining), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return relay


def with_compaction_during_the_copy(target: Host) -> None:
    """While the first page is on its way, the source deletes a key of that page, and compacts the page's revision."""
    source = start_etcd("compacted")
    fill(source, b"/compacted/", 300, 1000)

    def compact() -> None:
        gateway = Gateway(source)
        gateway.call("kv/deleterange", {"key": b"/compacted/0"})
        gateway.call("kv/compaction", {"revision": gateway.revision(), "physical": True})

    importer = Importer(target, "etcd", f"-prefix=/compacted/ {endpoints([start_relay(source, 50_000, compact)])}")
    importer.follow()
    assert "has been compacted" in importer.output(), importer.output()
    importer.cut_over()
    assert "No difference in 299 keys" in importer.run("-verify")


def from_secured_etcd(target: Host) -> None:
    """The user may read only its prefix, and its auth token ends during the copy."""
    source = start_etcd("secured")
    fill(source, b"/shop/", 300, 1000)
    permission = {"permType": "READ", "key": b"/shop/", "range_end": b"/shop0"}
    for name in ("root", "shop"):
        assert Gateway(source).call("auth/user/add", {"name": name, "password": "pw"})[0] == 200
        assert Gateway(source).call("auth/role/add", {"name": name})[0] == 200
        assert Gateway(source).call("auth/user/grant", {"user": name, "role": name})[0] == 200
    assert Gateway(source).call("auth/role/grant", {"name": "shop", "perm": permission})[0] == 200
    assert Gateway(source).call("auth/enable", {})[0] == 200
    token = Gateway(source).call("auth/authenticate", {"name": "root", "password": "pw"})[1]["token"]
    root = Gateway(source, {"Authorization": token})
    statuses: list[int] = []

    def end_token() -> None:
        statuses.append(root.call("auth/user/changepw", {"name": "shop", "password": "pw"})[0])
        statuses.append(root.call("kv/put", {"key": b"/other"})[0])

    target.environment["ETCDCTL_PASSWORD"] = "pw"
    relay = start_relay(source, 50_000, end_token, "secured-relay")
    importer = Importer(target, "etcd", f"-etcd-user=shop -allow-open -prefix=/shop/ {endpoints([relay])}")
    assert "Imported 300 keys" in importer.run() and statuses == [200, 200]

    # This version of etcd can be followed only with a watch of all keys.
    importer = Importer(target, "etcd", f"-etcd-user=shop -allow-open -prefix=/shop/more/ {endpoints([source])}")
    for flags in ("-check", "-follow"):
        importer.refused(flags, "denies a watch of all keys")


def with_killed_leaders() -> None:
    """Three servers lose their leader when the copy has begun, and again while the importer follows."""
    source = start_etcd("large")
    Gateway(source).call("lease/grant", {"ID": 7, "TTL": 3600})
    fill(source, b"/app/filler/", 2000, 4000)
    servers = start_servers("server", 3, acl={})
    client = Host("client")
    client.configure_agent(servers, acl={}).start()
    wait_until("the client agent", lambda: client.ask("/v1/etcd/imports"))
    importer = Importer(client, "etcd", f"-prefix=/app/ {endpoints([source])}")

    def copied() -> int:
        return client.ask("/v1/etcd/imports")["Imports"][0]["Progress"]["Position"] or 0

    with load(lambda: write_keys(source)):
        importer.start_follower()
        for _ in range(2):
            wait_until("a batch", lambda: any(it["Batches"] for it in client.ask("/v1/etcd/imports")["Imports"]), pause=0.01)
            address = wait_until("a leader", lambda: client.ask("/v1/status/leader")).split(":")[0]
            leader = next(server for server in servers if server.address == address)
            leader.agent.stop()
            later = Gateway(source).revision() + 20
            wait_until("the importer", lambda later=later: copied() > later)
            leader.agent.start()
            wait_until("the old leader", lambda leader=leader: leader.ask("/v1/etcd/imports"))
    importer.cut_over()
    # A repair can raise the mod revisions.
    theirs, *ours = ([row | {"mod_revision": ""} for row in keys(host)] for host in (source, *servers))
    assert ours == [theirs] * 3


def without_cutover(target: Host) -> None:
    """The follower is paused, so all that it sees of a cancellation or a restore is that its import is gone."""
    source = start_etcd("abandoned")
    fill(source, b"/abandoned/", 100, 1)
    importer = Importer(target, "etcd", f"-prefix=/abandoned/ {endpoints([source])}")
    target.run("quorate snapshot save before.snap")
    for command in (importer.command.format("-cancel"), "quorate snapshot restore before.snap"):
        importer.follow()
        importer.follower.send_signal(signal.SIGSTOP)
        target.run(command)
        importer.follower.send_signal(signal.SIGCONT)
        assert importer.follower.wait(120) == 1, importer.output()
        assert "without a cutover" in importer.output().splitlines()[-1], importer.output()


def write_nodes(host: Host) -> None:
    def request() -> tuple[object, ...]:
        path = "/apps/one" + "".join(draw.choices(["/a", "/b", "/a-b"], k=draw.randint(1, 3)))
        creations = [create(path), create(path, flags=EPHEMERAL), create("/apps/one/n", flags=SEQUENTIAL)]
        changes = [(jute.DELETE, path, -1), (jute.SET_DATA, path, draw.randbytes(9), -1)]
        return draw.choices([*creations, *changes], [20, 3, 1, 25, 10])[0]

    session(host, *(request() for _ in range(20)))


def nodes(host: Host, paths: list[str]) -> dict[str, list[Any]]:
    """The data, the Stat and the access list of each node in these subtrees."""
    found = {}
    while paths:
        reads = [[(jute.GET_DATA, path, False), (jute.GET_ACL, path), (jute.CHILDREN, path, False)] for path in paths]
        replies = iter(session(host, *(read for three in reads for read in three)))
        level, paths = paths, []
        for path in level:
            found[path] = next(replies).body + next(replies).body[:1]
            paths += [f"{path}/{name}" for name in next(replies).body[0]]
    return found


def from_zookeeper(target: Host) -> None:
    source = Host("zookeeper")
    processes = [start_zookeeper(source)]
    session(source, *map(create, ["/apps", "/apps/one", "/apps/one/acl", "/apps/two", "/top"]))
    importer = Importer(target, "zookeeper", f"{source.address}/apps/one")

    session(source, create("/apps/one/large", bytes(5_000_000)))
    importer.refused("", "nothing was copied", "/apps/one/large", "too large")
    assert session(target, (jute.EXISTS, "/apps", False))[0].error == NO_NODE
    session(source, (jute.SET_DATA, "/apps/one/large", bytes(4_096_000), -1))

    def restart() -> None:
        kill(processes.pop())
        processes.append(start_zookeeper(source))

    with load(lambda: write_nodes(source)):
        disturb(importer, restart)
    assert [reply.error for reply in session(target, create("/apps/one/x"), create("/own"))] == [NO_AUTH, 0]
    # It has no event.
    acl = [(31, "ip", "127.0.0.0/8")]
    session(source, (jute.SET_ACL, "/apps/one/acl", acl, -1))
    wait_until("the access list", lambda: session(target, (jute.GET_ACL, "/apps/one/acl"))[0].body[0] == acl)
    # The restart can have left a session behind.
    wait_until("no sessions", lambda: not target.ask("/v1/zookeeper/imports")["Imports"][0]["Progress"]["Ephemerals"])
    importer.cut_over("-verify")
    assert nodes(target, ["/apps/one"]) == nodes(source, ["/apps/one"])

    rest = Importer(target, "zookeeper", source.address)
    rest.refused("", "already", "-exclude")
    rest.run("-exclude=/apps/one")
    assert nodes(target, ["/apps/one", "/apps/two", "/top"]) == nodes(source, ["/apps/one", "/apps/two", "/top"])
    rest.refused("-verify -exclude=/apps/one", '"/own": only in this cluster', "1 differences")

    for _ in range(20):
        write_nodes(target)
    session(target, (jute.SET_ACL, "/apps/one/acl", jute.OPEN, -1))
    read_only = (jute.SET_ACL, "/apps/one/locked", [(1, "world", "anyone")], -1)
    session(target, create("/apps/one/locked"), create("/apps/one/locked/child"), read_only)
    importer.refused("-copy-back -overwrite-source", "/apps/one/locked", "ZOOKEEPER_DIGEST")
    target.run("env ZOOKEEPER_DIGEST=operator:pw " + importer.command.format("-copy-back -overwrite-source"))
    for host in (target, source):
        assert session(host, create("/apps/one/n", flags=SEQUENTIAL))[0].error == 0
    ours, theirs = ({path: node[::2] for path, node in nodes(host, ["/apps/one"]).items()} for host in (target, source))
    assert ours == theirs


def with_late_access_lists(target: Host) -> None:
    """The cutover comes before the follower's sweep has reached the changed nodes."""
    source = Host("late")
    start_zookeeper(source)
    session(source, create("/late"))
    for first in range(0, 10_000, 500):
        session(source, *(create(f"/late/{first + number:04}") for number in range(500)))
    # Its Stat is read on its own, and those of its neighbours in one request.
    session(source, (jute.SET_DATA, "/late/9998", bytes(100_000), -1))
    importer = Importer(target, "zookeeper", f"-quiet-period=0s {source.address}/late")
    importer.follow()
    acl = [(1, "world", "anyone")]
    session(source, (jute.SET_ACL, "/late/9999", acl, -1))
    wait_until("the cutover", lambda: importer.attempt("-cutover").returncode == 0)
    assert session(target, (jute.GET_ACL, "/late/9999"))[0].body[0] == acl


def main() -> None:
    prepare()
    target = Host("target")
    target.configure_agent([target], ports={"etcd": 2379, "zookeeper": 2181}, acl={}).start()
    wait_until("a leader", lambda: target.ask("/v1/status/leader"))
    from_etcd(target)
    from_restored_etcd(target)
    with_compaction_during_the_copy(target)
    from_secured_etcd(target)
    from_zookeeper(target)
    with_late_access_lists(target)
    without_cutover(target)
    with_killed_leaders()


main()
