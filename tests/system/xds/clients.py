"""Clients in three languages, and one behind Envoy, call the service `cart` while its instances and its rules change."""

import math
import subprocess
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from functools import partial
from pathlib import Path

from harness import Cluster, wait_until
from scene import (
    PORTS,
    Client,
    Sidecar,
    add_agent,
    allow,
    cluster_of,
    new_token,
    ok,
    repeating,
    require_no_rejection,
    start_backend,
    write,
    write_entry,
)

KINDS = ("go", "java", "python", "envoy")
# gRPC's status codes.
DEADLINE_EXCEEDED, UNAVAILABLE = "error-4", "error-14"
# A gRPC client takes this much silence for a missing resource.
SILENCE_SECONDS = 15
ROUTE_CHANGES = 30


def fits(answers: Counter[str], weights: Mapping[str, float]) -> bool:
    """Whether just these instances have answered, each within four standard deviations of its share."""
    calls, shares = answers.total(), {name: weight / sum(weights.values()) for name, weight in weights.items()}
    is_near = (abs(answers[name] - calls * share) <= 4 * math.sqrt(calls * share * (1 - share)) for name, share in shares.items())
    return answers.keys() == weights.keys() and all(is_near)


def call_without_failure(client: Client, count: int, method: str = "Get", header: str = "") -> Counter[str]:
    answers = client.call(count, method, header)
    assert not any(answer.startswith("error") for answer in answers), f"calls of {client.kind} have failed: {answers}"
    return answers


class Shop:
    """The clients are at the agent `front`, and the instances at `back`."""

    def __init__(self, cluster: Cluster, kinds: Sequence[str]) -> None:
        self.cluster, self.has_envoy = cluster, "envoy" in kinds
        self.front, self.back = add_agent(cluster, "front"), add_agent(cluster, "back")
        self.backends: dict[str, subprocess.Popen[bytes]] = {}
        write_entry(self.back, "service-defaults", "cart", Protocol="grpc")
        allow(self.back, "cart", "shop")
        self.add("a", "v1")
        self.add("b", "v1")
        self.front.host.run(f"quorate xds bootstrap -name=shop -token={new_token(self.front, 'shop')['SecretID']} > xds.json")
        self.clients = [Client(self.front.host, kind, "xds:///cart") for kind in kinds if kind != "envoy"]
        if self.has_envoy:
            upstream = next(PORTS)
            self.envoy = Sidecar.register(self.front, "shop", "shop", {"cart": upstream}, Port=next(PORTS)).start("envoy")
            self.envoy.wait_until_passing()
            self.clients.append(Client(self.front.host, "envoy", f"127.0.0.1:{upstream}"))

    def add(self, name: str, version: str, weight: int = 1) -> None:
        """Starts an instance. That of `a` has Envoy as its sidecar, and the others have the built-in proxy."""
        port = next(PORTS)
        self.backends[name] = start_backend(self.back.host, name, port)
        check = {"GRPC": f"127.0.0.1:{port}", "Interval": "1s", "Timeout": "20s"}
        fields = {"Port": port, "Meta": {"version": version}, "Weights": {"Passing": weight, "Warning": 1}, "Check": check}
        sidecar = Sidecar.register(self.back, "cart", name, {}, None, **fields)
        if self.has_envoy:
            sidecar.start("envoy" if name == "a" else "proxy").wait_until_passing()
        wait_until(f"{name} to pass", lambda: name in self.passing())

    def passing(self) -> set[str]:
        return {row["Service"]["ID"] for row in self.front.request("GET", "/v1/health/service/cart?passing")}

    def expect(self, what: str, weights: Mapping[str, float], method: str = "Get", header: str = "", calls: int = 100) -> None:
        """Waits until every client spreads its calls in this way. No call may fail meanwhile."""

        def wait(client: Client) -> Counter[str]:
            end = time.monotonic() + 120
            while not fits(answers := call_without_failure(client, calls, method, header), weights):
                assert time.monotonic() < end, f"{what}: {client.kind} has {answers}, and not {weights}"
            return answers

        with ThreadPoolExecutor() as pool:
            found = zip(self.clients, pool.map(wait, self.clients), strict=True)
            counts = (f"{client.kind} {':'.join(str(each[name]) for name in weights)}" for client, each in found)
            ok(f"{what} ({', '.join(counts)})")
        require_no_rejection(self.front)

    def expect_answer(self, what: str, answer: str, method: str = "Get", calls: int = 1) -> None:
        """Waits until every client gets only this answer, which can be an error."""
        for client in self.clients:
            wait_until(f"{what} at {client.kind}", lambda client=client: client.call(calls, method) == {answer: calls}, seconds=120)
        ok(what)

    def keep_calling(self) -> AbstractContextManager[None]:
        def call(client: Client) -> None:
            call_without_failure(client, 1)

        return repeating(*(partial(call, client) for client in self.clients))


def instances(shop: Shop) -> None:
    shop.expect("two instances share the calls", {"a": 1, "b": 1})
    sick = Path(shop.back.host.files, "b.sick")
    with shop.keep_calling():
        shop.add("c", "v2")
        shop.expect("a new instance gets calls", {"a": 1, "b": 1, "c": 1})
        sick.touch()
        shop.expect("an instance whose check fails gets none", {"a": 1, "c": 1})
        sick.unlink()
        write(shop.back, "/v1/agent/service/maintenance/a?enable=true")
        shop.expect("an instance recovers, and another is in maintenance", {"b": 1, "c": 1})
        write(shop.back, "/v1/agent/service/maintenance/a?enable=false")
        shop.add("d", "v1", weight=7)
        shop.expect("weights count", {"a": 1, "b": 1, "c": 1, "d": 7}, calls=300)
        write(shop.back, "/v1/agent/service/deregister/d")
        shop.expect("a deregistered instance gets no calls", {"a": 1, "b": 1, "c": 1})

    # A call that a dying instance has taken is lost, so none is under way.
    shop.add("e", "v1")
    shop.expect("one more instance", {"a": 1, "b": 1, "c": 1, "e": 1})
    killed = shop.backends["e"]
    del shop.back.host.programs[killed]
    killed.kill()
    wait_until("the check of e to fail", lambda: "e" not in shop.passing())
    if shop.has_envoy:
        path = "/v1/health/connect/cart?passing"
        wait_until("its sidecar to fail", lambda: len(shop.front.request("GET", path)) == 3)
        # Envoy cannot see the death itself, because the sidecar of the instance lives.
        wait_until("Envoy to know it", lambda: UNAVAILABLE not in shop.clients[-1].call(8))
    shop.expect("a killed instance gets no calls", {"a": 1, "b": 1, "c": 1})


def rules(shop: Shop) -> None:
    subsets = {version: {"Filter": f"Service.Meta.version == {version}"} for version in ("v1", "v2")}
    to_v2 = {"ServiceSubset": "v2"}
    routes = [
        {"Match": {"HTTP": {"PathExact": "/shop.Cart/Checkout"}}, "Destination": to_v2},
        {"Match": {"HTTP": {"Header": [{"Name": "x-canary", "Exact": "yes"}]}}, "Destination": to_v2},
        {"Match": {"HTTP": {"PathPrefix": "/shop.Cart/Slow"}}, "Destination": {"RequestTimeout": "1s"}},
        {"Match": {"HTTP": {"PathRegex": ".*/Flaky"}}, "Destination": to_v2 | {"NumRetries": 2, "RetryOn": ["unavailable"]}},
    ]
    with shop.keep_calling():
        write_entry(shop.back, "service-resolver", "cart", Subsets=subsets, DefaultSubset="v1")
        shop.expect("the default subset gets all calls", {"a": 1, "b": 1})
        splits = [{"Weight": 90, "ServiceSubset": "v1"}, {"Weight": 10, "ServiceSubset": "v2"}]
        write_entry(shop.back, "service-splitter", "cart", Splits=splits)
        shop.expect("a split of 90 to 10", {"a": 45, "b": 45, "c": 10}, calls=1000)
        shop.back.request("DELETE", "/v1/config/service-splitter/cart")
        write_entry(shop.back, "service-router", "cart", Routes=routes)
        shop.expect("a route by path", {"c": 1}, method="Checkout")
        shop.expect("a route by header", {"c": 1}, header="x-canary=yes")
        shop.expect("other calls take the default route", {"a": 1, "b": 1}, header="x-canary=no")
    for client in shop.clients:
        assert call_without_failure(client, 10, "Flaky") == {"c": 10}
        # Envoy reports its own timeout as 504, which gRPC reads as unavailable.
        answers = client.call(1, "Slow")
        assert answers.keys() <= {DEADLINE_EXCEEDED, UNAVAILABLE}, f"the route's timeout has not ended a call of {client.kind}: {answers}"
    ok("a route repeats failed calls, and ends slow ones")
    with shop.keep_calling():
        for kind in ("service-router", "service-resolver"):
            shop.back.request("DELETE", f"/v1/config/{kind}/cart")
        shop.expect("without rules, all instances get calls", {"a": 1, "b": 1, "c": 1})


def changing_routes(shop: Shop) -> None:
    """Each change leads to a cluster that the clients do not have, while they call without a pause."""

    def call(client: Client) -> None:
        call_without_failure(client, 20)

    def reaches_only(client: Client, instances: set[str]) -> bool:
        return call_without_failure(client, 4).keys() <= instances

    clients = [client for client in shop.clients if client.kind != "envoy"]
    with repeating(*(partial(call, client) for client in clients), pause=0):
        for number in range(ROUTE_CHANGES):
            version, instances = [("v1", {"a", "b"}), ("v2", {"c"})][number % 2]
            subsets = {f"s{number}": {"Filter": f"Service.Meta.version == {version}"}}
            write_entry(shop.back, "service-resolver", "cart", Subsets=subsets, DefaultSubset=f"s{number}")
            for client in clients:
                end = time.monotonic() + 60
                while not reaches_only(client, instances):
                    assert time.monotonic() < end, f"{client.kind} has not followed change {number}"
        shop.back.request("DELETE", "/v1/config/service-resolver/cart")
    shop.expect(f"no call fails during {ROUTE_CHANGES} changes to a new subset", {"a": 1, "b": 1, "c": 1})


def outages(shop: Shop) -> None:
    with shop.keep_calling():
        leader = shop.cluster.wait_for_leader()
        leader.stop()
        write(shop.back, "/v1/agent/service/maintenance/c?enable=true")
        shop.expect("clients follow a change after the leader was killed", {"a": 1, "b": 1})
        leader.start()

        shop.front.stop()
        write(shop.back, "/v1/agent/service/maintenance/c?enable=false")
        time.sleep(3)
        shop.front.start().wait_for_leader()
        shop.expect("clients learn what they missed while their agent was down", {"a": 1, "b": 1, "c": 1})

        # The new agent knows nothing, and must not say that there is nothing.
        servers = [agent for agent in shop.cluster.agents if agent.host in shop.cluster.servers]
        for agent in (*servers, shop.front):
            agent.stop()
        shop.front.start()
        time.sleep(SILENCE_SECONDS + 10)
        for agent in servers:
            agent.start()
        shop.cluster.wait_for_leader()
        write(shop.back, "/v1/agent/service/maintenance/b?enable=true")
        shop.expect("clients keep their instances while a restarted agent has no server", {"a": 1, "c": 1})


def nothing_healthy(shop: Shop) -> None:
    for name in "ac":
        write(shop.back, f"/v1/agent/service/maintenance/{name}?enable=true")
    for client in shop.clients:
        wait_until(f"calls of {client.kind} to fail", lambda client=client: client.call(5) == {UNAVAILABLE: 5}, seconds=120)
        ok(f"without a healthy instance, calls of {client.kind} fail")
    write(shop.back, "/v1/agent/service/maintenance/b?enable=false")
    shop.expect_answer("the first healthy instance gets them again", "b", calls=5)


def test(kinds: Sequence[str]) -> None:
    with cluster_of(3) as cluster:
        shop = Shop(cluster, kinds)
        for step in (instances, rules, changing_routes, outages, nothing_healthy):
            step(shop)
        rows = shop.front.host.run("quorate xds clients").splitlines()[1:]
        expected = ["sidecar" if kind == "envoy" else "grpc" for kind in kinds]
        assert sorted(row.split()[1] for row in rows) == sorted(expected), f"xds clients prints: {rows}"
        assert not (shop.has_envoy and shop.envoy.rejected_updates()), shop.envoy.rejected_updates()
        ok("xds clients lists them all")
