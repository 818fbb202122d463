"""Runs agents on loopback, with every feature that has metrics: two servers, a client agent, and another datacenter."""

import json
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

SERVERS = ["127.0.0.1", "127.0.0.2"]
CLIENT = "127.0.0.3"
REMOTE = "127.0.0.4"
ETCD_PORT = 2379
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclass
class Agent:
    process: subprocess.Popen[bytes]
    log: Path

    def require_running(self) -> None:
        if self.process.poll() is not None:
            sys.exit(f"an agent has exited:\n{self.log.read_text('utf-8')}")


def request(host: str, path: str, port: int = 8500, body: bytes | None = None) -> str:
    with OPENER.open(f"http://{host}:{port}{path}", body, timeout=30) as response:
        return str(response.read(), "utf-8")


def settings(host: str) -> dict[str, object]:
    common: dict[str, object] = {
        "node_name": host.replace(".", "-"),
        "bind_addr": host,
        "client_addr": host,
        "data_dir": f"{host}.data",
    }
    if host == REMOTE:
        return common | {"server": True, "bootstrap_expect": 1, "datacenter": "dc2"}
    https = {"ca_file": "consul-agent-ca.pem", "cert_file": "dc1-server-consul-0.pem", "key_file": "dc1-server-consul-0-key.pem"}
    common |= {"retry_join": SERVERS, "retry_interval": "1s", "tls": {"https": https}}
    if host == CLIENT:
        return common | {"ports": {"https": 8501}}
    return common | {
        "server": True,
        "bootstrap_expect": len(SERVERS),
        "ports": {"https": 8501, "etcd": ETCD_PORT, "zookeeper": 2181},
        "etcd": {"tls": False},
        "backup": {"dir": f"{host}.backups"},
        "retry_join_wan": [REMOTE],
        "retry_interval_wan": "1s",
        "replication": {"prefixes": {"global/": "dc2"}},
    }


@contextmanager
def running(program: Path) -> Iterator[list[Agent]]:
    """Does not wait until the agents serve requests."""
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        for arguments in (["ca", "create"], ["cert", "create", "-server"]):
            subprocess.run([program, "tls", *arguments], cwd=directory, env={}, capture_output=True, check=True)
        cluster = []
        for host in [REMOTE, *SERVERS, CLIENT]:
            Path(directory, f"{host}.json").write_text(json.dumps(settings(host)))
            Path(directory, f"{host}.backups").mkdir()
            log = Path(directory, f"{host}.log")
            command = [str(program), "agent", f"-config-file={host}.json"]
            with log.open("wb") as output:
                process = stack.enter_context(subprocess.Popen(command, cwd=directory, env={}, stdout=output, stderr=output))
            stack.callback(process.kill)
            cluster.append(Agent(process, log))
        yield cluster
