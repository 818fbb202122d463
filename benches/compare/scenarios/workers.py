"""How the rate of expensive reads grows with the number of worker threads."""

import statistics

from harness import catalog
from harness.agents import Agents
from harness.bench import Bench
from harness.report import ratio

INSTANCES, NODES, CLIENTS = 2_000, 500, 16


def run(bench: Bench) -> None:
    bench.report.note(
        f"One server with default deny. {CLIENTS} clients send filters that pick one of {INSTANCES:,} instances, "
        "and no filter repeats. On two cores, the generator's share bounds the gain."
    )
    program = bench.installed("quorate")["quorate"]
    clusters = [
        Agents(f"{n} worker(s)", program, 1, bench.data, secure=True, settings={"performance": {"worker_threads": n}})
        for n in (1, 2)
    ]
    with bench.running(clusters):
        for cluster in clusters:
            catalog.register(bench, cluster, catalog.large_service(INSTANCES, NODES))
        systems = bench.compare(clusters, "filter", lambda cluster: catalog.filters(cluster, INSTANCES, CLIENTS))
    rows = []
    for name, rounds in systems.items():
        rate, first = rounds.median("rate"), systems[clusters[0].name].median("rate")
        server = statistics.median(result.server_cpu / result.seconds for result in rounds.results)
        generator = statistics.median(result.generator_cpu / result.seconds for result in rounds.results)
        times = [rounds.cell(figure) for figure in ("p50", "cpu")]
        rows.append([name, f"{rate:,.0f}", ratio(rate, first), *times, f"{server:.2f}", f"{generator:.2f}"])
    bench.report.table(["", "per second", "gain", "p50", "CPU for each", "cores: server", "cores: generator"], rows)
