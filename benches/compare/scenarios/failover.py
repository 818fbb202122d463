"""The time without a write after the leader was killed, frozen, cut off or stopped."""

import contextlib
import itertools
import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness import faults
from harness.bench import Bench
from harness.cluster import Cluster
from harness.etcd import Etcd
from harness.report import duration
from harness.support import progress
from harness.zookeeper import ZooKeeper

# The pause between the starts of two writes, and the time after which one is given up, in seconds.
PAUSE, TIMEOUT = 0.01, 1


def run(bench: Bench) -> None:
    bench.report.note(
        "This benchmark measures how long writes stop when the leader of three servers fails. Each system has its "
        f"default timing, and ZooKeeper that of its sample configuration. Every {duration(PAUSE)}, a new connection "
        "sends a write to a follower. The table shows the longest gap between two acknowledgements: the median of "
        "the rounds, and in brackets the worst one. Each round has a new cluster. The leader is *killed* by SIGKILL, "
        "*frozen* by SIGSTOP, *cut off* by dropping its packets, or *stopped* by SIGTERM."
    )
    rows = []
    for name in [cluster.name for cluster in new_clusters(bench)]:
        times = {fault: [outage(bench, name, fault) for _ in range(bench.rounds)] for fault in faults.FAULTS}
        bench.report.figures[name] = times
        rows.append([name, *(f"{duration(statistics.median(each))} ({duration(max(each))})" for each in times.values())])
    bench.report.table(["", *faults.FAULTS], rows)


def new_clusters(bench: Bench) -> list[Cluster]:
    return [
        *bench.agents(["quorate", "baseline"], 3),
        bench.with_lease_reads(),
        *(Etcd(name, path, 3, bench.data) for name, path in bench.installed("etcd").items()),
        *(ZooKeeper(name, path, 3, bench.data) for name, path in bench.installed("ZooKeeper").items()),
        *bench.agents(["Consul"], 3),
    ]


def outage(bench: Bench, name: str, fault: str) -> float:
    cluster = next(cluster for cluster in new_clusters(bench) if cluster.name == name)
    with faults.marking(cluster), bench.running([cluster]):
        leader = cluster.leader()
        follower = next(server for server in cluster.servers if server != leader)
        with writing(cluster, follower) as writes:
            time.sleep(bench.seconds)
            await_new_write(cluster, writes)
            begun = max(acknowledged for _, acknowledged in list(writes))
            with faults.FAULTS[fault](cluster, leader):
                # A signal takes effect a moment after it was sent.
                time.sleep(5 * PAUSE)
                await_new_write(cluster, writes)
    times = sorted(acknowledged for _, acknowledged in writes if acknowledged >= begun)
    seconds = max(later - earlier for earlier, later in itertools.pairwise(times))
    progress(f"{name}, {fault}: no write for {duration(seconds)}")
    return seconds


@contextlib.contextmanager
def writing(cluster: Cluster, server: str) -> Iterator[list[tuple[float, float]]]:
    """Yields the times at which each successful write was sent and acknowledged. A write that hangs delays no other."""
    writes: list[tuple[float, float]] = []
    done = threading.Event()

    def write() -> None:
        sent = time.monotonic()
        with contextlib.suppress(OSError):
            cluster.write_once(server, TIMEOUT)
            writes.append((sent, time.monotonic()))

    def start_writes() -> None:
        while not done.wait(PAUSE):
            pool.submit(write)

    with ThreadPoolExecutor(2 * int(TIMEOUT / PAUSE)) as pool:
        starter = pool.submit(start_writes)
        try:
            yield writes
        finally:
            done.set()
            starter.result()


def await_new_write(cluster: Cluster, writes: list[tuple[float, float]]) -> None:
    now = time.monotonic()
    cluster.wait_for("a write", lambda: any(sent > now for sent, _ in list(writes)))
