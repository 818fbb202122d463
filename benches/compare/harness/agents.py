"""A cluster of quorate or Consul, which have the same settings and API."""

import base64
import json
import os
import time
import uuid
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lib.harness import Agent, call

from harness import policies
from harness.cluster import Cluster, first_line
from harness.load import Load
from harness.support import Failure

# In seconds. The shortest that Consul allows.
ROUTINE_TTL = 10


class Agents(Cluster):
    """`secure` turns on access control with default deny, and gossip encryption. `token` is then a program's token."""

    peer_port = 8300

    def __init__(
        self,
        name: str,
        program: str,
        size: int,
        data: Path,
        secure: bool = False,
        client_agent: bool = False,
        settings: dict[str, Any] | None = None,
    ) -> None:
        super().__init__(name, program, size, data)
        self.secure = secure
        self.client_agent = f"{self.network}.100" if client_agent else ""
        self.management_token = ""
        self.sessions: list[str] = []
        self.token = str(uuid.uuid4()) if secure else ""
        self.settings: dict[str, Any] = {
            "limits": {"http_max_conns_per_client": 12_000},
            **(settings or {}),
        }
        # DNS questions have the rights of the default token.
        self.agent_tokens = {"agent": str(uuid.uuid4()), "default": str(uuid.uuid4())}
        if secure:
            self.settings["encrypt"] = base64.b64encode(os.urandom(32)).decode()
            self.settings["acl"] = {"enabled": True, "default_policy": "deny", "tokens": self.agent_tokens}

    def start(self) -> None:
        for server in self.servers:
            self.start_agent(server, {"server": True, "bootstrap_expect": len(self.servers)})
        leader = self.leader()
        if self.secure:
            self.create_tokens(leader)
        self.wait_for("all voters", lambda: self.voters(leader) == len(self.servers))
        if self.client_agent:
            self.start_agent(self.client_agent, {})
            self.wait_for("the client agent", lambda: self.call(self.client_agent, "PUT", "/v1/kv/app/ready", 1))

    def start_agent(self, address: str, role: dict[str, Any]) -> None:
        own = {
            "node_name": f"agent-{address.rpartition('.')[2]}",
            "data_dir": str(self.directory / address),
            "retry_interval": "1s",
        }
        others = [self.host(server) for server in self.servers if server != address]
        agent = Agent(self.host(address), others, program=os.path.abspath(self.program), **self.settings | own | role)
        self.spawn(address, agent.command)

    def create_tokens(self, leader: str) -> None:
        first = self.wait_for("the first token", lambda: self.call(leader, "PUT", "/v1/acl/bootstrap"))
        self.management_token = first["SecretID"]
        for name, rules, secret in [
            ("agent", policies.AGENT, self.agent_tokens["agent"]),
            ("dns", policies.DNS, self.agent_tokens["default"]),
            ("app", policies.APPLICATION, self.token),
        ]:
            self.call(leader, "PUT", "/v1/acl/policy", {"Name": name, "Rules": rules})
            self.call(leader, "PUT", "/v1/acl/token", {"SecretID": secret, "Policies": [{"Name": name}]})

    def call(self, agent: str, method: str, path: str, body: object = None, anonymous: bool = False) -> Any:
        """One request, with all rights unless it is anonymous."""
        headers = {"X-Consul-Token": self.management_token} if self.management_token and not anonymous else {}
        try:
            return call(method, f"http://{agent}:8500{path}", body, headers, timeout=30)
        except OSError as error:
            raise Failure(f"{self.name}: {method} {path}: {error}") from error

    def version(self) -> str:
        return first_line(self.program, "version")

    def leads(self, server: str) -> bool:
        return bool(self.call(server, "GET", "/v1/status/leader") == f"{server}:8300")

    def voters(self, leader: str) -> int:
        return sum(server["Voter"] for server in self.call(leader, "GET", "/v1/operator/raft/configuration")["Servers"])

    def term(self) -> int:
        """The highest raft term. Each election raises it."""
        return max(int(self.call(server, "GET", "/v1/agent/self")["Stats"]["raft"]["term"]) for server in self.servers)

    def http(self, paths: Sequence[str], agent: str = "", **more: Any) -> Load:
        """Requests with the program's token, at `agent` or else at the leader. `more` are fields of the load."""
        return Load([f"{agent or self.leader()}:8500"], paths, **{"tokens": [self.token], **more})

    def dns(self, record_type: str, names: Sequence[str], clients: int) -> Load:
        return Load([f"{self.leader()}:8600"], names, protocol="dns", method=record_type, clients=clients)

    def puts(self, path: str, bodies: Sequence[object], **more: Any) -> Load:
        """Requests with JSON bodies and all rights."""
        texts = [json.dumps(body) for body in bodies]
        return self.http([path], method="PUT", bodies=texts, tokens=[self.management_token], **more)

    def writes(self, keys: Sequence[str], value_bytes: int, agent: str = "", clients: int = 64) -> Load:
        paths = [f"/v1/kv/app/{key}" for key in keys]
        return self.http(paths, agent, method="PUT", value_bytes=value_bytes, expect="true", clients=clients)

    def write_once(self, server: str, timeout: float) -> None:
        call("PUT", f"http://{server}:8500/v1/kv/app/probe", time.time(), timeout=timeout)

    def reads(self, keys: Sequence[str], agent: str = "") -> Load:
        return self.http([f"/v1/kv/app/{key}?consistent" for key in keys], agent, expect='"Value"')

    def default_reads(self, keys: Sequence[str], agent: str = "") -> Load:
        """Consul answers them without asking anybody."""
        return self.http([f"/v1/kv/app/{key}" for key in keys], agent, expect='"Value"')

    def renewals(self) -> Load:
        """Creates the session. It has no checks, so only its TTL could end it."""
        session = self.call(self.leader(), "PUT", "/v1/session/create", {"TTL": "1h", "Checks": [], "NodeChecks": []})
        return self.http([f"/v1/session/renew/{session['ID']}"], method="PUT", expect=session["ID"])

    def routine_renewals(self, sessions: int) -> Load:
        """Replaces the sessions of the last call, and waits as long as Consul's client does."""
        leader, session = self.leader(), {"TTL": f"{ROUTINE_TTL}s", "Checks": [], "NodeChecks": []}
        for old in self.sessions:
            self.call(leader, "PUT", f"/v1/session/destroy/{old}")
        due = time.monotonic() + ROUTINE_TTL / 2
        self.sessions = [self.call(leader, "PUT", "/v1/session/create", session)["ID"] for _ in range(sessions)]
        time.sleep(max(0, due - time.monotonic()))
        return self.http([f"/v1/session/renew/{new}" for new in self.sessions], leader, method="PUT", expect='"TTL"')
