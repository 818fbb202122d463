"""ZooKeeper's protocol: one load generator against quorate and against ZooKeeper, and the memory of many nodes."""

from collections.abc import Sequence
from dataclasses import replace

from harness.bench import Bench
from harness.cluster import Cluster
from harness.keys import KEYS, VALUE_BYTES, keys
from harness.load import Load
from harness.report import megabytes, ratio
from harness.zookeeper import ZooKeeper
from scenarios.etcd import with_ratio
from scenarios.stores import JVM_WARM_UP

PORT = 2181
CHILDREN = 50_000
SIZES = {"nodes": 1_000_000, "bytes": 100}


def requests(cluster: Cluster, method: str, names: Sequence[str], value_bytes: int = VALUE_BYTES) -> Load:
    paths = [f"/{name}" for name in names]
    return Load([f"{cluster.leader()}:{PORT}"], paths, protocol="zookeeper", method=method, value_bytes=value_bytes)


def reads(cluster: Cluster) -> Load:
    return requests(cluster, "SYNC-GET" if isinstance(cluster, ZooKeeper) else "GET", KEYS)


def children(cluster: Cluster) -> Load:
    return replace(requests(cluster, "CHILDREN", ["parent"]), clients=1)


def run(bench: Bench) -> None:
    count, size = bench.sizes["nodes"], bench.sizes["bytes"]
    bench.report.note(
        "This benchmark runs the same ZooKeeper client against three servers of quorate and three of ZooKeeper. 64 "
        f"sessions connect to the leader, and each sends one request at a time. They read or write {len(KEYS):,} "
        f"znodes of {VALUE_BYTES} bytes. The CPU time is the sum over all servers.\n\n"
        "Each system is measured with its most consistent read. In quorate that is `getData`, which is linearizable. "
        "In ZooKeeper it is `sync` and `getData`, sent together, which gives a weaker guarantee.\n\n"
        "One session lists the children of a znode, without `sync`.\n\n"
        f"To measure memory, the clients create {count:,} znodes of {size} bytes. The table shows the median of the "
        "three servers' resident memory. ZooKeeper runs with the JVM's default settings."
    )
    ours = bench.agents(["quorate"], 3, settings={"ports": {"zookeeper": PORT}})
    others = [ZooKeeper(name, path, 3, bench.data) for name, path in bench.installed("ZooKeeper").items()]
    with bench.running([*ours, *others]) as clusters:
        for cluster in clusters:
            factor = JVM_WARM_UP if cluster in others else 1
            bench.fill(cluster, "nodes", requests(cluster, "CREATE", KEYS))
            bench.warm_up(cluster, "write", requests(cluster, "PUT", KEYS), factor)
            bench.warm_up(cluster, "read", reads(cluster), factor / 2)
            cluster.rest()
        figures = {
            "write": bench.compare(clusters, "write", lambda c: requests(c, "PUT", KEYS)),
            "read": bench.compare(clusters, "read", reads),
        }
        for cluster in clusters:
            bench.fill(cluster, "a parent", requests(cluster, "CREATE", ["parent"], 1))
            bench.fill(cluster, "its children", requests(cluster, "CREATE", keys(CHILDREN, "parent/n-"), 1))
            bench.warm_up(cluster, "children", children(cluster), JVM_WARM_UP if cluster in others else 1)
            cluster.rest()
        figures[f"list of {CHILDREN:,} children"] = bench.compare(clusters, "children", children)
        memory = {}
        for cluster in clusters:
            bench.fill(cluster, f"{count:,} nodes", requests(cluster, "CREATE", keys(count, "many-"), size))
            cluster.rest()
            memory[cluster.name] = sorted(cluster.memory())[1]
    rows = [[f"CPU time of a {case}", *with_ratio(it["quorate"], it.get("ZooKeeper"))] for case, it in figures.items()]
    own, other = memory["quorate"], memory.get("ZooKeeper")
    beside = [megabytes(other), ratio(own, other)] if other else ["none", "none"]
    rows.append([f"memory with {count:,} znodes", megabytes(own), *beside])
    bench.report.table(["", "quorate", "ZooKeeper", "quorate / ZooKeeper"], rows)
