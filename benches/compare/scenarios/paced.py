"""What three servers spend on one request at the rate of a real cluster, where nothing is batched, and on an idle second."""

import shutil
import statistics
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace

from harness import plot
from harness.bench import Bench
from harness.cluster import Cluster
from harness.etcd import Etcd
from harness.floor import Floor
from harness.keys import KEYS, VALUE_BYTES
from harness.load import Load, Result
from harness.report import duration, machine, ratio
from harness.support import Failure, progress
from harness.zookeeper import ZooKeeper
from scenarios.stores import JVM_WARM_UP

SIZES = {"rate": 250}
# The sessions of routine renewals, which are those of one round, and their connections.
SESSIONS, CONNECTIONS = 500, 50
WRITE, RENEWAL, IDLE, FLOOR = "write", "routine renewal", "idle second", "floor"
# The load of each operation, and the factor for the time of its warm-up.
OPERATIONS: dict[str, tuple[Callable[[Cluster], Load], float]] = {
    WRITE: (lambda cluster: cluster.writes(KEYS, VALUE_BYTES), 1),
    "read": (lambda cluster: cluster.reads(KEYS), 0.5),
    RENEWAL: (lambda cluster: cluster.routine_renewals(SESSIONS), 0.25),
    "repeated renewal": (lambda cluster: cluster.renewals(), 0.25),
}
RATIOS = [("quorate", "baseline"), ("etcd", "quorate"), ("quorate", FLOOR)]
# Requests a second in the warm-up with one client.
WARM_UP_RATE = 1_000
# The report names a system that serves less than this share of the rate.
KEPT_PACE = 0.9


@dataclass(frozen=True)
class Cost:
    """Of all servers, for one request or one idle second."""

    cpu: float
    switches: float


# The cost in each round, by the operation and the system.
Figures = dict[str, dict[str, list[Cost]]]

# The fields of a cost.
COLUMNS = {
    "cpu": plot.Column("CPU time", "less is better", duration),
    "switches": plot.Column("Context switches", "less is better", "{:,.1f}".format),
}


def run(bench: Bench) -> None:
    bench.report.note(
        "This benchmark measures what a request costs when it arrives alone, so that the servers cannot batch it with "
        f"others. One client sends {bench.sizes['rate']:,} requests per second to the leader of three servers. The CPU "
        "time and the context switches are sums over all threads of all servers. They include the servers' background "
        "work, such as heartbeats. All systems use their default timeouts.\n\n"
        f"- A *write* stores {VALUE_BYTES} bytes in one of {len(KEYS):,} keys.\n"
        "- A *read* is linearizable. In ZooKeeper it is `sync` and `getData`, which is weaker, because it skips the "
        "quorum.\n"
        "- A *renewal* extends a session in quorate and Consul, and a lease in etcd, on a stream that stays open. In "
        f"ZooKeeper it is a ping. *Routine* renewals come from {CONNECTIONS} clients. In quorate and Consul, they are for "
        f"{SESSIONS} sessions that have used half of their TTL. *Repeated* renewals come from one client, for one session.\n"
        "- In an *idle second*, no client is connected.\n\n"
        "The *floor* is a small C program that shows the least that a write can cost. Each of its three servers "
        "receives the write, appends it to a file, syncs the file and answers."
    )
    stores: list[Cluster] = [*bench.agents(["quorate", "baseline", "Consul"], 3)]
    stores += [Etcd(name, path, 3, bench.data) for name, path in bench.installed("etcd").items()]
    stores += [ZooKeeper(name, path, 3, bench.data) for name, path in bench.installed("ZooKeeper").items()]
    floors = [Floor(FLOOR, compiler, 3, bench.data)] if (compiler := shutil.which("cc")) else []
    if not floors:
        bench.report.note("The floor is left out, because `cc` was not found.")
    with bench.running([*stores, *floors]) as clusters:
        for cluster in stores:
            bench.fill(cluster, "keys", cluster.creations(KEYS, VALUE_BYTES))
            for operation in OPERATIONS:
                warm_up(bench, cluster, operation, alone=False)
        figures: Figures = {}
        for operation in OPERATIONS:
            for cluster in stores:
                warm_up(bench, cluster, operation, alone=True)
            figures[operation] = measure(bench, clusters if operation == WRITE else stores, operation)
        figures[IDLE] = measure_idle(bench, stores)
    for operation, systems in figures.items():
        bench.report.figures[operation] = {name: [asdict(cost) for cost in costs] for name, costs in systems.items()}
    tabulate(bench, figures)
    draw(bench, figures)


def paced(cluster: Cluster, operation: str, rate: int) -> Load:
    make_load, _ = OPERATIONS[operation]
    return replace(make_load(cluster), clients=CONNECTIONS if operation == RENEWAL else 1, rate=rate)


def warm_up(bench: Bench, cluster: Cluster, operation: str, alone: bool) -> None:
    """At the measured rate, the JVM would need minutes to compile its code.

    So many clients first make the code hot. Later, one fast client takes the branches of a request that arrives alone.
    """
    progress(f"{cluster.name}: {operation}: warming up")
    make_load, factor = OPERATIONS[operation]
    factor *= JVM_WARM_UP if isinstance(cluster, ZooKeeper) else 1
    if alone:
        bench.warm_up(cluster, f"{operation}, paced", paced(cluster, operation, WARM_UP_RATE), factor / 2)
    else:
        bench.warm_up(cluster, operation, make_load(cluster), factor)
    cluster.rest()


def switches_since(cluster: Cluster, before: dict[int, int]) -> int:
    """A thread that has ended meanwhile is not counted."""
    return sum(count - before.get(thread, 0) for thread, count in cluster.switches().items())


def measure(bench: Bench, clusters: Sequence[Cluster], operation: str) -> dict[str, list[Cost]]:
    rate = bench.sizes["rate"]
    costs: dict[str, list[Cost]] = {cluster.name: [] for cluster in clusters}

    def one_round(cluster: Cluster) -> Result:
        # This asks the servers for their leader, which must not count.
        load = paced(cluster, operation, rate)
        before = cluster.switches()
        result = bench.measure(cluster, operation, load)
        if not result.served:
            raise Failure(f"{cluster.name} served no {operation}: {result.examples}")
        costs[cluster.name].append(Cost(result.cpu, switches_since(cluster, before) / result.served))
        return result

    for name, rounds in bench.in_turn(clusters, one_round).items():
        if (served := rounds.median("rate")) < KEPT_PACE * rate:
            bench.report.note(f'**{name} served only {served:,.0f} requests per second in the row "{operation}".**')
    return costs


def measure_idle(bench: Bench, clusters: Sequence[Cluster]) -> dict[str, list[Cost]]:
    """All systems are idle at once, so they need not take turns."""
    progress("measuring idle servers")
    costs: dict[str, list[Cost]] = {cluster.name: [] for cluster in clusters}
    for _ in range(bench.rounds):
        before = {cluster: (cluster.switches(), cluster.cpu(), time.monotonic()) for cluster in clusters}
        time.sleep(bench.seconds)
        for cluster, (switches, cpu, begun) in before.items():
            seconds = time.monotonic() - begun
            costs[cluster.name].append(Cost((cluster.cpu() - cpu) / seconds, switches_since(cluster, switches) / seconds))
    return costs


def median(costs: Sequence[Cost], figure: str) -> float:
    return float(statistics.median(getattr(cost, figure) for cost in costs))


def tabulate(bench: Bench, figures: Figures) -> None:
    names = list(figures[WRITE])
    pairs = [pair for pair in RATIOS if set(pair) <= set(names)]
    for figure, column in COLUMNS.items():
        rows = []
        for operation, systems in figures.items():
            values = {name: median(costs, figure) for name, costs in systems.items()}
            cells = [column.label(values[name]) if name in values else "" for name in names]
            factors = [ratio(values[above], values[below]) if below in values else "" for above, below in pairs]
            rows.append([operation, *cells, *factors])
        bench.report.table([column.title, *names, *(" / ".join(pair) for pair in pairs)], rows)


def draw(bench: Bench, figures: Figures) -> None:
    rows = []
    for operation, systems in figures.items():
        shown = {name: costs for name, costs in systems.items() if name != "baseline"}
        values = {name: [median(costs, figure) for figure in COLUMNS] for name, costs in shown.items()}
        rows.append(plot.Row(f"One {operation}", values))
    notes = [
        ", ".join(version for name, version in bench.report.versions.items() if name not in ("baseline", FLOOR)) + ".",
        f"Servers and the client share {machine()}.",
        f"Median of {bench.rounds} round(s). Each chart has its own scale.",
        "The floor only receives, writes, syncs and answers. ZooKeeper's read contacts no quorum.",
    ]
    title = f"Three durable servers, one client, {bench.sizes['rate']:,} requests per second"
    svg = plot.bar_charts(title, list(COLUMNS.values()), rows, notes, highlight="quorate")
    (bench.report.directory / "paced.svg").write_text(svg)
    bench.report.note("![The CPU time and the context switches of the tables as bars](paced.svg)")
