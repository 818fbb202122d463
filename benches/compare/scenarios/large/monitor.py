"""Samples the CPU time and memory of a system, shows progress, and stops the system before it exhausts the machine."""

import contextlib
import os
import re
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Self

from harness.cluster import Cluster, cpu_time
from harness.report import megabytes
from harness.support import Failure, progress

SAMPLE_SECONDS = 0.25
PROGRESS_SECONDS = 10
# What must stay available to the rest of the machine.
RESERVE_BYTES = 1_500_000_000


def memory_fields(path: str) -> dict[str, int]:
    return {name: int(size) * 1024 for name, size in re.findall(r"(\w+):\s+(\d+) kB", Path(path).read_text())}


def machine_cpu() -> float:
    """The CPU time of all programs until now, without interrupts."""
    return sum(map(int, Path("/proc/stat").read_text().split()[1:4])) / os.sysconf("SC_CLK_TCK")


class Monitor:
    """Samples inside a `with` block. `limit` is for the anonymous memory of all processes together, in bytes."""

    def __init__(self, cluster: Cluster, agents: list[str], limit: float) -> None:
        self.cluster, self.agents, self.limit = cluster, agents, limit
        self.phase = "starting"
        self.served: Callable[[], dict[str, int]] = dict
        # By address. A server that was replaced keeps its last values.
        self.cpu_times: dict[str, float] = {}
        self.peaks: dict[str, int] = {}
        # The resident memory of the largest server in each sample, and the anonymous memory in the last one.
        self.resident: list[int] = []
        self.anonymous = 0
        # Why the run cannot go on.
        self.failure = ""
        self.lock = threading.Lock()
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self) -> Self:
        self.sample()
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        self.thread.join()

    def run(self) -> None:
        begun = shown = time.monotonic()
        while not self.failure and not self.ended.wait(SAMPLE_SECONDS):
            total = self.sample()
            if time.monotonic() - shown >= PROGRESS_SECONDS:
                shown = time.monotonic()
                usage = f"{self.cpu() + self.cpu(agents=True):.0f} s of CPU, {megabytes(total)}"
                served = "".join(f"; {count:,} {name}" for name, count in self.served().items())
                progress(f"{self.cluster.name}: {shown - begun:.0f} s, {self.phase}: {usage}{served}")

    def sample(self) -> int:
        """Returns the anonymous memory of all processes. The kernel can reclaim the rest."""
        processes = dict(self.cluster.processes)
        total = resident = anonymous = 0
        with self.lock:
            for address, process in processes.items():
                # A process that has just ended has no memory.
                with contextlib.suppress(OSError, KeyError):
                    self.cpu_times[address] = cpu_time(process.pid)
                    memory = memory_fields(f"/proc/{process.pid}/status")
                    self.peaks[address] = max(self.peaks.get(address, 0), memory["VmHWM"])
                    total += memory["RssAnon"]
                    if address not in self.agents:
                        resident = max(resident, memory["VmRSS"])
                        anonymous = max(anonymous, memory["RssAnon"])
            self.resident.append(resident)
            self.anonymous = anonymous
        available = memory_fields("/proc/meminfo")["MemAvailable"]
        if not self.failure and (total > self.limit or available < RESERVE_BYTES):
            cause = "more than --memory" if total > self.limit else f"and the machine had {megabytes(available)} left"
            self.failure = f"the harness stopped its processes, which took {megabytes(total)} together, {cause}"
            for process in processes.values():
                process.kill()
        return total

    def reset_memory(self) -> None:
        with self.lock:
            for process in self.cluster.processes.values():
                Path(f"/proc/{process.pid}/clear_refs").write_text("5")
            self.peaks.clear()
            self.resident.clear()
        self.sample()

    def cpu(self, agents: bool = False) -> float:
        """Of all servers, or of all agents."""
        with self.lock:
            return sum(seconds for address, seconds in self.cpu_times.items() if (address in self.agents) == agents)

    def peak(self, agents: bool = False) -> int:
        """Of the largest server, or the largest agent."""
        with self.lock:
            return max((size for address, size in self.peaks.items() if (address in self.agents) == agents), default=0)

    def check(self) -> None:
        if self.failure or self.ended.is_set():
            raise Failure(self.failure or "the run has ended")
        self.cluster.check_running()

    def sleep_until(self, moment: float) -> None:
        while (left := moment - time.monotonic()) > 0:
            time.sleep(min(left, SAMPLE_SECONDS))
            self.check()
