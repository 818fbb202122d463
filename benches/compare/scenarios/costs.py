"""Work whose cost must not grow with the number of tokens, the age of a read, or other services, intentions or files."""

import functools
import json
import os
import subprocess
import uuid
from collections.abc import Callable, Sequence
from dataclasses import replace

from harness import catalog
from harness.agents import Agents
from harness.bench import Bench, Rounds
from harness.cluster import cpu_time
from harness.keys import KEYS, VALUE_BYTES, keys
from harness.load import Load, Result
from harness.report import duration
from scenarios.rollout import await_line, kv

WAITING, CHANGES_BACK, FLIP_RATE = 900, 20_000, 100
INTENTIONS, FILES, FILE_CHANGES = 3_000, 10_000, 4

Rows = list[list[str]]


def run(bench: Bench) -> None:
    bench.report.note(
        "One server with default deny. All tokens share a policy of about 100 rules. Reads have 8 clients. The CPU "
        "time is that of the server for each operation, and includes whatever runs beside it."
    )
    rows: Rows = []
    # Each part has new servers, so that it inherits no data.
    for part in (token_creation, active_tokens, past_pages, check_flips, intentions, folder_commands):
        with bench.running(bench.agents(["quorate", "baseline"], 1, secure=True)) as clusters:
            rows += part(bench, clusters)
    bench.report.table(["", "figure", *(cluster.name for cluster in clusters)], rows)


def rows_of(case: str, systems: dict[str, Rounds], figures: Sequence[str] = ("cpu",)) -> Rows:
    titles = {"cpu": "CPU time", "p50": "median time"}
    return [[case, titles[figure], *(rounds.cell(figure) for rounds in systems.values())] for figure in figures]


def create_tokens(bench: Bench, clusters: Sequence[Agents], count: int) -> list[str]:
    secrets = [str(uuid.uuid4()) for _ in range(count)]
    bodies = [{"SecretID": secret, "Policies": [{"Name": "app"}]} for secret in secrets]
    for cluster in clusters:
        bench.fill(cluster, f"{count:,} tokens", cluster.puts("/v1/acl/token", bodies, clients=16))
        bench.fill(cluster, "keys", cluster.writes(KEYS, VALUE_BYTES))
    return secrets


def token_creation(bench: Bench, clusters: Sequence[Agents]) -> Rows:
    secrets = create_tokens(bench, clusters, WAITING)
    alone, beside = "create a token", f"create a token beside {WAITING} waiting queries, each with its own token"

    def create(case: str, cluster: Agents) -> Result:
        # The limit keeps a fast server from ending up with far more tokens than a slow one.
        load = cluster.puts("/v1/acl/token", [{"Policies": [{"Name": "app"}]}], clients=1, count=500)
        return bench.measure(cluster, case, load)

    def create_beside_queries(cluster: Agents) -> Result:
        queries = cluster.http([f"/v1/kv/app/{key}" for key in KEYS], protocol="watch", tokens=secrets, clients=WAITING)
        with bench.beside(cluster, "waiting queries", queries):
            cluster.rest()
            result = create(beside, cluster)
        cluster.rest()
        return result

    rows = rows_of(alone, bench.in_turn(clusters, functools.partial(create, alone)), ("cpu", "p50"))
    return rows + rows_of(beside, bench.in_turn(clusters, create_beside_queries), ("cpu", "p50"))


def active_tokens(bench: Bench, clusters: Sequence[Agents]) -> Rows:
    secrets = create_tokens(bench, clusters, 5_000)

    def read_with(count: int) -> Rows:
        def load(cluster: Agents) -> Load:
            return replace(cluster.reads(KEYS), tokens=secrets[:count], clients=8)

        case = f"read a key, with {count:,} active tokens"
        for cluster in clusters:
            bench.run(cluster, f"warm-up: {case}", replace(load(cluster), count=count))
        return rows_of(case, bench.compare(clusters, case, load))

    return read_with(2_000) + read_with(5_000)


def past_pages(bench: Bench, clusters: Sequence[Agents]) -> Rows:
    past = {}
    for cluster in clusters:
        writes = cluster.writes(keys(CHANGES_BACK), VALUE_BYTES)
        bench.fill(cluster, f"{CHANGES_BACK:,} keys", writes)
        cluster.call(cluster.leader(), "PUT", "/v1/kv/mark", 1)
        past[cluster.name] = cluster.call(cluster.leader(), "GET", "/v1/kv/mark")[0]["ModifyIndex"]
        bench.fill(cluster, f"{CHANGES_BACK:,} changes", writes)
        cluster.rest()

    def page(cluster: Agents, more: str = "") -> Load:
        return cluster.http([f"/v1/kv/app/?recurse&limit=10{more}"], clients=8, expect="key-000009")

    now, then = "a page of 10 keys", f"the same with `?at=`, {CHANGES_BACK:,} changes back"
    rows = rows_of(now, bench.compare(clusters, now, page))
    return rows + rows_of(then, bench.compare(clusters, then, lambda c: page(c, f"&at={past[c.name]}")))


def check_flips(bench: Bench, clusters: Sequence[Agents]) -> Rows:
    others = catalog.small_services(100, 200)
    for cluster in clusters:
        catalog.register(bench, cluster, others + catalog.large_service(200, 200))
    flips = functools.partial(catalog.flips, instances=others[:1], clients=1)
    alone = "`health/service` of 200 instances"
    beside = f"the same while a check of another service flips {FLIP_RATE} times a second"

    def reads(cluster: Agents) -> Load:
        return cluster.http([f"/v1/health/service/{catalog.LARGE}"], clients=8, expect=catalog.LARGE)

    def read_beside_flips(cluster: Agents) -> Result:
        with bench.beside(cluster, "flips", flips(cluster, rate=FLIP_RATE)):
            return bench.measure(cluster, beside, reads(cluster))

    return [
        *rows_of(alone, bench.compare(clusters, alone, reads)),
        *rows_of(beside, bench.in_turn(clusters, read_beside_flips)),
        ["a watcher of `catalog/services` during 100 flips", "wakes", *(wakes(bench, c, flips) for c in clusters)],
    ]


def wakes(bench: Bench, cluster: Agents, flips: Callable[..., Load]) -> str:
    watcher = cluster.http(["/v1/catalog/services"], protocol="watch", clients=1)
    with bench.beside(cluster, "a watcher of `catalog/services`", watcher) as watched:
        bench.run(cluster, "flips", flips(cluster, count=100))
        cluster.rest()
    return str(watched.result.wakes)


def intentions(bench: Bench, clusters: Sequence[Agents]) -> Rows:
    sources = [{"Name": f"from-{number}", "Action": "allow"} for number in range(INTENTIONS)]
    entry = {"Kind": "service-intentions", "Name": "db", "Sources": sources}
    for cluster in clusters:
        cluster.call(cluster.leader(), "PUT", "/v1/config", entry)
    path, body = "/v1/connect/intentions/exact?source=web&destination=db", {"Action": "allow", "Description": "{flip}"}
    case = f"change one of {INTENTIONS:,} intentions of a destination"
    return rows_of(case, bench.compare(clusters, case, lambda cluster: cluster.puts(path, [body], clients=1)))


def folder_commands(_: Bench, clusters: Sequence[Agents]) -> Rows:
    return [
        [f"`kv import` of {FILES:,} keys, in all", "CPU time", *map(import_files, clusters)],
        [f"one change among {FILES:,} files", "CPU time of `kv sync`", *map(sync_changes, clusters)],
    ]


def environment(cluster: Agents) -> dict[str, str]:
    return os.environ | {"CONSUL_HTTP_TOKEN": cluster.management_token}


def import_files(cluster: Agents) -> str:
    rows = json.dumps([{"key": f"files/{number}", "value": "MQ=="} for number in range(FILES)])
    command, before = kv(cluster, "import", "-"), cluster.cpu()
    subprocess.run(command, input=rows.encode(), stdout=subprocess.DEVNULL, env=environment(cluster), check=True)
    return duration(cluster.cpu() - before)


def sync_changes(cluster: Agents) -> str:
    command = kv(cluster, "sync", "files/", str(cluster.directory / "files"))
    with subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=0, env=environment(cluster)) as process:
        try:
            await_line(process, b"Applied")
            before = cpu_time(process.pid)
            for number in range(FILE_CHANGES):
                cluster.call(cluster.leader(), "PUT", "/v1/kv/files/0", {"change": number})
                await_line(process, b"Applied")
            return duration((cpu_time(process.pid) - before) / FILE_CHANGES)
        finally:
            process.kill()
