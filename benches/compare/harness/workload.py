"""Runs a workload of the load generator, which makes its own data and mixes several operations (load/workload.go)."""

import json
import subprocess
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Self

from harness.load import GENERATOR
from harness.support import Failure, wait_for

# The longest wait for one step of a large run, in seconds.
STEP_TIMEOUT = 1800


@dataclass(frozen=True)
class Workload:
    name: str
    # With their ports. Data is loaded through the first server.
    servers: Sequence[str]
    agents: Sequence[str] = ()
    token: str = ""
    # The most operations in one transaction.
    batch: int = 0
    sizes: dict[str, int] = field(default_factory=dict)
    # With 0, it runs until it is told to finish.
    seconds: float = 0


@dataclass
class Work:
    """What a system has completed of one operation. `longest` is in seconds, or 0 if it has no duration."""

    served: int = 0
    failed: int = 0
    longest: float = 0
    example: str = ""


class Generator:
    """A workload's process, inside a `with` block. `check` raises if waiting for it is in vain."""

    def __init__(self, workload: Workload, check: Callable[[], None]) -> None:
        pipe = subprocess.PIPE
        command = [str(GENERATOR), "workload"]
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True)
        assert self.process.stdin and self.process.stdout
        self.input, self.output = self.process.stdin, self.process.stdout
        self.name = workload.name
        self.check_cluster = check
        self.status: dict[str, Any] = {"state": "", "served": {}}
        self.error = ""
        self.reader = threading.Thread(target=self.read)
        self.reader.start()
        print(json.dumps(vars(workload)), file=self.input, flush=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with self.process:
            self.process.kill()
            self.reader.join()

    def read(self) -> None:
        for line in self.output:
            try:
                self.status = json.loads(line)
            except ValueError:
                self.error += line

    def check(self) -> None:
        self.check_cluster()
        if not self.reader.is_alive() and self.status["state"] != "ended":
            raise Failure(f"the load generator has failed: {self.error.strip()[:2000]}")

    def served(self) -> dict[str, int]:
        return dict(self.status["served"])

    def wait_until(self, state: str) -> None:
        wait_for(f"{self.name} to be {state}", lambda: self.status["state"] == state, self.check, STEP_TIMEOUT)

    def start(self) -> None:
        print("{}", file=self.input, flush=True)

    def finish(self) -> dict[str, Work]:
        """A request that found no free client counts as failed."""
        self.input.close()
        self.wait_until("ended")
        work = {}
        for name, result in self.status["results"].items():
            examples = [f"{kind}: {text}" for kind, text in result["examples"].items()]
            examples += ["not sent, because all clients were waiting"] if result["unsent"] else []
            failed = sum(result["errors"].values()) + result["unsent"]
            work[name] = Work(result["served"], failed, result["longest"], "; ".join(examples))
        return work
