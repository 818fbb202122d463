"""An ensemble of ZooKeeper, with the timing of its sample configuration. `program` is its jar."""

import os
import re
import socket
import struct
from collections.abc import Sequence

from harness.cluster import Cluster
from harness.load import Load

SETTINGS = ["tickTime=2000", "initLimit=10", "syncLimit=5", "maxClientCnxns=0", "admin.enableServer=false"]
SETTINGS += ["4lw.commands.whitelist=srvr,mntr"]
MAIN = "org.apache.zookeeper.server.quorum.QuorumPeerMain"


class ZooKeeper(Cluster):
    peer_port = 2888

    def start(self) -> None:
        members = [f"server.{number}={server}:2888:3888" for number, server in enumerate(self.servers, 1)]
        for number, server in enumerate(self.servers, 1):
            data = self.directory / server
            data.mkdir()
            (data / "myid").write_text(str(number))
            lines = [*SETTINGS, f"dataDir={data}", f"clientPortAddress={server}", "clientPort=2181"]
            (data / "zoo.cfg").write_text("\n".join(lines + (members if len(members) > 1 else [])))
            self.spawn(server, ["java", "-cp", os.path.abspath(self.program), MAIN, str(data / "zoo.cfg")])
        self.wait_for("all servers", lambda: all("Mode: " in self.status(server) for server in self.servers))

    def status(self, server: str, command: bytes = b"srvr") -> str:
        with socket.create_connection((server, 2181), timeout=5) as connection, connection.makefile() as answer:
            connection.sendall(command)
            return answer.read()

    def version(self) -> str:
        found = re.search(r"version: ([\d.]+)", self.status(self.leader()))
        return f"ZooKeeper {found[1] if found else ''}"

    def leads(self, server: str) -> bool:
        return bool(re.search("Mode: (leader|standalone)", self.status(server)))

    def load(self, method: str, keys: Sequence[str], value_bytes: int = 0) -> Load:
        paths = [f"/{key}" for key in keys]
        return Load([f"{self.leader()}:2181"], paths, protocol="zookeeper", method=method, value_bytes=value_bytes)

    def creations(self, keys: Sequence[str], value_bytes: int) -> Load:
        return self.load("CREATE", keys, value_bytes)

    def writes(self, keys: Sequence[str], value_bytes: int) -> Load:
        return self.load("PUT", keys, value_bytes)

    def write_once(self, server: str, timeout: float) -> None:
        """Opens a session, which a quorum must store."""
        # The length, the protocol's version, the last zxid, the timeout, the session, and a password of 16 bytes.
        request = struct.pack(">iiqiqi16x", 44, 0, 0, 40_000, 0, 16)
        with socket.create_connection((server, 2181), timeout=timeout) as connection:
            connection.sendall(request)
            if not connection.recv(1):
                raise ConnectionError("the server has closed the connection")

    def reads(self, keys: Sequence[str]) -> Load:
        return self.load("SYNC-GET", keys)

    def local_reads(self, keys: Sequence[str]) -> Load:
        return self.load("GET", keys)

    def renewals(self) -> Load:
        return self.load("PING", [""])
