"""Nodes and instances for the catalog, and the loads that read and change them."""

import urllib.parse
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from harness.agents import Agents
from harness.bench import Bench
from harness.load import Load

# The limit of older versions of Consul.
TXN_OPERATIONS = 64

# The name of the service with many instances.
LARGE = "large"
# Of every instance.
PORT = 8080


def address(network: int, number: int) -> str:
    return f"10.{network + number // 62_500}.{number // 250 % 250}.{number % 250 + 1}"


def node_address(node: int) -> str:
    return address(0, node)


@dataclass(frozen=True)
class Instance:
    service: str
    # Among the instances of its service.
    number: int
    node: int
    address: str

    @property
    def id(self) -> str:
        return f"{self.service}-{self.number}"

    def check(self, status: str, output: str) -> dict[str, str]:
        owner = {"Node": f"node-{self.node}", "ServiceID": self.id, "ServiceName": self.service}
        return {**owner, "CheckID": f"service:{self.id}", "Name": "answers", "Status": status, "Output": output}

    def operations(self) -> list[dict[str, Any]]:
        service = {"ID": self.id, "Service": self.service, "Address": self.address, "Port": PORT}
        details = {"Tags": ["http", f"zone-{self.node % 3}"], "Meta": {"shard": str(self.number), "version": "1.4.2"}}
        return [
            {"Service": {"Verb": "set", "Node": f"node-{self.node}", "Service": service | details}},
            {"Check": {"Verb": "set", "Check": self.check("passing", "200 OK")}},
        ]


def small_services(services: int, nodes: int) -> list[Instance]:
    """The services web-0, web-1 and so on, with ten instances each."""
    return [Instance(f"web-{n // 10}", n % 10, n % nodes, address(100, n)) for n in range(services * 10)]


def large_service(instances: int, nodes: int) -> list[Instance]:
    return [Instance(LARGE, n, n % nodes, address(200, n)) for n in range(instances)]


def register(bench: Bench, cluster: Agents, instances: Sequence[Instance]) -> None:
    """Stores the instances, each with a check, and their nodes."""

    def store(what: str, operations: list[dict[str, Any]]) -> None:
        batches = [operations[first : first + TXN_OPERATIONS] for first in range(0, len(operations), TXN_OPERATIONS)]
        bench.fill(cluster, what, cluster.puts("/v1/txn", batches, clients=4))

    nodes = [
        {"Node": f"node-{node}", "Address": node_address(node), "Meta": {"zone": f"zone-{node % 3}"}}
        for node in sorted({instance.node for instance in instances})
    ]
    store(f"{len(nodes):,} nodes", [{"Node": {"Verb": "set", "Node": node}} for node in nodes])
    store(f"{len(instances):,} instances", [step for instance in instances for step in instance.operations()])
    cluster.rest()


def filters(cluster: Agents, instances: int, clients: int) -> Load:
    """Each request picks one instance of the large service. No filter repeats, so no cached answer can serve it."""
    expressions = (f'Service.Meta.shard == "{n}" and Service.Meta.version != "{{n}}"' for n in range(instances))
    paths = [f"/v1/health/service/{LARGE}?filter={urllib.parse.quote(text, safe='{}')}" for text in expressions]
    return cluster.http(paths, clients=clients, expect=f'"{LARGE}-')


def flips(cluster: Agents, instances: Sequence[Instance], **more: Any) -> Load:
    """Each request changes the status of one check, and puts the time into its output."""
    bodies = [
        {
            "Node": f"node-{instance.node}",
            "Address": node_address(instance.node),
            "SkipNodeUpdate": True,
            "Check": instance.check("{flip}", "{stamp}"),
        }
        for instance in instances
    ]
    return cluster.puts("/v1/catalog/register", bodies, **more)
