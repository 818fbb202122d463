"""Clients that work all the time, and never repeat a request. So the first error that one of them sees fails the test."""

import json
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import jute
from harness import wait_until
from kubernetes import Api
from loopback import Host
from team import Team


class Writer:
    """Calls `write` with 0, 1, 2 and so on, in a thread."""

    def __init__(self, name: str, write: Callable[[int], None]) -> None:
        self.name, self.write, self.count = name, write, 0
        self.stopped = threading.Event()
        self.job = ThreadPoolExecutor(1).submit(self.run)

    def run(self) -> None:
        # The main thread ends first if the test fails.
        while threading.main_thread().is_alive() and not self.stopped.wait(0.1):
            self.write(self.count)
            self.count += 1

    def steps(self) -> int:
        if self.job.done():
            raise AssertionError(f"{self.name} has failed") from self.job.exception()
        return self.count

    def stop(self) -> None:
        self.stopped.set()
        self.job.result(120)


class LockHolder:
    """Repeats a shell command under a lock. `locker` is the command line that takes the lock of `key`."""

    def __init__(self, team: Team, key: str, locker: list[str], step: str) -> None:
        self.name, self.team, self.key = f"the holder of {key}", team, key
        self.fences = Path(team.files, "fences")
        self.fences.touch()
        team.write("job", f"until [ -e stop ]; do {step}; echo $QUORATE_LOCK_FENCE >>fences; sleep 0.2; done")
        self.process = team.start(*locker, "sh", "-e", "job", log="holder")
        wait_until(self.name, self.steps)

    def steps(self) -> int:
        # Both lockers report each failed request, also one that they repeat.
        said = self.team.said()
        assert self.process.poll() is None and not said, f"{self.name} has seen an error: {said}"
        return len(self.fences.read_text().split())

    def stop(self) -> None:
        (fence,) = set(self.fences.read_text().split())
        assert self.team.consul("GET", f"/v1/lock/{self.key}")["Fence"] == int(fence), f"{self.key} has another fence"
        self.team.write("stop", "")
        assert self.process.wait(120) == 0 and not self.team.said(), f"{self.name} has failed: {self.team.said()}"


def call_kubernetes(api: Api, method: str, path: str, value: object = None) -> Any:
    response = api.send(method, path, value)
    content = json.load(response)
    assert response.status < 300, f"{method} {path}: {content}"
    return content


def kubernetes_writer(api_server: Host) -> Writer:
    """Secrets bypass the API server's cache, so each request reaches the store."""
    api = Api(api_server, "secrets")

    def write(number: int) -> None:
        item = call_kubernetes(api, "POST", "", {"metadata": {"name": f"secret-{number}"}})
        item["metadata"]["labels"] = {"changed": "yes"}
        changed = call_kubernetes(api, "PUT", f"/secret-{number}", item)
        assert call_kubernetes(api, "GET", f"/secret-{number}") == changed

    return Writer("kube-apiserver", write)


def znode_writer(team: Team, parent: str) -> Writer:
    """Creates ephemeral znodes, which show that its session lasts."""
    connection = team.zookeeper()

    def write(number: int) -> None:
        created = connection.call(jute.CREATE, f"{parent}/{number}", b"", jute.OPEN, 1)
        first = connection.call(jute.EXISTS, f"{parent}/0", False)
        assert (created.error, first.error) == (0, 0), (created, first)

    return Writer("the client of ZooKeeper", write)


def require_progress(bystanders: list[Writer | LockHolder]) -> None:
    """Waits until each has begun and finished several steps."""
    wanted = [(bystander, bystander.steps() + 4) for bystander in bystanders]
    end = time.monotonic() + 240
    while slow := [bystander.name for bystander, steps in wanted if bystander.steps() < steps]:
        assert time.monotonic() < end, f"no progress of {slow}"
        time.sleep(0.1)
