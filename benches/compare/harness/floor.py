"""Servers that do only what a replicated write cannot do without. `program` is a C compiler, for floor/floor.c."""

import socket
import subprocess
from collections.abc import Sequence

from harness.cluster import Cluster, first_line
from harness.load import Load
from harness.support import HOME, Failure

PORT = 8500


class Floor(Cluster):
    peer_port = PORT

    def start(self) -> None:
        program = str(self.directory / "floor")
        build = subprocess.run([self.program, "-std=gnu23", "-O2", "-o", program, HOME / "floor/floor.c"], capture_output=True, text=True)
        if build.returncode:
            raise Failure(f"cannot compile the floor:\n{build.stderr.strip()}")
        leader, *followers = self.servers
        for follower in followers:
            self.spawn(follower, [program, str(PORT), follower])
        self.spawn(leader, [program, str(PORT), leader, *followers])

    def version(self) -> str:
        return f"the floor built with cc {first_line(self.program, '-dumpversion')}"

    def leads(self, server: str) -> bool:
        if server != self.servers[0]:
            return False
        with socket.create_connection((server, PORT), timeout=5):
            return True

    def writes(self, keys: Sequence[str], value_bytes: int) -> Load:
        """It serves only one client."""
        paths = [f"/v1/kv/app/{key}" for key in keys]
        return Load([f"{self.leader()}:{PORT}"], paths, method="PUT", value_bytes=value_bytes, expect="true", clients=1)
