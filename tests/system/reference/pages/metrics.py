"""The page of metrics, from running agents. The agents must export exactly the metrics that the source names."""

import re
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from harness import Agent

from .agents import CLIENT, ETCD_PORT, SERVERS, record_job, request, set_quota
from .markdown import codes, contents, table

INTRODUCTION = """# Metrics

Each node serves its own metrics. [Monitoring](../operate/monitoring.md) shows how to scrape them, and lists the metrics that
also have [Consul's names](telemetry.md#consuls-names).

```sh
curl 'localhost:8500/v1/agent/metrics?format=prometheus'
```

The column "on" says whether a server or a client agent exports the metric. "etcd port" means `/metrics` at a server's
`ports.etcd`. A metric is absent while it has no value. For example, the backup metrics need `backup.dir`, and only the leader
has the metrics of autopilot, and those of [each service, lock and quota](../operate/monitoring.md#services-locks-and-quotas)."""

# A metric belongs to the first section whose pattern matches the start of its name.
SECTIONS = {
    "Raft": "quorate_(raft|autopilot|setting)",
    "Storage and backups": "quorate_(log|checkpoint|stor|prefix_quota|backup)",
    "Keys, sessions and services": "quorate_(index|keys|sessions|leases|lock|job|service|series|catalog|agent_(?!tls))",
    "Requests": "quorate_(http|kv|txn|dns|blocking|relayed|rejected|budget)",
    "Gossip and forwarding": "quorate_(gossip|known|forwarded|view)",
    "Datacenters": "quorate_(wan|replication)",
    "etcd's API": "quorate_etcd",
    "etcd's names": "etcd|grpc",
    "ZooKeeper's protocol": "quorate_zookeeper",
    "xDS": "quorate_xds",
    "The node": "",
}
NAME = re.compile(r'"((?:quorate|process|etcd|grpc_server)_\w+)"')
TIMEOUT = 90


@dataclass
class Metric:
    kind: str
    description: str
    labels: set[str] = field(default_factory=set)
    exporters: set[str] = field(default_factory=set)


def declared(root: Path) -> list[str]:
    """In the order of the source, because a description can refer to the one before it."""
    names = []
    for file in sorted([*root.glob("crates/*/src/**/*.rs"), *root.glob("src/**/*.rs")]):
        source = file.read_text("utf-8").partition("\nmod tests {")[0]
        # consul.rs only renames the metrics of other files.
        if re.search(r"\bMetricFamily\b", source) and not re.search(r"tests|metrics/consul\.rs", str(file.relative_to(root))):
            names += NAME.findall(source)
    return list(dict.fromkeys(names))


def record(text: str, exporter: str, found: dict[str, Metric]) -> None:
    for name, description, kind, samples in re.findall(r"^# HELP (\S+) (.*)\n# TYPE \S+ (\w+)\n((?:\w.*\n)*)", text, flags=re.M):
        if name.startswith("consul_"):
            continue
        if kind == "counter":
            name = name.removesuffix("_total") + "_total"
        metric = found.setdefault(name, Metric(kind, description))
        metric.labels |= set(re.findall(r'[{,](\w+)="', samples)) - {"le"}
        metric.exporters.add(exporter)


def scrape(found: dict[str, Metric]) -> None:
    """Sends a request before each scrape, because a latency has no value until then."""
    record_job()
    set_quota()
    for host in [*SERVERS, CLIENT]:
        request(host, "/v1/agent/members")
        record(request(host, "/v1/agent/metrics?format=prometheus"), "client" if host == CLIENT else "server", found)
    for host in SERVERS:
        request(host, "/v3/kv/range", ETCD_PORT, b'{"key": "YQ=="}')
        record(request(host, "/metrics", ETCD_PORT), "etcd port", found)


def exported(names: set[str], cluster: list[Agent]) -> dict[str, Metric]:
    found: dict[str, Metric] = {}
    deadline = time.monotonic() + TIMEOUT
    while True:
        for agent in cluster:
            agent.host.require_running()
        try:
            scrape(found)
            if names <= found.keys():
                return found
            problem = f"no agent exports {codes(sorted(names - found.keys()))}: enable the feature in tests/system/reference/pages/agents.py"
        except OSError as error:
            problem = f"cannot scrape the agents: {error}"
        if time.monotonic() > deadline:
            errors = [line for agent in cluster for line in agent.log().splitlines() if "[ERROR]" in line]
            sys.exit("\n".join([*errors, problem]))
        time.sleep(1)


def page(root: Path, cluster: list[Agent]) -> Iterator[str]:
    names = declared(root)
    found = exported(set(names), cluster)
    if unknown := found.keys() - names:
        sys.exit(f"the source lacks {codes(sorted(unknown))}: rebuild the program, or extend NAME in tests/system/reference/pages/metrics.py")
    rows = defaultdict(list)
    for name in names:
        metric = found[name]
        title = next(title for title, pattern in SECTIONS.items() if re.match(pattern, name))
        exporters = ", ".join(sorted(metric.exporters, key=["server", "client", "etcd port"].index))
        rows[title].append([f"`{name}`", metric.kind, codes(sorted(metric.labels)), exporters, metric.description])
    yield INTRODUCTION
    yield contents(SECTIONS)
    for title in SECTIONS:
        yield f"## {title}"
        yield table(["metric", "type", "labels", "on", "description"], rows[title])
