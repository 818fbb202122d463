"""The three systems with their settings for much data, and how each replaces a server."""

import json
import shutil
import subprocess
from collections.abc import Sequence
from typing import Any
from urllib.error import HTTPError

from lib.harness import send

from harness.agents import Agents
from harness.cluster import Cluster
from harness.etcd import Etcd
from harness.support import Failure

# The most that etcd recommends.
QUOTA_BYTES = 8 << 30
HEAP_PROFILE = "/debug/pprof/heap?gc=1"


def request(host: str, port: int, path: str, body: object = None, token: str = "") -> bytes:
    """A GET, or a POST if there is a body."""
    headers = {"X-Consul-Token": token} if token else {}
    try:
        return send("GET" if body is None else "POST", f"http://{host}:{port}{path}", body, headers, timeout=120)[0]
    except HTTPError as error:
        raise Failure(str(error)) from error


class System(Cluster):
    # The most operations in one transaction.
    batch = 128
    # What a server logs once for each snapshot that it gets.
    snapshot_message: str
    management_token = ""
    token = ""

    def raft(self, server: str) -> tuple[int, int]:
        """The term and the applied index."""
        raise NotImplementedError

    def join(self, old: str, new: str) -> None:
        """Starts an empty server in place of a dead one."""
        raise NotImplementedError

    def promote(self, server: str) -> bool:
        """Returns whether the new server has a vote now."""
        raise NotImplementedError

    def collect_garbage(self, server: str) -> None:
        """An idle program in Go would do so only after two minutes."""

    def replace(self, old: str, new: str) -> None:
        self.kill(old)
        self.servers.remove(old)
        shutil.rmtree(self.directory / old)
        self.join(old, new)
        self.servers.append(new)

    def snapshots(self, server: str) -> int:
        return self.hosts[server].said().count(self.snapshot_message)

    def disk_bytes(self, server: str) -> int:
        usage = subprocess.run(["du", "-sB1", self.directory / server], capture_output=True, text=True)
        return int(usage.stdout.split()[0])


class AgentSystem(Agents, System):
    """Autopilot removes the dead server, and promotes the new one."""

    def raft(self, server: str) -> tuple[int, int]:
        stats = self.call(server, "GET", "/v1/agent/self")["Stats"]["raft"]
        return int(stats["term"]), int(stats["applied_index"])

    def join(self, old: str, new: str) -> None:
        self.start_agent(new, {"server": True})

    def promote(self, server: str) -> bool:
        peers = self.call(self.servers[0], "GET", "/v1/operator/raft/configuration")["Servers"]
        return any(peer["Voter"] and peer["Address"] == f"{server}:{self.peer_port}" for peer in peers)


class Quorate(AgentSystem):
    snapshot_message = "receiving a snapshot"

    def start(self) -> None:
        super().start()
        command = [self.program, "operator", "cluster", "set", f"-quota-bytes={QUOTA_BYTES}"]
        environment = {"CONSUL_HTTP_ADDR": f"{self.leader()}:8500", "CONSUL_HTTP_TOKEN": self.management_token}

        def set_quota() -> bool:
            result = subprocess.run(command, env=environment, capture_output=True, text=True)
            if result.returncode:
                raise Failure(result.stderr)
            return True

        self.wait_for("the quota", set_quota)


class Consul(AgentSystem):
    batch = 64
    snapshot_message = "copied to local snapshot"

    def start_agent(self, address: str, role: dict[str, Any]) -> None:
        super().start_agent(address, role | {"enable_debug": True})

    def spawn(self, address: str, command: Sequence[str]) -> None:
        # Before Go 1.16, freed memory would go on counting as resident.
        super().spawn(address, ["env", "GODEBUG=madvdontneed=1", *command])

    def collect_garbage(self, server: str) -> None:
        request(server, 8500, HEAP_PROFILE, token=self.management_token)


class EtcdSystem(Etcd, System):
    snapshot_message = '"msg":"applying snapshot"'

    def spawn(self, address: str, command: Sequence[str]) -> None:
        # kubeadm's snapshot count. The default of etcd 3.4 has ten times as many entries in memory.
        flags = [f"--quota-backend-bytes={QUOTA_BYTES}", "--snapshot-count=10000", "--logger=zap", "--enable-pprof"]
        super().spawn(address, [*command, *flags])

    def members(self, verb: str, **body: object) -> Any:
        return json.loads(request(self.leader(), 2379, f"/v3/cluster/member/{verb}", body))

    def member(self, server: str) -> Any:
        return next((m for m in self.members("list")["members"] if m["peerURLs"] == [f"http://{server}:2380"]), None)

    def raft(self, server: str) -> tuple[int, int]:
        status = json.loads(request(server, 2379, "/v3/maintenance/status", {}))
        return int(status.get("raftTerm", 0)), int(status.get("raftAppliedIndex", 0))

    def join(self, old: str, new: str) -> None:
        urls = [f"http://{new}:2380"]
        self.wait_for("a removal", lambda: not (dead := self.member(old)) or self.members("remove", ID=dead["ID"]))
        self.wait_for("a learner", lambda: self.member(new) or self.members("add", peerURLs=urls, isLearner=True))
        self.start_member(new, [*self.servers, new], "existing")

    def promote(self, server: str) -> bool:
        member = self.member(server)
        return not member.get("isLearner") or bool(self.members("promote", ID=member["ID"]))

    def collect_garbage(self, server: str) -> None:
        request(server, 2379, HEAP_PROFILE)
