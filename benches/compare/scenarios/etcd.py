"""etcd's protocol: one program with clientv3 against quorate and against etcd, and pages of a million keys."""

import base64
import contextlib
import http.client
import json
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from harness.bench import Bench, Rounds
from harness.cluster import Cluster
from harness.etcd import Etcd
from harness.keys import KEYS, VALUE_BYTES, keys
from harness.load import Load, Result
from harness.report import duration, megabytes, ratio
from harness.support import Failure, progress

PORT = 2379
SIZES = {1: "one server", 3: "three servers"}
WATCHERS, PUT_RATE = 100, 200
MANY_KEYS, CHANGES_BACK = 1_000_000, 20_000
# As in load/etcd.go.
TRANSACTION_PUTS, PAGE_KEYS, OLD_REVISIONS = 128, 500, 20_000


def run(bench: Bench) -> None:
    bench.report.note(
        "This benchmark runs etcd's Go client against both quorate and etcd. It measures the CPU time per operation, "
        "summed over all servers.\n\n"
        "- A *put* writes one key, and a *range* is a linearizable read of one key. 64 clients share one connection "
        f"to the leader. They use {len(KEYS):,} keys with values of {VALUE_BYTES} bytes.\n"
        f"- A *watch event* tells one watcher about one put. {WATCHERS} watchers are spread over the servers, each "
        f"with its own connection, and each receives {PUT_RATE} events per second. The CPU time of the puts themselves "
        "is measured separately and subtracted.\n"
        f"- The other rows use {OLD_REVISIONS:,} keys, each of which was then changed once. An *old range* reads 100 "
        "of them, at another of those revisions each time. A *resumed watch* of one key begins before all these "
        "changes. The *last created key* is what a waiter for a lock asks for."
    )
    head = ["servers", "CPU time for a", "quorate", "etcd", "quorate / etcd"]
    bench.report.table(head, [row for size in SIZES for row in beside_etcd(bench, size)])
    with bench.running(quorate(bench, 1)) as (cluster,):
        pages(bench, cluster)


def quorate(bench: Bench, size: int) -> Sequence[Cluster]:
    return bench.agents(["quorate"], size, settings={"ports": {"etcd": PORT}})


def requests(cluster: Cluster, method: str, paths: Sequence[str], **more: Any) -> Load:
    return Load([f"{cluster.leader()}:{PORT}"], paths, "etcd", method, value_bytes=VALUE_BYTES, **more)


def mark(cluster: Cluster) -> int:
    """Writes a key as soon as the cluster takes it, and returns its revision."""

    def attempt() -> int | None:
        with contextlib.closing(http.client.HTTPConnection(cluster.leader(), PORT, timeout=30)) as connection:
            connection.request("POST", "/v3/kv/put", json.dumps({"key": base64.b64encode(b"mark").decode()}))
            response = connection.getresponse()
            return int(json.load(response)["header"]["revision"]) if response.status == 200 else None

    return cluster.wait_for("a put", attempt)


def beside_etcd(bench: Bench, size: int) -> list[list[str]]:
    others = [Etcd(name, path, size, bench.data) for name, path in bench.installed("etcd").items()]
    with bench.running([*quorate(bench, size), *others]) as clusters:
        for cluster in clusters:
            mark(cluster)
            bench.fill(cluster, "keys", requests(cluster, "PUT", KEYS))
            cluster.rest()
        figures = {
            "put": bench.compare(clusters, f"put, {SIZES[size]}", lambda c: requests(c, "PUT", KEYS)),
            "range": bench.compare(clusters, f"range, {SIZES[size]}", lambda c: requests(c, "GET", KEYS)),
            "watch event": bench.in_turn(clusters, lambda c: events(bench, c, SIZES[size])),
            **history(bench, clusters, SIZES[size]),
        }
    return [[str(size), case, *with_ratio(rounds["quorate"], rounds.get("etcd"))] for case, rounds in figures.items()]


def history(bench: Bench, clusters: Sequence[Cluster], servers: str) -> dict[str, dict[str, Rounds]]:
    """Small requests beside many keys and changes."""
    paths = keys(OLD_REVISIONS, "old/")
    past: dict[str, int] = {}
    for cluster in clusters:
        bench.fill(cluster, "keys", requests(cluster, "PUT", paths))
        past[cluster.name] = mark(cluster)
        bench.fill(cluster, "changes", requests(cluster, "PUT", paths))
        cluster.rest()

    def compare(case: str, method: str, used: Sequence[str]) -> dict[str, Rounds]:
        return bench.compare(clusters, f"{case}, {servers}", lambda c: requests(c, method, used, revision=past[c.name]))

    hundreds = [path[:-2] for path in paths[::100]]
    cases = [
        ("old range", "PAST", hundreds),
        ("resumed watch", "RESUME", paths),
        ("last created key", "LAST", ["old/"]),
    ]
    return {case: compare(case, method, used) for case, method, used in cases}


def with_ratio(own: Rounds, other: Rounds | None) -> list[str]:
    if not other:
        return [own.cell("cpu"), "none", "none"]
    return [own.cell("cpu"), other.cell("cpu"), ratio(own.median("cpu"), other.median("cpu"))]


def events(bench: Bench, cluster: Cluster, servers: str) -> Result:
    """The result of the watchers, without the CPU time of the puts."""
    puts = requests(cluster, "PUT", KEYS, rate=PUT_RATE)
    watchers = Load([f"{server}:{PORT}" for server in cluster.servers], ["key-"], "etcd-watch", clients=WATCHERS)
    alone = bench.measure(cluster, f"puts without watchers, {servers}", puts)
    with bench.beside(cluster, f"watchers, {servers}", watchers) as run:
        sent = bench.measure(cluster, f"puts with watchers, {servers}", puts)
    seen = run.result
    # A put without an answer may have happened or not.
    if not sent.failed and seen.served != sent.served * WATCHERS:
        raise Failure(f"{cluster.name} sent {seen.served:,} events for {sent.served:,} puts to {WATCHERS} watchers")
    net = replace(seen, server_cpu=seen.server_cpu - sent.served * alone.cpu)
    progress(f"{cluster.name}: watch event, {servers}: {duration(net.cpu)} of CPU each")
    return net


def pages(bench: Bench, cluster: Cluster) -> None:
    groups = keys(-(-MANY_KEYS // TRANSACTION_PUTS), "many/")
    total = len(groups) * TRANSACTION_PUTS

    def key(number: int) -> str:
        return f"{groups[number // TRANSACTION_PUTS]}{number % TRANSACTION_PUTS:03}"

    mark(cluster)
    bench.fill(cluster, f"{total:,} keys", requests(cluster, "TXN", groups, clients=8))
    past = mark(cluster)
    changed = [key(number * total // CHANGES_BACK) for number in range(CHANGES_BACK)]
    bench.fill(cluster, f"{CHANGES_BACK:,} changes", requests(cluster, "PUT", changed))
    cluster.rest()

    now, then = "a page of the current revision", "a page of the old revision"
    current = requests(cluster, "PAGE", [key(number) for number in range(0, total - PAGE_KEYS, PAGE_KEYS)], clients=4)
    loads = {now: current, then: replace(current, revision=past)}
    bench.warm_up(cluster, now, current)
    first = bench.run(cluster, f"the first time: {then}", replace(loads[then], clients=1, count=1))
    figures = {case: Rounds([]) for case in loads}
    for _ in range(bench.rounds):
        for case, load in loads.items():
            figures[case].results.append(bench.measure(cluster, case, load))

    bench.report.note(
        "The next table shows the cost of listing many keys page by page, as Kubernetes does. One quorate server "
        f"stores {total:,} keys, and uses {megabytes(sum(cluster.memory()))} of memory. Four clients read pages of "
        f"{PAGE_KEYS} keys. Each response also counts the remaining keys.\n\n"
        "A client can list the keys as they are now, or as they were at an old revision. In this benchmark, "
        f"{CHANGES_BACK:,} evenly spread keys have changed since the old revision. The first read of that revision "
        "builds a snapshot, which later reads reuse. The figure for the first read is rough, because the kernel "
        "counts CPU time in steps of usually 10 ms."
    )
    usual = figures[now].median("cpu")
    rows = [[case, rounds.cell("cpu"), ratio(rounds.median("cpu"), usual)] for case, rounds in figures.items()]
    rows.append(["the first page of the old revision", duration(first.cpu), ratio(first.cpu, usual)])
    bench.report.table(["", "CPU time", "relative to the current revision"], rows)
