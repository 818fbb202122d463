"""A large catalog with many watchers and a steady stream of check changes."""

import time
from dataclasses import replace

from harness import catalog
from harness.agents import Agents
from harness.bench import Bench
from harness.report import duration, megabytes
from harness.support import progress

SERVICES, NODES, RATE = 10_000, 5_000, 500
MEMORY_SAMPLES = 2


def run(bench: Bench) -> None:
    bench.report.note(
        "This benchmark shows whether three servers keep up with steady changes to a large service catalog. The "
        f"catalog has {SERVICES:,} services with 10 instances each, on {NODES:,} nodes. Clients send the leader {RATE} "
        "changes of health checks per second.\n\n"
        "Each service has one *watcher*, a client that waits for changes with blocking queries to "
        "`/v1/health/service`. The watchers are spread over all servers. The *delay* is the time from sending a "
        "change until the watcher receives it."
    )
    with bench.running(bench.agents(["quorate"], 3)) as (cluster,):
        instances = catalog.small_services(SERVICES, NODES)
        first_term = cluster.term()
        catalog.register(bench, cluster, instances)
        paths = [f"/v1/health/service/web-{service}" for service in range(SERVICES)]
        watchers = cluster.http(paths, protocol="watch", clients=SERVICES)
        watchers = replace(watchers, addresses=[f"{server}:8500" for server in cluster.servers])
        changes = catalog.flips(cluster, instances[::10], rate=RATE, clients=RATE, seconds=bench.seconds)
        progress(f"connecting {SERVICES:,} watchers")
        with bench.beside(cluster, "watchers", watchers) as watched:
            cluster.rest()
            term, leader = cluster.term(), cluster.leader()
            with bench.beside(cluster, "check changes", changes) as changed:
                memory = sample_memory(cluster, bench.seconds)
            cluster.rest()
            elections = cluster.term() - term

    bench.report.figures |= {"elections": elections, "elections_in_setup": term - first_term, "memory": memory}
    writes, answers = changed.result, watched.result
    largest = [megabytes(max(sizes)) for sizes in memory.values()]
    rows = [
        ["leader elections under load", str(elections)],
        ["leader elections during setup", str(term - first_term)],
        ["changes acknowledged", f"{writes.served:,} ({writes.rate:,.0f}/s)"],
        ["changes that failed; changes unsent for lack of a connection", f"{writes.failed:,}; {writes.unsent:,}"],
        ["latency of a change: p50, p99", f"{duration(writes.p50)}, {duration(writes.p99)}"],
        ["changes that reached their watcher", f"{answers.served:,}"],
        ["responses to watchers; errors", f"{answers.wakes:,}; {answers.failed:,}"],
        ["delay: p50, p99, longest", ", ".join(map(duration, (answers.p50, answers.p99, answers.longest)))],
        ["CPU of all servers", f"{writes.server_cpu / writes.seconds:.2f} cores"],
        ["resident memory of the largest server: at the start, at the end", f"{largest[0]}, {largest[-1]}"],
    ]
    bench.report.table(["", "quorate"], rows)
    roles = ["leader" if server == leader else "follower" for server in cluster.servers]
    samples = [[f"{second:g} s", *map(megabytes, sizes)] for second, sizes in memory.items()]
    bench.report.table(["resident memory after", *roles], samples)


def sample_memory(cluster: Agents, seconds: float) -> dict[float, list[int]]:
    begun, samples = time.monotonic(), {}
    for number in range(MEMORY_SAMPLES + 1):
        second = round(seconds * number / MEMORY_SAMPLES, 2)
        time.sleep(max(0, begun + second - time.monotonic()))
        samples[second] = cluster.memory()
        progress(f"{second:g} of {seconds:g} s: {', '.join(map(megabytes, samples[second]))}")
    return samples
