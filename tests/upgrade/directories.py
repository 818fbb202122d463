"""The part of `make` that writes the directories of clusters of `-init`, and of servers in rare states.

Arguments: the program, a directory to work in, and the beginning of the archives' paths. With `servers` after them, it
writes only the directories of three servers.
"""

import datetime
import json
import os
import re
import shutil
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.error import HTTPError

from clients import compact
from harness import call, run, send, spawn, wait_until

QUORATE, WORK, ARCHIVES = sys.argv[1], Path(sys.argv[2]), sys.argv[3]
WRITES_SERVERS = sys.argv[4:] == ["servers"]
# The release of the three servers has no setting for its memory.
SETTINGS = "raft_logstore { wal { segment_size_mb = 8 } }" + ("" if WRITES_SERVERS else ', limits { memory = "4GiB" }')
# The test key of `tests/process/encrypted_backups.rs`.
RECIPIENT = "age1snr76c7hx6sd8er8ut8dey2f3y3mr69qmjaax3svvcelcrhp6fuqyzf3np"
IDENTITY = "AGE-SECRET-KEY-1T5A6PTCAWNC3MZTX6Z8EZPAAE3Z8DWY8ANSD23GNPRJ3AF0WT4KSNYS0X7"
# A server remembers the request ids of so many writers.
REMEMBERED_WRITERS = 16_384


def in_the_past() -> dict[str, str]:
    """The environment of an agent whose certificate has expired on any day on which a test runs. Its CA lasts 100 years."""
    offset = datetime.datetime(2025, 1, 1, tzinfo=datetime.UTC).timestamp() - time.time()
    library = run("faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD").strip()
    return os.environ | {"LD_PRELOAD": library, "FAKETIME": f"{offset:+.0f}", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


class Agent:
    """It takes three ports from `port` on. Agents remember them, so they are below those that tests get.

    `name` is that of its directory, and of its node unless `node` says otherwise."""

    def __init__(self, name: str, port: int, *flags: str, node: str = "", environment: dict[str, str] | None = None) -> None:
        self.dir, self.address, self.token = WORK / name, f"127.0.0.1:{port}", ""
        ports = f"http = {port}, server = {port + 1}, serf_lan = {port + 2}, dns = -1, https = -1, etcd = -1, zookeeper = -1"
        common = [f"-node={node or name}", f"-data-dir={self.dir}", "-bind=127.0.0.1", f"-hcl=ports {{ {ports} }}, {SETTINGS}"]
        self.environment = environment
        self.process = spawn(WORK / f"{name}.log", QUORATE, "agent", *common, *flags, env=environment)

    def call(self, method: str, path: str, body: object = None):
        return call(method, f"http://{self.address}/v1/{path}", body, {"X-Consul-Token": self.token})

    def run(self, *arguments: object) -> str:
        return run(QUORATE, *arguments, env=os.environ | {"CONSUL_HTTP_ADDR": self.address, "CONSUL_HTTP_TOKEN": self.token})

    def index(self, name: str) -> int:
        url = f"http://{self.address}/v1/agent/metrics?format=prometheus"
        metrics = send("GET", url, headers={"X-Consul-Token": self.token})[0].decode()
        return int(re.search(rf"^quorate_{name}_index (\d+)", metrics, re.MULTILINE)[1])

    def wait_for_checkpoint(self) -> int:
        """Returns the index of a checkpoint that has all writes so far."""
        applied = self.index("raft_applied")
        wait_until("a checkpoint", lambda: self.index("checkpoint") >= applied)
        return self.index("checkpoint")

    def load_admin_token(self) -> None:
        self.token = re.search("TOKEN='(.*)'", wait_until("admin.env", (self.dir / "admin.env").read_text))[1]

    def admit(self, name: str, port: int, kind: list[str], *flags: str) -> "Agent":
        """Starts a host with the clock of this server, and a new join token. `kind` has the flags of that token."""
        join_token = self.run("join-token", "create", *kind).split()[0]
        agent = Agent(name, port, f"-join-token={join_token}", *flags, environment=self.environment)
        agent.token = self.token
        wait_until(f"the node {name}", lambda: agent.call("GET", f"health/node/{name}"))
        return agent

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


def pack(ending: str, *names: str) -> None:
    run("tar", "-C", WORK, "-czf", f"{ARCHIVES}.{ending}.tar.gz", *names)


def write_managed_cluster() -> None:
    past = in_the_past()
    server = Agent("server", 11700, "-init", '-hcl=raft_snapshot_interval = "30s"', environment=past)
    server.load_admin_token()

    def join(name: str, port: int) -> Agent:
        join_token = server.run("join-token", "create", "-ttl=720h", "-uses=3").split()[0]
        agent = Agent(name, port, f"-join-token={join_token}", environment=past)
        agent.token = server.token
        wait_until(f"the node {name}", lambda: agent.call("GET", f"health/node/{name}"))
        return agent

    client = join("client", 11710)
    server.run("join-token", "create", "-server")
    client.call("PUT", "kv/checkpoint", b"value")
    client.call("PUT", "agent/service/register", {"Name": "web", "Port": 80, "Check": {"TTL": "24h"}})
    wait_until("the service", lambda: server.call("GET", "catalog/service/web"))
    server.run("snapshot", "save", WORK / "backup.snap")
    checkpoint = server.wait_for_checkpoint()

    for name, port in ("left", 11720), ("revoked", 11730):
        agent = join(name, port)
        agent.run("leave")
        agent.process.wait()
    server.run("join-token", "revoke", "-host", "revoked")
    server.run("join-token", "revoke", server.call("GET", "operator/join-tokens")[0]["ID"])
    client.call("PUT", "kv/log", b"value")
    if server.index("checkpoint") != checkpoint:
        sys.exit("the checkpoint has the second half, too: run it again")
    server.kill()
    client.kill()
    pack("managed", "server", "client", "backup.snap")


def write_two_datacenters() -> None:
    """dc1 has had three CAs. The overlap of the first has ended whenever a test runs, and that of the second lasts 90 years."""
    past, checkpoints = in_the_past(), '-hcl=raft_snapshot_interval = "30s"'
    primary = Agent("primary", 11800, "-init", "-serf-wan-port=11803", "-https-port=11804", checkpoints, environment=past)
    primary.load_admin_token()

    def context(*arguments: object) -> None:
        run(QUORATE, "context", *arguments, env=os.environ | {"QUORATE_CONTEXTS": str(WORK / "contexts.json")})

    secondary = primary.admit("secondary", 11810, ["-server", "-datacenter=dc2"], "-serf-wan-port=11813", checkpoints)
    member = primary.admit("member", 11820, [])
    revoked_client = primary.admit("revoked-client", 11830, [])
    revoked_server = primary.admit("revoked-server", 11840, ["-server"], "-serf-wan-port=11843")

    # The hosts that will be revoked take part in the rotations, so only the roll can keep them out.
    shutil.copy(primary.dir / "tls/ca.pem", WORK / "first-ca.pem")
    shutil.copy(primary.dir / "admin.env", WORK / "former-admin.env")
    primary.run("rotate", "all", f"-env-file={primary.dir / 'admin.env'}")
    primary.load_admin_token()
    secondary.token = primary.token

    def save_signing_ca(name: str) -> None:
        (WORK / name).write_text(run("openssl", "x509", "-in", primary.dir / "tls/ca.pem"))

    save_signing_ca("old-ca.pem")
    primary.run("rotate", "ca", f"-overlap={90 * 365 * 24}h")
    save_signing_ca("new-ca.pem")
    for name in "old-ca", "new-ca":
        trust = [f"-ca-file={WORK / name}.pem", "-tls-server-name=server.dc1.consul"]
        context("add", "-http-addr=https://127.0.0.1:11804", *trust, f"-token={primary.token}", name)
    context("use", "new-ca")

    def write_keys(name: str) -> None:
        for datacenter in "dc1", "dc2":
            wait_until(datacenter, lambda at=datacenter: primary.call("PUT", f"kv/{name}?dc={at}", at.encode()))

    revoked_client.kill()
    primary.run("join-token", "revoke", "-host", "revoked-client")
    write_keys("checkpoint")
    (WORK / "identity.txt").write_text(IDENTITY + "\n")
    primary.run("snapshot", "save", f"-recipient={RECIPIENT}", WORK / "backup.snap.age")
    # In a cluster of `-init`, a restore keeps the token of its caller.
    primary.run("snapshot", "restore", f"-identity={WORK / 'identity.txt'}", WORK / "backup.snap.age")
    secondary.wait_for_checkpoint()
    checkpoint = primary.wait_for_checkpoint()

    primary.run("join-token", "revoke", "-host", "revoked-server")
    for server in primary, secondary:
        wait_until("two members of the WAN pool", lambda at=server: len(at.call("GET", "agent/members?wan=1")) == 2)
    write_keys("log")
    if primary.index("checkpoint") != checkpoint:
        sys.exit("the checkpoint has the second half, too: run it again")
    hosts = primary, secondary, member, revoked_client, revoked_server
    for host in hosts:
        host.kill()
    files = "first-ca.pem", "old-ca.pem", "new-ca.pem", "former-admin.env", "contexts.json", "identity.txt", "backup.snap.age"
    pack("datacenters", *(host.dir.name for host in hosts), *files)


def write_followed_drill() -> None:
    """A drill was recovered from the only server of dc1, and declared. A client agent and dc2 have followed it."""
    past, checkpoints = in_the_past(), '-hcl=raft_snapshot_interval = "5s"'
    original = Agent("original", 11900, "-init", "-serf-wan-port=11903", checkpoints, environment=past)
    original.load_admin_token()

    neighbour = original.admit("neighbour", 11910, ["-server", "-datacenter=dc2"], "-serf-wan-port=11913", checkpoints)
    follower = original.admit("follower", 11920, [])
    # The label of this token stays, because nobody uses the token.
    original.run("join-token", "create", "-server", "-datacenter=dc3")
    wait_until("the key", lambda: neighbour.call("PUT", "kv/cluster?dc=dc1", b"original"))
    wait_until("the stored members", (follower.dir / "gossip").read_text)
    original.wait_for_checkpoint()
    original.kill()

    shutil.copytree(original.dir, WORK / "drill")
    run(QUORATE, "operator", "raft", "recover", f"-data-dir={WORK / 'drill'}", "-keep=original", env=past)
    drill = Agent("drill", 11930, "-serf-wan-port=11933", checkpoints, node="original", environment=past)
    drill.token = original.token
    wait_until("the recovery", lambda: drill.call("PUT", "kv/cluster", b"drill"))
    drill.run("operator", "declare-successor")
    for host in neighbour, follower:
        url, headers = f"http://{host.address}/v1/kv/cluster?raw&dc=dc1", {"X-Consul-Token": drill.token}
        wait_until(f"{host.dir.name} to follow", lambda url=url, headers=headers: send("GET", url, None, headers)[0] == b"drill")
    wait_until("the way back", (follower.dir / "former-cluster").exists)
    for server in drill, neighbour:
        server.wait_for_checkpoint()
    for host in drill, neighbour, follower:
        host.kill()
    pack("drill", "original", "drill", "neighbour", "follower")


def write_evicted_request_id() -> None:
    """The first writer has set a key that has changed since. So many writers follow that only a hash of its id remains."""
    server = Agent("flooded", 11760, "-server", "-bootstrap", '-hcl=raft_snapshot_interval = "30s"')

    def write(writer: int, key: str) -> None:
        request_id = f"00000000-0000-4000-8000-{writer:012}/1"
        send("PUT", f"http://{server.address}/v1/kv/{key}", b"first", {"X-Quorate-Request-Id": request_id})

    wait_until("its own node", lambda: server.call("GET", "health/service/consul"))
    write(1, "once")
    server.call("PUT", "kv/once", b"second")
    with ThreadPoolExecutor(32) as pool:
        # This compare-and-set fails, so it leaves no history.
        list(pool.map(lambda writer: write(writer, "once?cas=0"), range(2, REMEMBERED_WRITERS + 10)))
    server.wait_for_checkpoint()
    server.kill()
    pack("flooded", "flooded")


def write_interrupted_restore() -> None:
    """The checkpoint has the plan of the restore and its first rows."""
    source = Agent("large", 11740, "-dev")
    wait_until("a leader", lambda: source.call("GET", "status/leader"))
    for number in range(100):
        source.call("PUT", f"kv/restored/{number}", bytes(400_000))
    source.run("snapshot", "save", WORK / "large.snap")
    source.kill()

    # A test replays the whole log.
    settings = '-hcl=raft_snapshot_interval = "100ms", raft_trailing_logs = 1000'
    server = Agent("restoring", 11750, "-server", "-bootstrap", settings)
    wait_until("the key", lambda: server.call("PUT", "kv/before", b"value"))
    wait_until("its own node", lambda: server.call("GET", "health/service/consul"))
    # Fewer entries than these prepare the restore.
    first_part = server.index("raft_applied") + 6
    command = [QUORATE, "snapshot", "restore", f"-http-addr={server.address}", WORK / "large.snap"]
    with spawn(WORK / "restore.log", *command) as restore:
        wait_until("a checkpoint with a part", lambda: server.index("checkpoint") >= first_part, pause=0.005)
        server.kill()
    if restore.returncode == 0:
        sys.exit("the restore has ended before a checkpoint: run it again")
    pack("restoring", "restoring")


def write_three_servers() -> None:
    """s0 has no checkpoint, that of s1 has the first half of the writes, and that of s2 has all of them."""
    ports, zookeeper = [11600, 11610, 11620], 11603
    joins = [f"-retry-join=127.0.0.1:{port + 2}" for port in ports]

    def start(number: int, interval: str, *flags: str) -> Agent:
        # No server shortens its log, so none gets the state of another.
        log = f'-hcl=raft_snapshot_interval = "{interval}", raft_trailing_logs = 100000'
        return Agent(f"s{number}", ports[number], "-server", "-bootstrap-expect=3", "-retry-interval=1s", *joins, log, *flags)

    sessions = f'-hcl=ports {{ zookeeper = {zookeeper} }}, zookeeper {{ max_session_timeout = "24h" }}'
    servers = [start(0, "1h", sessions), start(1, "1s"), start(2, "1s")]
    first = servers[0]

    def fill_quota(prefix: str) -> list[str]:
        """Small keys show whether the quota counts their memory. Returns each write with its response, as format_9.py does."""
        first.call("PUT", "operator/cluster", {"QuotaBytes": first.call("GET", "operator/cluster")["StoredBytes"] + 1_000})
        writes, status = [], 200
        while status == 200:
            path, request_id = f"kv/{prefix}-quota/{len(writes)}", f"{uuid.uuid4()}/1/1/0"
            try:
                response = send("PUT", f"http://{first.address}/v1/{path}", 1, {"X-Quorate-Request-Id": request_id})[0].decode()
            except HTTPError as error:
                status, response = error.code, error.msg.split(": ", 1)[1]
            writes.append(compact({"path": path, "body": 1, "id": request_id, "status": status, "response": response}))
        if len(writes) < 2 or "quota" not in response:
            sys.exit(f"expected writes up to the quota, got {writes}")
        first.call("PUT", "operator/cluster", {"QuotaBytes": 0})
        return writes

    def write_half(prefix: str) -> list[str]:
        wait_until("three healthy servers", lambda: first.call("GET", "operator/autopilot/health")["FailureTolerance"] == 1)
        session = first.call("PUT", "session/create", {"TTL": "24h", "Checks": []})["ID"]
        first.call("PUT", f"kv/{prefix}-lock?acquire={session}", b"holder")
        writes = run(sys.executable, Path(__file__).with_name("format_9.py"), ports[0], zookeeper, prefix).splitlines()
        writes += fill_quota(prefix)
        applied = first.index("raft_applied")
        wait_until("all servers to apply it", lambda: all(server.index("raft_applied") >= applied for server in servers))
        return writes

    wait_until("the nodes", lambda: len(first.call("GET", "health/service/consul?passing")) == 3)
    writes = write_half("first")
    servers[1].wait_for_checkpoint()
    servers[1].kill()
    servers[1] = start(1, "1h")
    writes += write_half("second")
    servers[2].wait_for_checkpoint()

    paths = ["kv/?recurse", "session/list", "folder/rules"]
    for half in "first", "second":
        paths += [f"folder/{route}/{half}-folder/" for route in ("content", "log", "drafts")]
        paths += [f"zookeeper/nodes?path=/{half}"]
    (WORK / "answers.json").write_text(json.dumps({path: first.call("GET", path) for path in paths}))
    (WORK / "writes").write_text("\n".join(writes))
    checkpoints = [server.index("checkpoint") for server in servers]
    for server in servers:
        server.kill()
    if not 0 == checkpoints[0] < checkpoints[1] < checkpoints[2]:
        sys.exit(f"the checkpoints are at {checkpoints}: run it again")
    pack("servers", "s0", "s1", "s2", "answers.json", "writes")


if WRITES_SERVERS:
    write_three_servers()
else:
    write_managed_cluster()
    write_two_datacenters()
    write_followed_drill()
    write_evicted_request_id()
    write_interrupted_restore()
