"""The part of `make` that writes the directories of a cluster of `-init`, and of a server that was killed in a restore.

Arguments: the program, a directory to work in, and the beginning of the archives' paths.
"""

import datetime
import os
import re
import sys
import time
from pathlib import Path

from harness import call, run, send, spawn, wait_until

QUORATE, WORK, ARCHIVES = sys.argv[1], Path(sys.argv[2]), sys.argv[3]
SETTINGS = 'limits { memory = "4GiB" }, raft_logstore { wal { segment_size_mb = 8 } }'


def in_the_past() -> dict[str, str]:
    """The environment of an agent whose certificate has expired on any day on which a test runs. Its CA lasts 100 years."""
    offset = datetime.datetime(2025, 1, 1, tzinfo=datetime.UTC).timestamp() - time.time()
    library = run("faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD").strip()
    return os.environ | {"LD_PRELOAD": library, "FAKETIME": f"{offset:+.0f}", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


class Agent:
    """It takes three ports from `port` on. Agents remember them, so they are below those that tests get."""

    def __init__(self, name: str, port: int, *flags: str, environment: dict[str, str] | None = None) -> None:
        self.dir, self.address, self.token = WORK / name, f"127.0.0.1:{port}", ""
        ports = f"http = {port}, server = {port + 1}, serf_lan = {port + 2}, dns = -1, https = -1, etcd = -1, zookeeper = -1"
        common = [f"-node={name}", f"-data-dir={self.dir}", "-bind=127.0.0.1", f"-hcl=ports {{ {ports} }}, {SETTINGS}"]
        self.process = spawn(WORK / f"{name}.log", QUORATE, "agent", *common, *flags, env=environment)

    def call(self, method: str, path: str, body: object = None):
        return call(method, f"http://{self.address}/v1/{path}", body, {"X-Consul-Token": self.token})

    def run(self, *arguments: object) -> str:
        return run(QUORATE, *arguments, env=os.environ | {"CONSUL_HTTP_ADDR": self.address, "CONSUL_HTTP_TOKEN": self.token})

    def index(self, name: str) -> int:
        url = f"http://{self.address}/v1/agent/metrics?format=prometheus"
        metrics = send("GET", url, headers={"X-Consul-Token": self.token})[0].decode()
        return int(re.search(rf"^quorate_{name}_index (\d+)", metrics, re.MULTILINE)[1])

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


def pack(ending: str, *names: str) -> None:
    run("tar", "-C", WORK, "-czf", f"{ARCHIVES}.{ending}.tar.gz", *names)


def write_managed_cluster() -> None:
    past = in_the_past()
    server = Agent("server", 11700, "-init", '-hcl=raft_snapshot_interval = "30s"', environment=past)
    server.token = re.search("TOKEN='(.*)'", wait_until("admin.env", (server.dir / "admin.env").read_text))[1]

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
    applied = server.index("raft_applied")
    wait_until("a checkpoint", lambda: server.index("checkpoint") >= applied)
    checkpoint = server.index("checkpoint")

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


def write_interrupted_restore() -> None:
    """The checkpoint has the plan of the restore and its first rows."""
    source = Agent("large", 11740, "-dev")
    wait_until("a leader", lambda: source.call("GET", "status/leader"))
    for number in range(100):
        source.call("PUT", f"kv/restored/{number}", bytes(400_000))
    source.run("snapshot", "save", WORK / "large.snap")
    source.kill()

    server = Agent("restoring", 11750, "-server", "-bootstrap", '-hcl=raft_snapshot_interval = "100ms"')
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


write_managed_cluster()
write_interrupted_restore()
