"""A cluster of etcd, with its default settings."""

import os
from base64 import b64encode
from collections.abc import Sequence

from lib.harness import send

from harness.cluster import Cluster, first_line
from harness.load import Load


class Etcd(Cluster):
    peer_port = 2380

    def start(self) -> None:
        for server in self.servers:
            self.start_member(server, self.servers, "new")

    def start_member(self, server: str, servers: Sequence[str], state: str) -> None:
        members = ",".join(f"{member}=http://{member}:2380" for member in servers)
        flags = [f"--name={server}", f"--data-dir={self.directory / server}", f"--initial-cluster={members}"]
        flags += [f"--{kind}-client-urls=http://{server}:2379" for kind in ("listen", "advertise")]
        flags += [f"--{kind}-peer-urls=http://{server}:2380" for kind in ("listen", "initial-advertise")]
        self.spawn(server, [os.path.abspath(self.program), *flags, f"--initial-cluster-state={state}"])

    def version(self) -> str:
        return first_line(self.program, "--version").replace(" Version:", "")

    def leads(self, server: str) -> bool:
        return b"\netcd_server_is_leader 1" in send("GET", f"http://{server}:2379/metrics", timeout=5)[0]

    def writes(self, keys: Sequence[str], value_bytes: int) -> Load:
        return Load([f"{self.leader()}:2379"], keys, protocol="etcd", method="PUT", value_bytes=value_bytes)

    def write_once(self, server: str, timeout: float) -> None:
        send("POST", f"http://{server}:2379/v3/kv/put", {"key": b64encode(b"probe").decode()}, timeout=timeout)

    def reads(self, keys: Sequence[str]) -> Load:
        return Load([f"{self.leader()}:2379"], keys, protocol="etcd")

    def renewals(self) -> Load:
        return Load([f"{self.leader()}:2379"], [""], protocol="etcd-lease")
