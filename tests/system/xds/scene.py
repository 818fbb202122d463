"""What the parts share: the built programs, a cluster that denies by default, sidecars, and gRPC clients."""

import itertools
import os
import shlex
import socket
import socketserver
import subprocess
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from harness import Agent, Cluster, Host, call, wait_until

HERE = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
BUILT = CACHE / "quorate-ci/xds"
PYTHON = BUILT / "venv/bin/python"
ADMIN_TOKEN = "5d2c9b1e-7a44-4f0b-9c63-0e8f1a2b3c4d"
ACL = {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": ADMIN_TOKEN, "agent": ADMIN_TOKEN}}
# All hosts are addresses of one loopback interface, so every listener gets a port of its own.
PORTS = itertools.count(22000)


def ok(text: str) -> None:
    print(f"ok: {text}", flush=True)


def envoy_program() -> str:
    return os.environ.get("ENVOY") or str(next(BUILT.glob("venv/lib/*/site-packages/envoy/_bin/envoy")))


def new_host(name: str) -> Host:
    host = Host(f"{name}{next(PORTS)}")
    host.environment = {"CONSUL_HTTP_ADDR": f"{host.address}:8500", "CONSUL_HTTP_TOKEN": ADMIN_TOKEN}
    return host


@contextmanager
def cluster_of(servers: int) -> Iterator[Cluster]:
    with Cluster([new_host("server") for _ in range(servers)], acl=ACL) as cluster:
        cluster.wait_for_leader()
        yield cluster


def add_agent(cluster: Cluster, name: str, **settings: Any) -> Agent:
    """Starts a client agent with a port for xDS."""
    host = new_host(name)
    defaults = {"ports": {"grpc": 8502}, "addresses": {"grpc": host.address, "grpc_tls": host.address}}
    agent = cluster.add(host, acl=ACL | {"tokens": {"agent": ADMIN_TOKEN}}, **defaults | settings)
    wait_until(f"{agent.name} in the catalog", lambda: agent.request("GET", f"/v1/catalog/node/{agent.name}"))
    return agent


def write(agent: Agent, path: str, body: object = None) -> Any:
    """Repeats a request that an election fails."""
    return wait_until(f"PUT {path}", lambda: [agent.request("PUT", path, body)], seconds=60)[0]


def write_entry(agent: Agent, kind: str, name: str, **fields: object) -> None:
    write(agent, "/v1/config", {"Kind": kind, "Name": name, **fields})


def allow(agent: Agent, destination: str, *sources: str) -> None:
    write_entry(agent, "service-intentions", destination, Sources=[{"Name": name, "Action": "allow"} for name in sources])


def new_token(agent: Agent, service: str) -> dict[str, Any]:
    return dict(write(agent, "/v1/acl/token", {"ServiceIdentities": [{"ServiceName": service}]}))


def require_no_rejection(agent: Agent) -> None:
    rejecting = [client for client in agent.request("GET", "/v1/agent/xds") if client["Rejected"]]
    assert not rejecting, f"clients have rejected updates: {rejecting}"


@dataclass
class Sidecar:
    """A service instance, and the proxy that runs for it."""

    agent: Agent
    instance: str
    port: int
    token: dict[str, Any]
    admin: str = ""

    @classmethod
    def register(
        cls, agent: Agent, service: str, instance: str, upstreams: Mapping[str, int] = {}, config: object = None, **fields: Any
    ) -> Sidecar:
        """`upstreams` has the local port of each service."""
        port, token = next(PORTS), new_token(agent, service)
        proxy = {"Upstreams": [{"DestinationName": name, "LocalBindPort": local} for name, local in upstreams.items()], "Config": config}
        # The default check of the port has an interval of ten seconds.
        checks = [{"Name": "port", "TCP": f"127.0.0.1:{port}", "Interval": "1s"}, {"Name": "alias", "AliasService": instance}]
        sidecar = {"Port": port, "Proxy": proxy, "Checks": checks, "Weights": fields.get("Weights")}
        definition = {"ID": instance, "Name": service, "Address": "127.0.0.1", "Connect": {"SidecarService": sidecar}, **fields}
        agent.host.request("PUT", 8500, "/v1/agent/service/register", definition, {"X-Consul-Token": token["SecretID"]})
        return cls(agent, instance, port, token)

    def start(self, program: str, *options: str) -> Sidecar:
        """`program` is `envoy` or `proxy`. The options are Envoy's."""
        command = f"quorate connect {program} -sidecar-for={self.instance} -token={self.token['SecretID']}"
        if program == "envoy":
            self.admin = f"127.0.0.1:{next(PORTS)}"
            command += f" -admin-bind={self.admin} -envoy-binary={envoy_program()} -- --concurrency 1 {shlex.join(options)}"
        self.process = self.agent.host.start(command, log=f"{program}-{self.instance}")
        return self

    def wait_until_passing(self) -> None:
        def is_passing() -> bool:
            self.agent.host.require_running()
            checks = self.agent.request("GET", f"/v1/health/node/{self.agent.name}")
            return {check["Status"] for check in checks if check["ServiceID"] == f"{self.instance}-sidecar-proxy"} == {"passing"}

        wait_until(f"the sidecar of {self.instance} to pass", is_passing, seconds=120)

    def rejected_updates(self) -> dict[str, int]:
        """Envoy's own count, which also has the rejections of earlier streams."""
        stats = call("GET", f"http://{self.admin}/stats?format=json&filter=update_rejected")["stats"]
        return {stat["name"]: stat["value"] for stat in stats if stat.get("value")}


class Echo(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        try:
            while data := self.request.recv(1024):
                self.request.sendall(data)
        except OSError:
            pass


@cache
def echo_port() -> int:
    """The port of a service that returns what it receives."""
    server = socketserver.ThreadingTCPServer(("127.0.0.1", next(PORTS)), Echo)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def connect(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), timeout=30)


def in_own_thread[**P, R](function: Callable[P, R]) -> Callable[P, R]:
    """OpenSSL keeps errors by thread, and Python can report that of a refused connection for the next, healthy one."""

    def run(*arguments: P.args, **options: P.kwargs) -> R:
        with ThreadPoolExecutor(1) as pool:
            return pool.submit(function, *arguments, **options).result()

    return run


@in_own_thread
def echoes(connection: socket.socket) -> bool:
    """False if the peer has closed the connection. A timeout is an error."""
    try:
        connection.sendall(b"?")
        return connection.recv(1) == b"?"
    except TimeoutError:
        raise
    except OSError:
        return False


def reaches(port: int) -> bool:
    with connect(port) as connection:
        return echoes(connection)


@contextmanager
def repeating(*actions: Callable[[], None], pause: float = 0.02) -> Iterator[None]:
    """Repeats each action in a thread of its own during a block, and at least once. Raises the first failure."""
    finished, failures = threading.Event(), list[Exception]()

    def repeat(action: Callable[[], None]) -> None:
        try:
            action()
            while not finished.wait(pause):
                action()
        except Exception as failure:
            failures.append(failure)

    threads = [threading.Thread(target=repeat, args=[action]) for action in actions]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        finished.set()
        for thread in threads:
            thread.join()
    if failures:
        raise failures[0]


def start_backend(host: Host, name: str, port: int) -> subprocess.Popen[bytes]:
    process = host.start(PYTHON, HERE / "backend.py", name, f"127.0.0.1:{port}", log=name)
    wait_until(f"the port of {name}", lambda: connect(port).close() is None)
    return process


class Client:
    """A running client.go, Client.java or client.py, which has the host's file `xds.json`."""

    def __init__(self, host: Host, kind: str, target: str) -> None:
        self.kind, self.target, self.lock = kind, target, threading.Lock()
        match kind:
            case "go":
                command = [f"{BUILT}/client"]
            case "java":
                command = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{BUILT}:{(BUILT / 'classpath').read_text()}", "Client"]
            case _:
                command = [str(PYTHON), f"{HERE}/client.py"]
        environment = os.environ | {"GRPC_XDS_BOOTSTRAP": f"{host.files}/xds.json"}
        with open(host.log(f"client-{kind}"), "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, env=environment)
        host.programs[self.process] = host.log(f"client-{kind}")

    def call(self, count: int, method: str = "Get", header: str = "", target: str = "") -> Counter[str]:
        """How many calls each instance has answered. A failure counts as `error-CODE`."""
        assert self.process.stdin and self.process.stdout
        with self.lock:
            self.process.stdin.write(f"{target or self.target} /shop.Cart/{method} {count} {header}\n".encode())
            self.process.stdin.flush()
            answers = self.process.stdout.readline().decode().split()
        assert len(answers) == count, f"the client {self.kind} has ended"
        return Counter(answers)
