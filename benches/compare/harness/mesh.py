"""An agent of quorate or Consul with two of its own proxies: the client's, and that of a TCP server."""

import os
import socket
from pathlib import Path
from typing import Any

from harness.agents import Agents
from harness.cluster import cpu_time, resident_memory
from harness.load import GENERATOR, Load

SERVICE_PORT, UPSTREAM_PORT = 9000, 9001
PROXY_PORTS = {"client": 21000, "server": 21001}


class Mesh(Agents):
    """Denies by default. Each proxy has a token with the identity of its service."""

    def __init__(self, name: str, program: str, data: Path) -> None:
        super().__init__(name, program, 1, data, secure=True, settings={"connect": {"enabled": True}})
        self.address = self.servers[0]

    def start(self) -> None:
        super().start()
        self.spawn("service", [str(GENERATOR), "serve", f"{self.address}:{SERVICE_PORT}"])
        intention = {"SourceName": "client", "DestinationName": "server", "Action": "allow"}
        self.call(self.address, "POST", "/v1/connect/intentions", intention)
        upstream = {"DestinationName": "server", "LocalBindAddress": self.address, "LocalBindPort": UPSTREAM_PORT}
        self.start_proxy("server", [])
        self.start_proxy("client", [upstream])
        self.wait_for("a connection through both proxies", self.connects)

    def start_proxy(self, service: str, upstreams: list[dict[str, Any]]) -> None:
        sidecar = {
            "Address": self.address,
            "Port": PROXY_PORTS[service],
            # The default check would open connections of its own.
            "Check": {"TTL": "24h", "Status": "passing"},
            "Proxy": {
                "LocalServiceAddress": self.address,
                "Config": {"bind_address": self.address},
                "Upstreams": upstreams,
            },
        }
        definition = {"Name": service, "Port": SERVICE_PORT, "Connect": {"SidecarService": sidecar}}
        self.call(self.address, "PUT", "/v1/agent/service/register", definition)
        token = self.call(self.address, "PUT", "/v1/acl/token", {"ServiceIdentities": [{"ServiceName": service}]})
        flags = [f"-sidecar-for={service}", f"-http-addr={self.address}:8500", f"-token={token['SecretID']}"]
        self.spawn(service, [os.path.abspath(self.program), "connect", "proxy", *flags])

    def connects(self) -> bool:
        with socket.create_connection((self.address, UPSTREAM_PORT), timeout=5) as connection:
            connection.sendall((1).to_bytes(4))
            return bool(connection.recv(1))

    def fetches(self, size: int, **more: Any) -> Load:
        """Requests for `size` bytes each, through both proxies."""
        return Load([f"{self.address}:{UPSTREAM_PORT}"], [str(size)], **more)

    def cpu(self) -> float:
        """The CPU time of the two proxies alone."""
        self.check_running()
        return sum(cpu_time(self.processes[service].pid) for service in PROXY_PORTS)

    def agent_cpu(self) -> float:
        return cpu_time(self.processes[self.address].pid)

    def memory(self) -> list[int]:
        """The resident memory of the client's proxy, and of the server's."""
        self.check_running()
        return [resident_memory(self.processes[service].pid) for service in PROXY_PORTS]
