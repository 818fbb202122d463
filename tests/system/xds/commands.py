"""`quorate xds bootstrap` and `quorate connect envoy`: TLS, Nomad's command line, and where the token is visible."""

import contextlib
import json
import re
import socket
import socketserver
import threading
from functools import partial
from pathlib import Path

from harness import NETWORKS, Agent, Cluster, Host, call, send, wait_until
from scene import (
    ACL,
    ADMIN_TOKEN,
    PORTS,
    Client,
    Sidecar,
    add_agent,
    allow,
    cluster_of,
    echo_port,
    envoy_program,
    new_host,
    new_token,
    ok,
    reaches,
    start_backend,
    write,
)


def refuses(host: Host, command: str, reason: str) -> None:
    done = host.run(command, check=False)
    assert done.returncode == 1 and reason in done.stdout and ADMIN_TOKEN not in done.stdout, f"{command}: {done.stdout}"


def page(address: str, path: str) -> str:
    return send("GET", f"http://{address}{path}")[0].decode()


def copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


def relay(path: str, host: str, port: int) -> None:
    """Makes a Unix socket that leads to a port."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), socket.create_connection((host, port)) as agent:
                threading.Thread(target=copy, args=(self.request, agent), daemon=True).start()
                copy(agent, self.request)

    server = socketserver.ThreadingUnixStreamServer(path, Handler)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()


def tokens(cluster: Cluster, agent: Agent) -> None:
    refuses(cluster.servers[0], "quorate xds bootstrap -token=", "ports.grpc")
    refuses(agent.host, "quorate xds bootstrap", "-token-file")
    refuses(agent.host, f"quorate xds bootstrap -token={ADMIN_TOKEN}", "administrator's token")
    assert "metadata" not in json.loads(agent.host.run("quorate xds bootstrap -token="))["node"]
    ok("xds bootstrap writes no administrator's token, and says what to set if the port is off")

    sidecar = Sidecar.register(agent, "db", "db", Port=echo_port()).start("envoy")
    sidecar.wait_until_passing()
    process = Path("/proc", str(sidecar.process.pid))
    assert (process / "exe").resolve() == Path(envoy_program()).resolve(), "Envoy must replace the command"
    texts = {name: (process / name).read_text() for name in ("cmdline", "environ")}
    texts |= {path: page(sidecar.admin, path) for path in ("/config_dump?include_eds", "/server_info", "/certs", "/clusters", "/stats")}
    for place, text in texts.items():
        # The second form of a key is the same in base64.
        for secret in (sidecar.token["SecretID"], ADMIN_TOKEN, "PRIVATE KEY", "LS0tLS1CRUdJTiBQUklWQVRF", "LS0tLS1CRUdJTiBFQyBQ"):
            assert secret not in text, f"{place} shows {secret}"
    assert (process / "fd/0").stat().st_nlink == 0, "the bootstrap file has a name"
    ok("neither the list of processes nor Envoy's admin port shows a token or a key")

    del agent.host.programs[sidecar.process]
    sidecar.process.terminate()
    assert sidecar.process.wait(60) == 0, "SIGTERM must end Envoy"
    sidecar.start("envoy").wait_until_passing()


def nomad(agent: Agent, name: str, port: int, tls_flags: str = "") -> None:
    """Nomad runs the command beside the agent, and Envoy in the task's directory, where a socket leads to the agent."""
    upstream, admin, ready, metrics = next(PORTS), f"127.0.0.2:{next(PORTS)}", f"127.0.0.1:{next(PORTS)}", f"127.0.0.1:{next(PORTS)}"
    config = {"envoy_stats_tags": ["nomad.job=shop"], "envoy_prometheus_bind_addr": metrics}
    sidecar = Sidecar.register(agent, "web", name, {"db": upstream}, config, Port=echo_port())
    relay(f"{agent.host.files}/{name}.sock", agent.host.address, port)
    flags = f"-grpc-addr unix://{name}.sock -http-addr {agent.host.address}:8500 -admin-bind {admin} -address {ready}"
    command = f"quorate connect envoy {flags} -proxy-id {name}-sidecar-proxy -bootstrap -token {sidecar.token['SecretID']} {tls_flags}"
    refuses(agent.host, command.replace("-sidecar-proxy", "-late"), "register it first")
    refuses(agent.host, f"{command} -gateway ingress", "-gateway is not supported")
    agent.host.run(f"{command} -namespace default > {name}.json")
    agent.host.start(envoy_program(), "-c", f"{name}.json", "--concurrency", "1", "--disable-hot-restart", log=name)
    wait_until("the port for probes", lambda: page(ready, "/ready") == "", seconds=120)
    wait_until("the upstream", partial(reaches, upstream), seconds=120)
    assert 'nomad_job="shop"' in page(metrics, "/metrics")
    assert "PRIVATE KEY" not in page(admin, "/config_dump")
    ok(f"Envoy runs with Nomad's command line, {'with' if tls_flags else 'without'} TLS")


def with_tls(cluster: Cluster, plain: Agent) -> None:
    authority = new_host("authority")
    # That is the address of the next host.
    addresses = f"-additional-ipaddress=127.0.1.{authority.number + 1}"
    authority.run(f"quorate tls ca create; quorate tls cert create -client {addresses}; quorate tls cert create -cli")
    (ca,), (key,), (own_key,) = (list(Path(authority.files).glob(name)) for name in ("*-ca.pem", "*-client-*-key.pem", "*-cli-*-key.pem"))
    files = {"ca_file": str(ca), "key_file": str(key), "cert_file": str(key).replace("-key", "")}
    agent = add_agent(cluster, "tls", ports={"grpc_tls": 8503}, tls={"grpc": files | {"verify_incoming": True}})
    flags = f"-grpc-ca-file={ca} -grpc-client-key={own_key} -grpc-client-cert={str(own_key).replace('-key', '')}"
    nomad(agent, "web-tls", 8503, flags)

    port = next(PORTS)
    start_backend(plain.host, "a", port)
    write(plain, "/v1/agent/service/register", {"Name": "cart", "Address": "127.0.0.1", "Port": port})
    agent.host.run(f"quorate xds bootstrap {flags} -token={new_token(agent, 'shop')['SecretID']} > xds.json")
    client = Client(agent.host, "python", "xds:///cart")
    wait_until("a call with TLS to the agent", lambda: client.call(1) == {"a": 1}, seconds=120)
    ok("a gRPC client reaches its agent with TLS")

    stranger = Sidecar.register(agent, "web", "stranger", Port=echo_port())
    admin = f"127.0.0.1:{next(PORTS)}"
    agent.host.start(
        f"quorate connect envoy -sidecar-for={stranger.instance} -admin-bind={admin} {flags} -tls-server-name=other.example"
        f" -envoy-binary={envoy_program()}"
    )
    wait_until("Envoy to refuse the agent", lambda: re.search(r"local_agent.ssl.fail_verify_san: [1-9]", page(admin, "/stats")))
    assert "stranger" not in agent.host.run("quorate xds clients")
    ok("Envoy refuses an agent whose certificate has another name")


def stored_settings(cluster: Cluster) -> None:
    """A write cannot have these settings, but the agent's own file can."""
    services = [
        {"name": name, "port": 1, "token": ADMIN_TOKEN, "connect": {"sidecar_service": {"proxy": {"config": {setting: "x"}}}}}
        for name, setting in (("metrics", "envoy_statsd_url"), ("template", "envoy_bootstrap_json_tpl"))
    ]
    host = add_agent(cluster, "stored", services=services).host
    assert "remove Config.envoy_statsd_url" in host.run("quorate connect envoy -sidecar-for=metrics -bootstrap 2>&1 >/dev/null")
    refuses(host, "quorate connect envoy -sidecar-for=template -bootstrap", "envoy_bootstrap_json_tpl")
    ok("connect envoy names a setting that it does not apply, and fails only if that could protect")


def ports_for_nomad(cluster: Cluster) -> None:
    """Nomad dials the reported port at the address at which it has asked. Here that is not loopback."""
    address = f"{NETWORKS['shared']}.1"
    for addresses, is_reported in (({}, False), ({"grpc": "127.0.0.1"}, True)):
        host, grpc = new_host("nomad"), next(PORTS)
        agent = cluster.add(host, acl=ACL, ports={"grpc": grpc}, addresses={"http": f"{host.address} {address}"} | addresses)
        for asked, expected in ((host.address, True), (address, is_reported)):
            own = wait_until("the agent", partial(call, "GET", f"http://{asked}:8500/v1/agent/self", None, {"X-Consul-Token": ADMIN_TOKEN}))
            assert (own["DebugConfig"]["GRPCPort"], bool(own.get("xDS"))) == (grpc if expected else -1, expected), (addresses, asked)
        agent.stop()
    ok("a port that is on loopback by default is reported only on loopback")


def test() -> None:
    with cluster_of(1) as cluster:
        agent = add_agent(cluster, "plain")
        allow(agent, "db", "web")
        tokens(cluster, agent)
        nomad(agent, "web", 8502)
        with_tls(cluster, agent)
        stored_settings(cluster)
        ports_for_nomad(cluster)
