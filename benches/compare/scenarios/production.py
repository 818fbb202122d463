"""Three servers and a client agent, with access control and gossip encryption."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from harness import catalog
from harness.agents import Agents
from harness.bench import Bench, Rounds
from harness.keys import KEYS, VALUE_BYTES
from harness.load import Load, Result
from harness.report import ratio

INSTANCES, NODES = 2_000, 500
FILTER = f"a filter that picks one of {INSTANCES:,} instances, 8 clients"
ALONE = "one client's write, alone"


def one_writer(cluster: Agents) -> Load:
    return replace(cluster.writes(KEYS, VALUE_BYTES), clients=1)


# The name of each case, the figure that counts, and its load.
CASES: list[tuple[str, str, Callable[[Agents], Load]]] = [
    ("write at the leader", "cpu", lambda c: c.writes(KEYS, VALUE_BYTES)),
    ("write through the agent", "cpu", lambda c: c.writes(KEYS, VALUE_BYTES, c.client_agent)),
    ("read at the leader", "cpu", lambda c: c.default_reads(KEYS)),
    ("read through the agent", "cpu", lambda c: c.default_reads(KEYS, c.client_agent)),
    ("one client's read at the leader", "p50", lambda c: replace(c.default_reads(KEYS), clients=1)),
    (FILTER, "cpu", lambda c: catalog.filters(c, INSTANCES, 8)),
    (ALONE, "p50", one_writer),
]

# What runs at the leader while one client writes.
READERS: dict[str, Callable[[Agents], Load]] = {
    "16 such filters": lambda c: catalog.filters(c, INSTANCES, 16),
    "16 DNS queries for that service": lambda c: c.dns("A", [f"{catalog.LARGE}.service.consul"], 16),
}


def run(bench: Bench) -> None:
    bench.report.note(
        "The cluster has three servers and a client agent, with encryption and ACLs that deny by default. The token's "
        "policy has about 100 rules. The CPU time is that of all four processes, for each operation. There are 64 "
        f"clients unless the row says otherwise. Values have {VALUE_BYTES} bytes and are read in the default "
        f"consistency mode. The service instances are spread over {NODES} nodes. Each filtered query has a different "
        "filter, so no response can be reused."
    )
    clusters = bench.agents(["quorate", "baseline", "Consul"], 3, secure=True, client_agent=True)
    clusters.insert(1, bench.with_lease_reads(secure=True, client_agent=True))
    with bench.running(clusters):
        for cluster in clusters:
            bench.fill(cluster, "keys", cluster.writes(KEYS, VALUE_BYTES))
            catalog.register(bench, cluster, catalog.large_service(INSTANCES, NODES))
            bench.warm_up(cluster, "write", cluster.writes(KEYS, VALUE_BYTES))
        figures = {case: (figure, bench.compare(clusters, case, load)) for case, figure, load in CASES}
        beside = {readers: write_beside(bench, clusters, readers) for readers in READERS}

    figures |= {f"the same beside {readers}": ("p50", systems) for readers, systems in beside.items()}
    names = [cluster.name for cluster in clusters]
    factors = [pair for pair in [("quorate", "baseline"), ("Consul", "quorate")] if set(pair) <= set(names)]
    rows = [
        [
            case,
            "CPU time" if figure == "cpu" else "median time",
            *(rounds.cell(figure) for rounds in systems.values()),
            *(ratio(systems[above].median(figure), systems[below].median(figure)) for above, below in factors),
        ]
        for case, (figure, systems) in figures.items()
    ]
    bench.report.table(["", "figure", *names, *(" / ".join(pair) for pair in factors)], rows)

    _, alone = figures[ALONE]
    slowdowns = [
        [f"beside {readers}", *(ratio(systems[name].median("p50"), alone[name].median("p50")) for name in names)]
        for readers, systems in beside.items()
    ]
    bench.report.table(["one client's write, divided by its time alone", *names], slowdowns)


def write_beside(bench: Bench, clusters: Sequence[Agents], readers: str) -> dict[str, Rounds]:
    def measure(cluster: Agents) -> Result:
        writer = one_writer(cluster)
        with bench.beside(cluster, readers, READERS[readers](cluster)):
            return bench.measure(cluster, f"one client's write beside {readers}", writer)

    return bench.in_turn(clusters, measure)
