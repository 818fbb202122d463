"""Random requests get the same answers and events from quorate as from a real ZooKeeper. Then the import copies what they
have left there, and zkCli works on the copy while leaders are killed.

quorate gets pipelines, through a follower. ZooKeeper gets one request at a time, because within a pipeline 3.8.0 can still
check a write against an access list that the request before has replaced. It has one server, because the servers of an
ensemble sometimes stall on these requests until the session ends.

Packages: zookeeper iproute2
"""

import os
import random
import signal
import subprocess

import jute as zk
from harness import QUICK, wait_until
from jute import Connection, Long, Stat, multi, word
from loopback import Host, prepare

JAVA = "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp /usr/share/java/zookeeper.jar"
SEEDS, ROUNDS = (8, 40) if QUICK else (60, 100)
# The digest of `super:secret`.
SUPERUSER = "super:lK75jTNcA+U9vtVEw5vB51mj/w4="
# Everybody may read, because `exists` and events need that right only since ZooKeeper 3.9.
ACLS = [
    [(1, "ip", "127.0.0.0/8"), (31, "auth", "")],
    [(1, "world", "anyone"), (31, "auth", ""), (1, "world", "anyone")],
    [(15, "ip", "127.0.0.0/8"), (16, "digest", "u:x/y=")],
    [(21, "world", "anyone"), (10, "ip", "10.0.0.1")],
    [(31, "nothing", "x")],
    [],
]


def start_zookeeper(host):
    settings = ["tickTime=2000", "admin.enableServer=false", "clientPort=2181", "dataDir=data"]
    host.write("zoo.cfg", "\n".join([*settings, f"clientPortAddress={host.address}"]))
    # Containers must not vanish at a moment that differs.
    properties = "-Dzookeeper.extendedTypesEnabled=true -Dznode.container.checkIntervalMs=86400000"
    properties += f" -Dzookeeper.DigestAuthenticationProvider.superDigest={SUPERUSER}"
    host.start(f"{JAVA} {properties} org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg")


def start_quorate(host, hosts, reads="linearizable"):
    settings = {"ports": {"zookeeper": 2181}, "zookeeper": {"reap_interval": "24h", "reads": reads}, "acl": {}}
    host.configure_agent(hosts, **settings).start()


def find(hosts, *modes):
    def has_mode(host):
        return any(f"Mode: {mode}" in word(host.address, "srvr") for mode in modes)

    return wait_until(f"a {modes[0]}", lambda: next(filter(has_mode, hosts), None))


def path(draw, root):
    return root + "".join(draw.choices(["/a", "/b", "/é"], [5, 3, 1], k=draw.choice([1, 1, 2, 2, 3])))


def write(draw, root, in_multi=False):
    node, data, version = path(draw, root), draw.choice([None, b"", b"x", b"data"]), draw.choice([-1, -1, 0, 1])
    acl = zk.OPEN if draw.random() < 0.85 else draw.choice(ACLS)
    creations = [
        (zk.CREATE, node, data, acl, draw.choice([0, 0, 0, 1])),
        (zk.CREATE, node + draw.choice(["", "/"]), data, acl, draw.choice([2, 3])),
        (zk.CONTAINER, node, data, acl, 4),
        (zk.WITH_TTL, node, data, acl, draw.choice([5, 6]), Long(draw.choice([0, 10**9, 10**9]))),
    ]
    if in_multi:
        others = [(zk.CHECK, node, version)]
    else:
        others = [(zk.CREATE_WITH_STAT, node, data, acl, 0), (zk.SET_ACL, node, draw.choice([zk.OPEN, *ACLS]), version)]
    changes = [(zk.DELETE, node, version), (zk.SET_DATA, node, data, version)]
    return draw.choice([creations[0]] * 3 + creations + changes * 3 + others)


def read(draw, root, is_persistent):
    """ZooKeeper 3.8 has one kind of watch for each path, so a connection gets persistent ones or others."""
    node, watch = draw.choice([root, path(draw, root), path(draw, root)]), not is_persistent and draw.random() < 0.6
    parts = [(draw.choice([zk.GET_DATA, zk.CHILDREN]), path(draw, root), watch) for _ in range(3)]
    return draw.choice(
        [
            *((opcode, node, watch) for opcode in (zk.EXISTS, zk.GET_DATA, zk.CHILDREN, zk.CHILDREN_WITH_STAT) * 2),
            *((opcode, node) for opcode in (zk.GET_ACL, zk.DESCENDANTS, zk.EPHEMERALS, zk.SYNC)),
            (zk.MULTI_READ, multi(parts)),
            # Its checkWatches also finds the watches of other connections.
            *([] if is_persistent else [(zk.REMOVE_WATCHES, node, draw.randint(1, 3))]),
            (zk.WHO_AM_I,),
        ]
    )


def request(draw, root, is_persistent):
    if (choice := draw.random()) < 0.12:
        return (zk.MULTI, multi([write(draw, root, True) for _ in range(draw.randint(0, 3))]))
    return write(draw, root) if choice < 0.55 else read(draw, root, is_persistent)


class Side:
    """Three sessions with one system. Only the first two have an identity, and only the second has persistent watches."""

    def __init__(self, address, root, is_pipelined):
        self.is_pipelined, self.connections, self.zxids = is_pipelined, [Connection(address) for _ in range(3)], {}
        self.owners = {0: None} | {connection.session: number for number, connection in enumerate(self.connections)}
        for number in (0, 1):
            self.connections[number].call(zk.AUTH, 0, "digest", f"user{number}:password")
        self.connections[0].call(zk.CREATE, root, None, zk.OPEN, 0)
        self.connections[1].pipeline([(zk.ADD_WATCH, f"{root}/a", 1), (zk.ADD_WATCH, f"{root}/b", 0)])

    def plain(self, value):
        """Replaces what must differ: times, the ids of sessions, and zxids by the order of their first appearance."""
        if isinstance(value, Stat):
            zxids = {name: self.zxids.setdefault(getattr(value, name), len(self.zxids)) for name in ("czxid", "mzxid", "pzxid")}
            return value._replace(ctime=value.ctime <= value.mtime, mtime=value.mtime > 0, owner=self.owners[value.owner], **zxids)
        return [self.plain(item) for item in value] if isinstance(value, list | tuple) else value

    def play(self, number, requests):
        """The replies, and then the events that the other sessions have got."""
        own, requests = self.connections[number], [*requests, (zk.SYNC, "/")]
        replies = own.pipeline(requests) if self.is_pipelined else [own.call(*request) for request in requests]
        others = [connection.call(zk.SYNC, "/") for connection in self.connections]
        return [(reply.error, self.plain(reply.body), reply.events) for reply in replies + others]


def compare(ours, theirs, seed):
    draw, root, seen = random.Random(seed), f"/seed{seed}", [0, 0]
    sides = [Side(ours, root, is_pipelined=True), Side(theirs, root, is_pipelined=False)]
    for _ in range(ROUNDS):
        number = draw.randrange(3)
        requests = [request(draw, root, number == 1) for _ in range(draw.randint(1, 12))]
        own, expected = (side.play(number, requests) for side in sides)
        for place, (got, wanted) in enumerate(zip(own, expected, strict=True)):
            assert got == wanted, f"seed {seed}, {requests[: place + 1]}:\n  quorate: {got}\nZooKeeper: {wanted}"
        seen = [seen[0] + len(requests), seen[1] + sum(len(events) for _, _, events in own)]
    for side in sides:
        for connection in side.connections:
            assert connection.call(zk.CLOSE).error == 0
    return seen


def walk(connection, node):
    """All that the import must keep."""
    data, acl, children = connection.pipeline([(zk.GET_DATA, node, False), (zk.GET_ACL, node), (zk.CHILDREN, node, False)])
    found = {node: (data.error, data.body, acl.body)}
    for name in children.body[0] if children.body else []:
        found |= walk(connection, f"{node}/{name}")
    return found


def check_import(source):
    target = Host("target")
    target.start_dev_agent("-hcl='ports { zookeeper = 2181 }'")
    assert "ZOOKEEPER_DIGEST" in target.run(f"! quorate zookeeper import {source}")
    print(target.run(f"ZOOKEEPER_DIGEST=super:secret quorate zookeeper import -allow-open {source}"), end="")
    ours, theirs = Connection(target.address), Connection(source)
    for connection in (ours, theirs):
        connection.pipeline([(zk.AUTH, 0, "digest", f"user{number}:password") for number in (0, 1)])
    for root in (f"/seed{seed}" for seed in range(SEEDS)):
        assert walk(ours, root) == walk(theirs, root), root
    seen = theirs.zxid - 1
    created = [connection.call(zk.CREATE, "/seed0/next-", None, zk.OPEN, 2) for connection in (ours, theirs)]
    assert created[0].body == created[1].body and created[0].zxid > seen, created
    assert "already" in target.run(f"! ZOOKEEPER_DIGEST=super:secret quorate zookeeper import -allow-open {source}")


def check_command_line(servers):
    """Its ephemeral node and its watch outlive each leader."""
    addresses = ",".join(f"{server.address}:2181" for server in servers)
    command = [*JAVA.split(), "org.apache.zookeeper.ZooKeeperMain", "-server", addresses]
    log = f"{os.environ['LOGS']}/zkCli.log"
    with open(log, "w") as output:
        shell = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, stderr=output, text=True)

    def said(text):
        with open(log) as output:
            return output.read().count(text)

    def type_in(line, answer):
        before = said(answer)
        print(line, file=shell.stdin, flush=True)
        wait_until(f"{answer!r} after {line!r}", lambda: said(answer) > before, seconds=60)

    def watches():
        return sum(int(word(server.address, "mntr").partition("zk_watch_count\t")[2].split()[0]) for server in servers)

    type_in("create -e /shell here", "Created /shell")
    for number in range(1 if QUICK else 5):
        type_in("get -s -w /shell", "ephemeralOwner")
        leader = find(servers, "leader")
        leader.agent.stop()
        start_quorate(leader, servers)
        wait_until("all servers", lambda: all("Mode: " in word(server.address, "srvr") for server in servers))
        wait_until("the watch at a server", watches)
        type_in(f"set /shell {number}", "type:NodeDataChanged path:/shell")
    type_in("ls /zookeeper", "[config, quota]")
    shell.communicate("quit\n")
    assert Connection(servers[0].address).call(zk.EXISTS, "/shell", False).error == -101


def answers_alone(server, servers):
    """Whether a server answers a read while the others stand still."""
    connection = wait_until("a session", lambda: Connection(server.address))
    others = [other.agent.process for other in servers if other is not server]
    for process in others:
        process.send_signal(signal.SIGSTOP)
    try:
        connection.socket.settimeout(3)
        return connection.call(zk.EXISTS, "/", False).error == 0
    except OSError:
        return False
    finally:
        for process in others:
            process.send_signal(signal.SIGCONT)


def check_local_reads(servers):
    server = find(servers, "follower")
    assert not answers_alone(server, servers)
    server.agent.stop()
    start_quorate(server, servers, reads="local")
    assert answers_alone(server, servers)


def main():
    prepare()
    servers = [Host(f"quorate{number}") for number in range(3)]
    start_zookeeper(reference := Host("zookeeper"))
    for server in servers:
        start_quorate(server, servers)
    ours, theirs = find(servers, "follower").address, find([reference], "standalone").address
    requests, events = map(sum, zip(*(compare(ours, theirs, seed) for seed in range(SEEDS)), strict=True))
    print(f"{requests:,} requests have the same replies as from ZooKeeper, and the same {events:,} events before them")
    check_import(theirs)
    check_command_line(servers)
    print("zkCli keeps its ephemeral node and its watch while leaders are killed")
    check_local_reads(servers)
    print("only with local reads does a server answer without the others")


main()
