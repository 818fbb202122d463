"""Real clients accept every field of the config entries, and Envoy applies those for HTTP and for its own port."""

import hashlib
import json
import threading
import urllib.error
import urllib.request
from collections.abc import Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from clients import UNAVAILABLE, Shop
from harness import Agent, wait_until
from scene import PORTS, Sidecar, add_agent, allow, cluster_of, echo_port, ok, require_no_rejection, write, write_entry
from sidecars import admits, identity

HASHES = [
    {"Field": "header", "FieldValue": "User", "Terminal": True},
    {"Field": "cookie", "FieldValue": "id", "CookieConfig": {"TTL": "1m", "Path": "/"}},
    {"Field": "query_parameter", "FieldValue": "id"},
    {"SourceIP": True},
]
BALANCERS = [
    {"Policy": "ring_hash", "RingHashConfig": {"MaximumRingSize": 512}, "HashPolicies": HASHES},
    {"Policy": "least_request", "LeastRequestConfig": {"ChoiceCount": 3}},
    {"Policy": "maglev", "HashPolicies": HASHES},
    {"Policy": "random"},
]
ADDRESSES = ("DOWNSTREAM_LOCAL", "DOWNSTREAM_REMOTE", "UPSTREAM_REMOTE")
VARIABLES = [
    *(f"{address}_{part}" for address in ADDRESSES for part in ("ADDRESS", "ADDRESS_WITHOUT_PORT", "PORT")),
    *("HOSTNAME", "PROTOCOL", "RESPONSE_CODE", "RESPONSE_CODE_DETAILS", "RESPONSE_FLAGS", "START_TIME", "START_TIME(%s.%3f)"),
    *("UPSTREAM_CLUSTER", "UPSTREAM_HOST", "UPSTREAM_PEER_URI_SAN", "REQ(:path)", "RESP(content-length)"),
]
SUBSETS = {version: {"Filter": f"Service.Meta.version == {version}"} for version in ("v1", "v2", "v3")}


def resolvers(shop: Shop) -> None:
    """Each resolver leads to the other instance, which shows when a client has it."""
    write(shop.back, "/v1/agent/service/deregister/b")
    shop.add("c", "v2")
    for number, balancer in enumerate(BALANCERS):
        subset, instance = [("v1", "a"), ("v2", "c")][number % 2]
        failover = {"v3": {"Targets": [{"Service": "nothing"}, {"ServiceSubset": subset}]}}
        timeouts = {"ConnectTimeout": "20s", "RequestTimeout": "1m"}
        fields = {"Subsets": SUBSETS, "DefaultSubset": "v3", "Failover": failover, "LoadBalancer": balancer}
        write_entry(shop.back, "service-resolver", "cart", **fields, **timeouts)
        shop.expect_answer(f"a failover with {balancer['Policy']}", instance, calls=10)
        require_no_rejection(shop.front)


def routers(shop: Shop) -> None:
    conditions = [{"Prefix": "Y", "IgnoreCase": True}, {"Suffix": "s"}, {"Contains": "e"}, {"Regex": "y.+"}, {"Present": True}]
    headers = [{"Name": "X-Canary", **condition} for condition in conditions] + [{"Name": "x-other", "Present": True, "Invert": True}]
    retries = {"NumRetries": 9, "RetryOnConnectFailure": True, "RetryOnStatusCodes": [503], "RetryOn": ["reset", "cancelled"]}
    match = {"PathPrefix": "/SHOP.cart/", "CaseInsensitive": True, "Header": headers, "Methods": ["post"]}
    routes = [
        {"Match": {"HTTP": {"QueryParam": [{"Name": "q", "Present": True}, {"Name": "r", "Regex": "a+"}]}}},
        {"Match": {"HTTP": match}, "Destination": {"ServiceSubset": "v1", "IdleTimeout": "1m", **retries}},
        {"Match": {"HTTP": {"PathExact": "/shop.Cart/Checkout"}}, "Destination": {"RequestHeaders": {"Remove": ["role"]}}},
    ]
    write_entry(shop.back, "service-router", "cart", Routes=routes)
    for client in shop.clients:
        wait_until(f"the router at {client.kind}", lambda client=client: client.call(1, "Get", "x-canary=yes") == {"a": 1})
        assert client.call(1, "Get", "x-canary=no") == {"c": 1}
        assert client.call(1, "Checkout") == {"c" if client.kind == "envoy" else UNAVAILABLE: 1}
    require_no_rejection(shop.front)
    ok("every kind of condition matches, and gRPC fails the route that it cannot apply")


class Mirror(BaseHTTPRequestHandler):
    """Responds with the request's path and headers."""

    def do_GET(self) -> None:
        body = json.dumps({"path": self.path} | {name.lower(): value for name, value in self.headers.items()}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        pass


def get(port: int, path: str) -> dict[str, Any]:
    """What the mirror has received, with the status and the header `canary` of the response."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers={"role": "admin", "x-forwarded-client-cert": "forged"})
    try:
        with urllib.request.urlopen(request, timeout=30) as response:
            return dict(json.load(response), status=response.status, canary=response.headers["canary"])
    except urllib.error.HTTPError as error:
        return {"status": error.code}


def http(agent: Agent) -> None:
    mirror = ThreadingHTTPServer(("127.0.0.1", next(PORTS)), Mirror)
    threading.Thread(target=mirror.serve_forever, daemon=True).start()
    local, exposed, upstream = mirror.server_address[1], next(PORTS), next(PORTS)
    tls = {"TLSMaxVersion": "TLSv1_2", "CipherSuites": ["TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"]}
    write_entry(agent, "mesh", "mesh", TLS={"Incoming": tls, "Outgoing": tls})
    expose = {"Paths": [{"Path": "/health", "ListenerPort": exposed, "LocalPathPort": local}]}
    inbound = {"MaxInboundConnections": 99, "LocalRequestTimeoutMs": 20000, "BalanceInboundConnections": "exact_balance"}
    write_entry(agent, "service-defaults", "api", Protocol="http", Expose=expose, **inbound)
    ejection = {"Interval": "5s", "MaxFailures": 9, "EnforcingConsecutive5xx": 50, "MaxEjectionPercent": 50, "BaseEjectionTime": "1s"}
    limits = {"MaxConnections": 9, "MaxPendingRequests": 9, "MaxConcurrentRequests": 9}
    outbound = {"Limits": limits, "PassiveHealthCheck": ejection, "BalanceOutboundConnections": "exact_balance"}
    write_entry(agent, "service-defaults", "web", UpstreamConfig={"Defaults": outbound})
    write_entry(agent, "service-splitter", "api", Splits=[{"Weight": 100, "ResponseHeaders": {"Set": {"canary": "10%%"}}}])
    variables = {"Set": {"x-all": " ".join(f"%{name}%" for name in VARIABLES), "x-from": "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"}}
    changes = {"RequestHeaders": variables | {"Remove": ["role"], "Add": {"via": "mesh"}}, "ResponseHeaders": variables}
    rewrite = {"PrefixRewrite": "/new/", **changes}
    write_entry(agent, "service-router", "api", Routes=[{"Match": {"HTTP": {"PathPrefix": "/old/"}}, "Destination": rewrite}])
    sidecars = [
        Sidecar.register(agent, "api", "api", Port=local).start("envoy"),
        Sidecar.register(agent, "web", "web", {"api": upstream}, Port=next(PORTS)).start("envoy"),
    ]
    for sidecar in sidecars:
        sidecar.wait_until_passing()

    wait_until("a denied request", lambda: get(upstream, "/") == {"status": 403})
    assert [get(exposed, path)["status"] for path in ("/health", "/health/../secret", "/")] == [200, 404, 404]
    allow(agent, "api", "web")
    wait_until("an allowed request", lambda: get(upstream, "/")["status"] == 200)
    seen = get(upstream, "/old/a")
    assert [seen.get(name) for name in ("path", "role", "via", "canary", "x-from")] == ["/new/a", None, "mesh", "10%", "127.0.0.1"], seen
    caller = seen["x-forwarded-client-cert"]
    assert caller.endswith("/svc/web") and "forged" not in caller, caller
    assert not any(sidecar.rejected_updates() for sidecar in sidecars)
    ok("Envoy rewrites requests, names their caller, and exposes only the listed path")
    agent.request("DELETE", "/v1/config/mesh/mesh")


def many_denials(agent: Agent) -> None:
    """The longest name and about as many names as the expression for Envoy can have."""
    sidecar = Sidecar.register(agent, "db", "db", Port=echo_port()).start("envoy")
    sidecar.wait_until_passing()
    denied = ["x" * 256, *(hashlib.sha256(str(number).encode()).hexdigest()[:10] for number in range(750))]
    sources = [{"Name": name, "Action": "deny"} for name in denied]
    write_entry(agent, "service-intentions", "db", Sources=[*sources, {"Name": "*", "Action": "allow"}])
    other = identity(agent, denied[-1][:-1])
    wait_until("Envoy to admit another name", lambda: admits(sidecar, other), seconds=60)
    assert not admits(sidecar, identity(agent, denied[-1])) and not sidecar.rejected_updates()
    ok(f"Envoy admits all callers but {len(denied)}")


def test(kinds: Sequence[str]) -> None:
    with cluster_of(1) as cluster:
        shop = Shop(cluster, kinds)
        resolvers(shop)
        routers(shop)
        agent = add_agent(cluster, "mesh")
        http(agent)
        many_denials(agent)
