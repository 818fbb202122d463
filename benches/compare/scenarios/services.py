"""What reading, registering and watching services costs, beside Consul."""

import contextlib
import statistics
import time
from collections import defaultdict
from dataclasses import replace

from harness.agents import Agents
from harness.bench import Bench, Rounds
from harness.catalog import node_address
from harness.load import Load, Result
from harness.report import duration, ratio

SIZES = {"services": 100, "registrations": 500, "queries": 5_000, "catalog": 5_000, "watched": 1_000, "changes": 400}
DNS_CLIENTS = 100

# The results of all rounds, by the case and the system.
Figures = defaultdict[str, defaultdict[str, Rounds]]


def run(bench: Bench) -> None:
    bench.report.note(
        "The systems run one after the other, each as one server with the same data. The cost is the server's CPU "
        f"time for each operation, or its memory. HTTP reads have 64 clients, and DNS has {DNS_CLIENTS}. To measure "
        "watches, one client keeps changing a health check without waiting for the watcher, so one response to the "
        "watcher can cover several changes."
    )
    costs: Figures = defaultdict(lambda: defaultdict(lambda: Rounds([])))
    watchers: Figures = defaultdict(lambda: defaultdict(lambda: Rounds([])))
    memory: defaultdict[str, list[float]] = defaultdict(list)
    bench.report.figures["memory_of_a_query"] = memory
    for name, program in [*bench.installed("quorate", "baseline", "Consul").items()] * bench.rounds:
        with bench.running([Agents(name, program, 1, bench.data)]) as (cluster,):
            for case, load in reads(bench, cluster).items():
                costs[case][name].results.append(bench.measure(cluster, case, load))
            case = "register a service with a check, one client"
            costs[case][name].results.append(register(bench, cluster, case))
        # After a load, a server can have free memory that hides what the queries take.
        with bench.running([Agents(name, program, 1, bench.data)]) as (cluster,):
            memory[name].append(memory_of_a_query(bench, cluster))
        with bench.running([Agents(name, program, 1, bench.data)]) as (cluster,):
            change_checks(bench, cluster, costs, watchers)
    tabulate(bench, costs, watchers, {name: statistics.median(sizes) for name, sizes in memory.items()})


def instance(service: int, node: int, status: str = "passing", output: str = "") -> dict[str, object]:
    name = f"web{service}-{node}"
    return {
        "Node": f"node{node}",
        "Address": node_address(node),
        "Service": {"ID": name, "Service": f"web{service}", "Port": 80},
        "Check": {"CheckID": name, "Name": "answers", "ServiceID": name, "Status": status, "Output": output},
    }


def fill(bench: Bench, cluster: Agents, instances: list[dict[str, object]]) -> None:
    bench.fill(cluster, f"{len(instances):,} instances", cluster.puts("/v1/catalog/register", instances, clients=32))
    cluster.rest()


def watch(cluster: Agents, services: range, clients: int) -> Load:
    return cluster.http([f"/v1/health/service/web{service}" for service in services], protocol="watch", clients=clients)


def reads(bench: Bench, cluster: Agents) -> dict[str, Load]:
    """Stores services of ten instances on 100 nodes, and returns the load of each case."""
    count = bench.sizes["services"]
    fill(bench, cluster, [instance(service, (service + n) % 100) for service in range(count) for n in range(10)])
    names = [f"web{service}.service.consul" for service in range(count)]
    return {
        "`health/service` of 10 instances": cluster.http(["/v1/health/service/web0"], expect="web0"),
        "the same, if no request is repeated": cluster.http(["/v1/health/service/web0?n={n}"], expect="web0"),
        f"`catalog/services` of {count * 10:,} instances": cluster.http(["/v1/catalog/services"], expect="web0"),
        f"DNS: A for one of {count:,} services with 10 instances": cluster.dns("A", names, DNS_CLIENTS),
        "DNS: SRV for the same": cluster.dns("SRV", names, DNS_CLIENTS),
    }


def register(bench: Bench, cluster: Agents, case: str) -> Result:
    """Lasts until the catalog has the services, because Consul's agent syncs them after its response."""
    count, server = bench.sizes["registrations"], cluster.leader()
    bodies = [{"Name": f"own{n}", "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}} for n in range(count)]

    def synced() -> bool:
        names: list[str] = list(cluster.call(server, "GET", "/v1/catalog/services"))
        return sum(name.startswith("own") for name in names) == count

    result = bench.run(cluster, case, cluster.puts("/v1/agent/service/register", bodies, clients=1, count=count))
    result.checked()
    cpu, begun = cluster.cpu(), time.monotonic()
    cluster.wait_for("the services in the catalog", synced)
    seconds, cpu = time.monotonic() - begun, cluster.cpu() - cpu
    return replace(result, seconds=result.seconds + seconds, server_cpu=result.server_cpu + cpu)


def memory_of_a_query(bench: Bench, cluster: Agents) -> float:
    services, queries = range(bench.sizes["services"]), bench.sizes["queries"]
    fill(bench, cluster, [instance(service, node) for service in services for node in range(10)])
    before = sum(cluster.memory())
    with bench.beside(cluster, "waiting queries", watch(cluster, services, queries)):
        cluster.rest()
        return (sum(cluster.memory()) - before) / queries


def change_checks(bench: Bench, cluster: Agents, costs: Figures, watchers: Figures) -> None:
    """Each node has five services. The check of the first service changes, while clients watch others, too."""
    services, changes = bench.sizes["catalog"], bench.sizes["changes"]
    fill(bench, cluster, [instance(service, service // 5) for service in range(services)])
    flips = cluster.puts("/v1/catalog/register", [instance(0, 0, "{flip}", "{stamp}")], clients=1, count=changes)
    for watched in sorted({1, bench.sizes["watched"]}):
        case = f"a check changes among {services:,} services, {watched:,} watched"
        loads = {f"its watcher, {watched:,} watched": watch(cluster, range(1), 1)}
        if watched > 1:
            loads[f"the other {watched - 1:,} watchers"] = watch(cluster, range(1, watched), watched - 1)
        with contextlib.ExitStack() as stack:
            runs = {who: stack.enter_context(bench.beside(cluster, who, load)) for who, load in loads.items()}
            cluster.rest()
            costs[case][cluster.name].results.append(bench.run(cluster, case, flips))
            cluster.rest()
        for who, background in runs.items():
            watchers[who][cluster.name].results.append(background.result)


def tabulate(bench: Bench, costs: Figures, watchers: Figures, memory: dict[str, float]) -> None:
    others = [name for name in memory if name != "quorate"]
    rows = []
    for case, systems in costs.items():
        cells = [cell for each in systems.values() for cell in (f"{each.median('rate'):,.0f}/s", each.cell("cpu"))]
        factors = [ratio(systems[name].median("cpu"), systems["quorate"].median("cpu")) for name in others]
        rows.append([case, *cells, *factors])
    cells = [cell for size in memory.values() for cell in ("", f"{size / 1024:.1f} kB")]
    rows.append(["memory of a waiting query", *cells, *(ratio(memory[name], memory["quorate"]) for name in others)])
    head = [f"{name}: {figure}" for name in memory for figure in ("rate", "cost")]
    bench.report.table(["", *head, *(f"{name} / quorate" for name in others)], rows)

    rows = []
    for who, systems in watchers.items():
        for name, rounds in systems.items():
            wakes = statistics.median(result.wakes for result in rounds.results)
            rows.append([who, name, f"{wakes:,.0f}", *(duration(rounds.median(delay)) for delay in ("p50", "longest"))])
    bench.report.table([f"during {bench.sizes['changes']:,} changes", "system", "wakes", "delay: p50", "longest"], rows)
