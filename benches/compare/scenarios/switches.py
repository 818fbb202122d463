"""What one client's request costs three servers in context switches and system calls."""

import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from harness.agents import Agents
from harness.bench import Bench
from harness.keys import KEYS, VALUE_BYTES
from harness.load import Load

SIZES = {"operations": 3_000}
CASES: dict[str, Callable[[Agents], Load]] = {
    "write": lambda cluster: replace(cluster.writes(KEYS, VALUE_BYTES), clients=1),
    "default read": lambda cluster: replace(cluster.default_reads(KEYS), clients=1),
}


def run(bench: Bench) -> None:
    bench.report.note(
        "One client asks the leader of three servers. A switch is a thread that goes to sleep. The system calls are "
        "counted by strace, in a run of their own."
    )
    rows = []
    with bench.running([*bench.agents(["quorate", "baseline", "Consul"], 3), bench.with_lease_reads()]) as clusters:
        for cluster in clusters:
            bench.fill(cluster, "keys", cluster.writes(KEYS, VALUE_BYTES))
        for case, load in CASES.items():
            times = bench.compare(clusters, case, load)
            for cluster in clusters:
                counted = replace(load(cluster), count=bench.sizes["operations"])
                counts = [*switches(bench, cluster, case, counted), system_calls(bench, cluster, case, counted)]
                rows.append([case, cluster.name, times[cluster.name].cell("p50"), *counts])
    bench.report.table(["", "", "median time", "switches", "of these on the leader", "system calls"], rows)


def sleeps(pid: int) -> int:
    status = "".join(path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/status"))
    return sum(map(int, re.findall(r"^voluntary_ctxt_switches:\s*(\d+)", status, re.MULTILINE)))


def switches(bench: Bench, cluster: Agents, case: str, load: Load) -> list[str]:
    leader = cluster.leader()
    before = {server: sleeps(process.pid) for server, process in cluster.processes.items()}
    served = bench.run(cluster, case, load).checked().served
    each = {server: (sleeps(process.pid) - before[server]) / served for server, process in cluster.processes.items()}
    return [f"{sum(each.values()):.1f}", f"{each[leader]:.1f}"]


def system_calls(bench: Bench, cluster: Agents, case: str, load: Load) -> str:
    if not shutil.which("strace"):
        return "no strace"
    summary = cluster.directory / "strace"
    targets = [f"--attach={process.pid}" for process in cluster.processes.values()]
    with subprocess.Popen(["strace", "-qfc", "-U", "calls,name", "-o", str(summary), *targets]) as strace:
        try:
            # It does not say when it has attached.
            time.sleep(0.5)
            served = bench.run(cluster, case, load).checked().served
        finally:
            strace.send_signal(signal.SIGINT)
    total = re.search(r"(\d+) total", summary.read_text())
    return f"{int(total[1]) / served:.1f}" if total else "not allowed"
