"""The processes of one system."""

import contextlib
import itertools
import os
import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Self, TypeVar

from lib.harness import Host

from harness.load import Load
from harness.support import Failure, progress, wait_for

T = TypeVar("T")

NETWORKS = itertools.cycle(range(1, 255))


class Cluster:
    """Durable servers, each with its own address. They run inside a `with` block, and their data ends with it."""

    # The port on which the servers replicate.
    peer_port: int

    def __init__(self, name: str, program: str, size: int, data: Path) -> None:
        self.name, self.program, self.data = name, program, data
        self.network = f"127.0.{next(NETWORKS)}"
        self.servers = [f"{self.network}.{number + 1}" for number in range(size)]
        self.hosts: dict[str, Host] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        # The ID of the group under which a server runs, if it is not ours.
        self.groups: dict[str, int] = {}
        self.stack = contextlib.ExitStack()

    def start(self) -> None:
        raise NotImplementedError

    def version(self) -> str:
        raise NotImplementedError

    def leads(self, server: str) -> bool:
        raise NotImplementedError

    def writes(self, keys: Sequence[str], value_bytes: int) -> Load:
        """Writes at the leader."""
        raise NotImplementedError

    def write_once(self, server: str, timeout: float) -> None:
        """One write on a new connection. Raises an OSError unless it is acknowledged."""
        raise NotImplementedError

    def creations(self, keys: Sequence[str], value_bytes: int) -> Load:
        """Writes of keys that do not exist yet."""
        return self.writes(keys, value_bytes)

    def reads(self, keys: Sequence[str]) -> Load:
        """The strongest reads of the system, at the leader."""
        raise NotImplementedError

    def renewals(self) -> Load:
        """Renewals of a session or a lease, at the leader."""
        raise NotImplementedError

    def routine_renewals(self, sessions: int) -> Load:
        """Renewals of sessions that are due. Only quorate's cost depends on that."""
        return self.renewals()

    def __enter__(self) -> Self:
        progress(f"{self.name}: starting {len(self.servers)} server(s)")
        with contextlib.ExitStack() as self.stack:
            self.directory = Path(self.stack.enter_context(tempfile.TemporaryDirectory(dir=self.data)))
            self.start()
            self.leader()
            self.stack = self.stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        with self.stack:
            # A program that counts its branches for `packaging/optimize` writes the counts when it exits.
            if "LLVM_PROFILE_FILE" in os.environ:
                for process in self.processes.values():
                    process.terminate()
                for process in self.processes.values():
                    process.wait(60)

    def host(self, address: str) -> Host:
        if address not in self.hosts:
            self.hosts[address] = Host(address, address, files=f"{self.directory}/hosts/{address}", logs=str(self.directory))
            self.stack.callback(self.hosts[address].stop)
        return self.hosts[address]

    def spawn(self, address: str, command: Sequence[str]) -> None:
        if address in self.groups:
            command = ["setpriv", f"--regid={self.groups[address]}", "--keep-groups", *command]
        self.processes[address] = self.host(address).start(*command, log="server")

    def kill(self, address: str) -> None:
        del self.processes[address]
        self.hosts[address].stop()

    def check_running(self) -> None:
        # Another thread can replace a server meanwhile.
        for address, process in list(self.processes.items()):
            if process.poll() is not None and address in self.processes:
                log = self.hosts[address].said()[-2000:]
                raise Failure(f"{self.name} at {address} has ended with status {process.returncode}:\n{log.strip()}")

    def wait_for(self, what: str, attempt: Callable[[], T | None]) -> T:
        return wait_for(f"{what} ({self.name})", attempt, self.check_running)

    def leader(self) -> str:
        return self.wait_for("a leader", lambda: next(filter(self.leads, self.servers), None))

    def cpu(self) -> float:
        """The CPU time of all processes until now, in seconds."""
        self.check_running()
        return sum(cpu_time(process.pid) for process in self.processes.values())

    def switches(self) -> dict[int, int]:
        """The context switches of each living thread until now, by its ID."""
        self.check_running()
        return {thread: count for process in self.processes.values() for thread, count in thread_switches(process.pid)}

    def memory(self) -> list[int]:
        """The resident memory of each process, in bytes."""
        self.check_running()
        return [resident_memory(process.pid) for process in self.processes.values()]

    def rest(self, seconds: int = 20) -> None:
        """Waits until the processes use at most a fifth of a core, but no longer than `seconds`."""
        for _ in range(seconds * 4):
            before = self.cpu()
            time.sleep(0.25)
            if self.cpu() - before <= 0.05:
                return


def cpu_time(pid: int) -> float:
    """Reads the process's CPU clock, which counts nanoseconds, and includes the threads that have ended."""
    # The ID that clock_getcpuclockid(3) returns on Linux. Python does not have that function.
    return time.clock_gettime(~pid << 3 | 2)


def thread_switches(pid: int) -> Iterator[tuple[int, int]]:
    """The ID of each thread, and the sum of its voluntary and involuntary context switches."""
    for task in Path(f"/proc/{pid}/task").iterdir():
        try:
            status = (task / "status").read_text()
        except (FileNotFoundError, ProcessLookupError):
            continue
        yield int(task.name), sum(map(int, re.findall(r"ctxt_switches:\s*(\d+)", status)))


def resident_memory(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def first_line(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True).stdout.partition("\n")[0]
