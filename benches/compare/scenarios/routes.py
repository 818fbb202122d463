"""The CPU time of each main read route and DNS question, at a usual size and at ten times that."""

import functools
import itertools
from dataclasses import replace

from harness import catalog
from harness.agents import Agents
from harness.bench import Bench
from harness.keys import VALUE_BYTES, keys
from harness.load import Load
from harness.report import ratio

# The usual size.
NODES, SERVICES, LARGE_INSTANCES, KEYS, SESSIONS, TOKENS = 100, 100, 200, 1_000, 100, 100
SCALES = (1, 10)
CLIENTS = 8

# Each path, and a text that its answer must have.
ROUTES = {
    "kv/app/key-000007": "Value",
    "kv/app/key-00001?recurse": "key-000019",
    "kv/app/?recurse&limit=10": "key-000009",
    "kv/?keys&separator=/": "app/",
    "kv/app/?keys": "key-000007",
    "catalog/nodes": "node-7",
    "catalog/nodes?filter=Node==%22node-7%22": "node-7",
    "catalog/services": "web-7",
    "catalog/service/web-7": "web-7",
    "catalog/node/node-7": "web-0",
    "catalog/node-services/node-7": "web-0",
    "health/service/web-7": "web-7",
    "health/service/web-7?passing&tag=http": "web-7",
    "health/service/large": "large-7",
    "health/service/large?filter=Service.Meta.shard==%227%22": "large-7",
    "health/checks/web-7": "web-7",
    "health/node/node-7": "web-0",
    "health/state/critical": "[]",
    "health/state/any": "web-7",
    "query/web/execute": "web-7",
    "session/info/SESSION": "node-7",
    "session/node/node-7": "node-7",
    "session/list": "node-7",
    "acl/token/self": "AccessorID",
    "summary": "{",
    "summary/services?limit=10": "large",
    "status/leader": ":8300",
}
# The same for the routes that a program's token may not read.
OPERATOR_ROUTES = {"agent/metrics": "quorate_keys", "snapshot": ""}


def reverse(address: str) -> str:
    return ".".join(reversed(address.split("."))) + ".in-addr.arpa"


def questions(scale: int) -> dict[str, tuple[str, str]]:
    """A reverse lookup asks for the last address that was registered, so that a scan does not end early by luck."""
    last_instance = catalog.small_services(SERVICES * scale, NODES * scale)[-1]
    return {
        "A of a node": ("A", "node-7.node.consul"),
        "TXT of a node": ("TXT", "node-7.node.consul"),
        "A of a service": ("A", "web-7.service.consul"),
        "SRV of a service": ("SRV", "web-7.service.consul"),
        "A of a service with a tag": ("A", "http.web-7.service.consul"),
        "A of the large service": ("A", "large.service.consul"),
        "SRV of the large service": ("SRV", "large.service.consul"),
        "A of the large service with a tag": ("A", "zone-1.large.service.consul"),
        "A of a prepared query": ("A", "web.query.consul"),
        "PTR of a node": ("PTR", reverse(catalog.node_address(NODES * scale - 1))),
        "PTR of an instance": ("PTR", reverse(last_instance.address)),
        "SOA": ("SOA", "consul"),
    }


def populate(bench: Bench, cluster: Agents, scale: int) -> dict[str, Load]:
    """Stores the data, and returns the load of each case."""
    nodes, leader = NODES * scale, cluster.leader()
    instances = catalog.small_services(SERVICES * scale, nodes) + catalog.large_service(LARGE_INSTANCES * scale, nodes)
    catalog.register(bench, cluster, instances)
    bench.fill(cluster, "keys", cluster.writes(keys(KEYS * scale), VALUE_BYTES))
    sessions = [{"Node": f"node-{number % nodes}", "Checks": []} for number in range(SESSIONS * scale)]
    bench.fill(cluster, "sessions", cluster.puts("/v1/session/create", sessions))
    bench.fill(cluster, "tokens", cluster.puts("/v1/acl/token", [{"Policies": [{"Name": "app"}]}] * TOKENS * scale))
    cluster.call(leader, "POST", "/v1/query", {"Name": "web", "Service": {"Service": "web-7"}})
    session = cluster.call(leader, "GET", "/v1/session/node/node-7")[0]["ID"]
    cluster.rest()

    loads = {}
    for route, expected in ROUTES.items():
        path = f"/v1/{route.replace('SESSION', session)}{'&' if '?' in route else '?'}n={{n}}"
        loads[f"`{route.replace('%22', chr(34))}`"] = cluster.http([path], expect=expected)
    for route, expected in OPERATOR_ROUTES.items():
        loads[f"`{route}`"] = cluster.http([f"/v1/{route}"], expect=expected, tokens=[cluster.management_token])
    for case, (record_type, name) in questions(scale).items():
        loads[f"DNS: {case}"] = cluster.dns(record_type, [name], CLIENTS)
    return {case: replace(load, clients=CLIENTS) for case, load in loads.items()}


def run(bench: Bench) -> None:
    bench.report.note(
        f"One server with default deny, and {CLIENTS} clients. The usual size is {NODES} nodes, {SERVICES} services of "
        f"10 instances, the service `large` of {LARGE_INSTANCES}, {KEYS:,} keys, {SESSIONS} sessions and {TOKENS} "
        "tokens. Each HTTP request has a new parameter, so none shares the body of another. The figures are the "
        "server's CPU time for each request. A ratio above that of the answer's size shows work that is not returned."
    )
    programs = bench.installed("quorate", "baseline")
    clusters = {
        (name, scale): Agents(f"{name} x{scale}", programs[name], 1, bench.data, secure=True)
        for name, scale in itertools.product(programs, SCALES)
    }
    rows = []
    with bench.running(list(clusters.values())) as running:
        loads = {cluster: populate(bench, cluster, scale) for (_, scale), cluster in clusters.items()}

        def load(case: str, cluster: Agents) -> Load:
            return loads[cluster][case]

        for case in loads[running[0]]:
            systems = bench.compare(running, case, functools.partial(load, case))
            pairs = [[systems[clusters[name, scale].name] for scale in SCALES] for name in programs]
            row = [case, ratio(*(rounds.median("answer_bytes") for rounds in reversed(pairs[0])))]
            for usual, tenfold in pairs:
                row += [usual.cell("cpu"), tenfold.cell("cpu"), ratio(tenfold.median("cpu"), usual.median("cpu"))]
            rows.append(row)
    head = [title for name in programs for title in (f"{name}: usual", "ten times", "ratio")]
    bench.report.table(["", "answer's size: ratio", *head], rows)
