"""The CPU time that the servers of two builds need for a write and for a read."""

import statistics
from collections.abc import Callable, Sequence
from dataclasses import replace

from harness.agents import Agents
from harness.bench import Bench
from harness.keys import VALUE_BYTES, keys
from harness.load import Load
from harness.report import spread
from harness.support import Failure, progress

SIZES = {"servers": 1, "clients": 64, "keys": 1_000, "bursts": 10, "operations": 5_000}


def run(bench: Bench) -> None:
    sizes = bench.sizes
    bench.report.note(
        f"Each build has {sizes['servers']} server(s), and each round starts new ones. Both run at once, and get "
        f"{sizes['bursts']} bursts in turn. A burst ends after {sizes['operations']:,} operations, or when its time is "
        f"over. {sizes['clients']} clients ask the leader for {sizes['keys']:,} keys of {VALUE_BYTES} bytes, "
        "and read with `?consistent`. The CPU time is that of all servers, for each operation."
    )
    if "baseline" not in bench.programs:
        bench.report.note("Without `--baseline`, the build is compared with itself. So the ratios show the noise.")
        bench.programs["baseline"] = bench.programs["quorate"]
    if not bench.programs["baseline"]:
        raise Failure("--baseline is not a program")
    names = keys(sizes["keys"])
    loads: dict[str, Callable[[Agents], Load]] = {
        "write": lambda cluster: cluster.writes(names, VALUE_BYTES),
        "read": lambda cluster: cluster.reads(names),
    }
    costs: dict[str, list[dict[str, float]]] = {case: [] for case in loads}
    bench.report.figures["cpu"] = costs
    for number in range(bench.rounds):
        progress(f"round {number + 1} of {bench.rounds}")
        # Each build goes first in half of the rounds, so that the order favours neither.
        builds = ["baseline", "quorate"][:: -1 if number % 2 else 1]
        with bench.running(bench.agents(builds, sizes["servers"])) as clusters:
            for cluster in clusters:
                bench.fill(cluster, "keys", cluster.writes(names, VALUE_BYTES))
            for case, load in loads.items():
                costs[case].append(bursts(bench, clusters, case, load))

    rows = []
    for case, rounds in costs.items():
        medians = [statistics.median(cost[name] for cost in rounds) for name in ("baseline", "quorate")]
        factor = spread([(cost["quorate"], cost["baseline"]) for cost in rounds])
        rows.append([case, *(f"{median * 1e6:.1f} µs" for median in medians), factor])
    bench.report.table(["CPU time for a", "baseline", "quorate", "quorate / baseline (lowest to highest)"], rows)


def bursts(bench: Bench, clusters: Sequence[Agents], case: str, load: Callable[[Agents], Load]) -> dict[str, float]:
    """Each build's CPU time for one operation. It includes work that a server defers until after a burst."""
    clients, count = bench.sizes["clients"], bench.sizes["operations"]
    loads = {c: replace(load(c), clients=clients, count=count, seconds=bench.seconds) for c in clusters}
    served = dict.fromkeys(clusters, 0)
    before = {cluster: cluster.cpu() for cluster in clusters}
    for number in range(bench.sizes["bursts"]):
        for cluster in clusters[:: -1 if number % 2 else 1]:
            served[cluster] += bench.run(cluster, case, loads[cluster]).checked().served
    for cluster in clusters:
        cluster.rest()
    return {cluster.name: (cluster.cpu() - before[cluster]) / served[cluster] for cluster in clusters}
