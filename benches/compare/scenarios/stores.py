"""Reads and writes of keys in quorate, Consul, etcd and ZooKeeper."""

from harness import plot
from harness.bench import Bench, Rounds
from harness.cluster import Cluster
from harness.etcd import Etcd
from harness.keys import KEYS, VALUE_BYTES
from harness.report import duration, machine
from harness.support import progress
from harness.zookeeper import ZooKeeper

SIZES = {1: "one server", 3: "three servers"}
# How many times longer the JVM warms up, because it compiles while it runs.
JVM_WARM_UP = 8
LOCAL_READ = "read without `sync`"

# The rounds of each system, by the size of the cluster and the operation.
Figures = dict[tuple[int, str], dict[str, Rounds]]


def run(bench: Bench) -> None:
    bench.report.note(
        f"64 clients, all connected to the leader, read or write {len(KEYS):,} keys with values of {VALUE_BYTES} "
        "bytes. The CPU time is that of all servers. quorate and Consul get `?consistent` reads, over one HTTP/1.1 "
        "connection for each client. etcd gets linearizable reads, over one gRPC connection for all. ZooKeeper has a "
        "session for each client, and its read is `sync` and `getData`, sent together. That is ZooKeeper's strongest "
        "read, but it contacts no quorum, so it is not linearizable. A read without `sync` can be stale."
    )
    figures: Figures = {}
    for size in SIZES:
        figures |= measure(bench, size)
    tabulate(bench, figures)
    draw(bench, figures)


def measure(bench: Bench, size: int) -> Figures:
    clusters: list[Cluster] = [*bench.agents(["quorate", "baseline", "Consul"], size)]
    clusters += [Etcd(name, path, size, bench.data) for name, path in bench.installed("etcd").items()]
    ensembles = [ZooKeeper(name, path, size, bench.data) for name, path in bench.installed("ZooKeeper").items()]
    clusters += ensembles
    with bench.running(clusters):
        for cluster in clusters:
            bench.fill(cluster, "keys", cluster.creations(KEYS, VALUE_BYTES))
            progress(f"{cluster.name}: warming up")
            factor = JVM_WARM_UP if cluster in ensembles else 1
            bench.warm_up(cluster, "write", cluster.writes(KEYS, VALUE_BYTES), factor)
            bench.warm_up(cluster, "read", cluster.reads(KEYS), factor / 2)
            cluster.rest()
        figures = {
            (size, "write"): bench.compare(clusters, f"write, {SIZES[size]}", lambda c: c.writes(KEYS, VALUE_BYTES)),
            (size, "read"): bench.compare(clusters, f"read, {SIZES[size]}", lambda c: c.reads(KEYS)),
        }
        if ensembles:
            case = f"{LOCAL_READ}, {SIZES[size]}"
            figures[size, LOCAL_READ] = bench.compare(ensembles, case, lambda c: c.local_reads(KEYS))
    return figures


def tabulate(bench: Bench, figures: Figures) -> None:
    rows = []
    for (size, operation), systems in figures.items():
        for name, rounds in systems.items():
            times = [duration(rounds.median(figure)) for figure in ("p50", "p99", "cpu")]
            rows.append([str(size), operation, name, f"{rounds.median('rate'):,.0f}", *times, f"{rounds.failed:,}"])
    head = ["servers", "operation", "system", "per second", "p50", "p99", "servers' CPU for each", "errors"]
    bench.report.table(head, rows)


def draw(bench: Bench, figures: Figures) -> None:
    columns = {
        "rate": plot.Column("Operations a second", "more is better", lambda rate: f"{rate:,.0f}"),
        "p99": plot.Column("Latency, p99", "less is better", duration),
        "cpu": plot.Column("Servers' CPU time for each", "less is better", duration),
    }
    rows = []
    for (size, operation), systems in figures.items():
        if operation == LOCAL_READ:
            continue
        shown = {name: rounds for name, rounds in systems.items() if name != "baseline"}
        errors = "".join(f"; {name}: {rounds.failed:,} errors" for name, rounds in shown.items() if rounds.failed)
        values = {name: [rounds.median(figure) for figure in columns] for name, rounds in shown.items()}
        rows.append(plot.Row(f"{operation.capitalize()}s, {SIZES[size]}{errors}", values))
    notes = [
        ", ".join(version for name, version in bench.report.versions.items() if name != "baseline") + ".",
        f"Servers and clients share {machine()}. Median of {bench.rounds} round(s). Each chart has its own scale.",
        "Each system gets its strongest read. In ZooKeeper that is sync and getData, which asks no majority.",
    ]
    title = f"Durable servers, 64 clients, values of {VALUE_BYTES} bytes"
    svg = plot.bar_charts(title, list(columns.values()), rows, notes, highlight="quorate")
    (bench.report.directory / "stores.svg").write_text(svg)
    bench.report.note("![The rate, p99 and CPU time of the table as bars](stores.svg)")
