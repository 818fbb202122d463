"""Runs agents on loopback, with every feature that has metrics: two servers, a client agent, and another datacenter."""

import json
import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager

from harness import Agent, Cluster, Host, run, send

SERVERS = ["127.0.0.1", "127.0.0.2"]
CLIENT = "127.0.0.3"
REMOTE = "127.0.0.4"
ETCD_PORT = 2379
SERVER_SETTINGS = {
    "ports": {"https": 8501, "etcd": ETCD_PORT, "zookeeper": 2181, "grpc": 8502},
    "etcd": {"tls": False},
    "backup": {"dir": "backups"},
    "retry_join_wan": [REMOTE],
    "retry_interval_wan": "1s",
    "replication": {"prefixes": {"global/": "dc2"}},
}


def request(host: str, path: str, port: int = 8500, body: bytes | None = None) -> str:
    return send("POST" if body else "GET", f"http://{host}:{port}{path}", body, timeout=30)[0].decode()


def record_job() -> None:
    """Records a run, because the metrics of jobs are absent without one."""

    def put(path: str, body: object = None) -> bytes:
        return send("PUT", f"http://{CLIENT}:8500/v1/{path}", body, timeout=30)[0]

    # A lock of its own, which an earlier attempt that has failed cannot hold.
    session = json.loads(put("session/create", {"NodeChecks": []}))["ID"]
    fence = json.loads(put(f"lock/{session}?session={session}"))["Fence"]
    put(f"job/{session}?fence={fence}", {"Began": time.time_ns() // 10**6, "PeriodMs": 60_000})


def set_quota() -> None:
    """The metrics of quotas are absent without one."""
    send("PUT", f"http://{CLIENT}:8500/v1/quota?space=consul&prefix=team/&bytes=1000000", None, timeout=30)


@contextmanager
def running(program: os.PathLike[str]) -> Iterator[list[Agent]]:
    """Does not wait until the agents serve requests."""
    with tempfile.TemporaryDirectory() as directory:
        run(program, "tls", "ca", "create", cwd=directory)
        run(program, "tls", "cert", "create", "-server", cwd=directory)
        https = {"ca_file": "consul-agent-ca.pem", "cert_file": "dc1-server-consul-0.pem", "key_file": "dc1-server-consul-0-key.pem"}
        common = {"retry_interval": "1s", "tls": {"https": {key: f"{directory}/{file}" for key, file in https.items()}}}
        *servers, client, remote = (
            Host(address.replace(".", "-"), address, files=f"{directory}/{address}", logs=directory)
            for address in [*SERVERS, CLIENT, REMOTE]
        )
        for server in servers:
            os.mkdir(f"{server.files}/backups")
        with Cluster([remote], datacenter="dc2") as dc2, Cluster(servers, **common, **SERVER_SETTINGS) as dc1:
            dc1.add(client, **common, ports={"https": 8501})
            yield dc2.agents + dc1.agents
