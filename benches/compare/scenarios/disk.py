"""The size of the checkpoint while the same 10 MB of keys are overwritten."""

import contextlib
import os
import time
from dataclasses import replace
from pathlib import Path

from harness.agents import Agents
from harness.bench import Bench
from harness.keys import keys
from harness.report import megabytes
from harness.support import progress

STORED_BYTES = 10_000_000
VALUE_SIZES = (256, 10_000, 250_000)


def run(bench: Bench) -> None:
    bench.report.note(
        f"One server. 16 clients overwrite {megabytes(STORED_BYTES)} of values with random bytes. The sizes are the "
        "allocated blocks, sampled ten times a second. A checkpoint also holds the history of the keys."
    )
    rows = []
    for value_bytes in VALUE_SIZES:
        for cluster in bench.agents(["quorate", "baseline"], 1):
            with bench.running([cluster]):
                rows.append(overwrite(bench, cluster, value_bytes))
    head = ["bytes of a value", "", "written", "checkpoint: largest", "checkpoint: last", "data directory: largest"]
    bench.report.table(head, rows)


def disk_use(directory: Path) -> int:
    total = 0
    for folder, _, files in os.walk(directory):
        for file in files:
            # The server removes files meanwhile.
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(os.path.join(folder, file)).st_blocks * 512
    return total


def overwrite(bench: Bench, cluster: Agents, value_bytes: int) -> list[str]:
    data, case = cluster.directory / cluster.leader(), f"values of {value_bytes:,} bytes"
    writes = cluster.writes(keys(STORED_BYTES // value_bytes), value_bytes)
    bench.fill(cluster, case, writes)
    progress(f"{cluster.name}: overwriting them for {bench.seconds:g} s")
    checkpoint, whole = [], []
    with bench.beside(cluster, case, replace(writes, clients=16)) as written:
        end = time.monotonic() + bench.seconds
        while True:
            checkpoint.append(disk_use(data / "raft/checkpoint"))
            whole.append(disk_use(data))
            if time.monotonic() >= end:
                break
            time.sleep(0.1)
    bench.report.figures[f"{cluster.name}, {case}"] = {"checkpoint": checkpoint, "data_directory": whole}
    sizes = (written.result.served * value_bytes, max(checkpoint), checkpoint[-1], max(whole))
    return [f"{value_bytes:,}", cluster.name, *map(megabytes, sizes)]
