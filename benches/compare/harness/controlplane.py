"""Envoy's reference server for xDS, go-control-plane, in the program whose source is in controlplane/."""

import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

from lib.harness import send

from harness.catalog import PORT, Instance
from harness.cluster import Cluster
from harness.support import HOME, TARGET, progress

NAME = "go-control-plane"
PROGRAM = TARGET / "compare-controlplane"


def build_control_plane() -> None:
    progress(f"building {NAME}")
    subprocess.run(["go", "build", "-buildvcs=false", "-o", PROGRAM, "."], cwd=HOME / "controlplane", check=True)


class ControlPlane(Cluster):
    """One process, which has the instances of one service in memory."""

    def __init__(self, instances: Sequence[Instance], data: Path) -> None:
        super().__init__(NAME, str(PROGRAM), 1, data)
        self.instances = instances

    def start(self) -> None:
        instances = [f"{instance.id}={instance.address}:{PORT}" for instance in self.instances]
        self.spawn(self.servers[0], [self.program, self.servers[0], self.instances[0].service, *instances])

    def version(self) -> str:
        found = re.search(rf"/{NAME} (v\S+)", (HOME / "controlplane/go.mod").read_text())
        return f"{NAME} {found[1] if found else ''}"

    def leads(self, server: str) -> bool:
        send("GET", f"http://{server}:8500/ready", timeout=5)
        return True
