"""The service mesh with Traefik, with Consul's own proxy, and with a root that rotates while the leader dies.

quorate has three servers and two client agents, and denies by default. The clients run on one host and the services on
the other. Each proxy has a token with only the identity of its service. The short trial has one server, and no
rotation.

Packages: iproute2 openssl
Conda: consul=1.7.3 traefik=3.7.1
"""

import http.client
import http.server
import ssl
import subprocess
import threading
from collections import Counter

from harness import QUICK, wait_until
from loopback import Host, prepare

# The program that is the sidecar proxy of each service, and its port.
SERVICES = {"web": ("quorate", 21000), "wiki": ("consul", 21001)}
CLIENTS = {"shop": ("quorate", 21002), "cron": ("consul", 21003)}
# Where each client finds each service.
UPSTREAMS = {("shop", "web"): 9000, ("shop", "wiki"): 9001, ("cron", "web"): 9002, ("cron", "wiki"): 9003}
TRAEFIK_PORT = 8000
TRAEFIK_TAGS = [
    "traefik.enable=true",
    "traefik.consulcatalog.connect=true",
    "traefik.http.routers.web.rule=PathPrefix(`/`)",
]
# The number of connections before the rotation, and again after it.
CONNECTIONS = 300


def serve(name):
    """Starts a web server that returns its name, and returns its port. The catalog has another address for it."""

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        wbufsize = -1

        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Length", str(len(name)))
            self.end_headers()
            self.wfile.write(name.encode())

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


def fetch(port):
    """One request on a new connection. Returns the answer, or what went wrong."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        connection.request("GET", "/")
        answer = connection.getresponse()
        return answer.read().decode() if answer.status == 200 else f"status {answer.status}"
    except (ConnectionResetError, BrokenPipeError):
        return "closed"
    except (OSError, http.client.HTTPException) as error:
        return repr(error)
    finally:
        connection.close()


def expect(what, port, *answers):
    def ready():
        if (answer := fetch(port)) not in answers:
            raise OSError(answer)
        return True

    wait_until(what, ready)


def identity(host, name):
    return host.ask("/v1/acl/token", {"ServiceIdentities": [{"ServiceName": name}]})["SecretID"]


def start_sidecar(host, name, program, port, upstreams=(), **service):
    token = identity(host, name)
    sidecar = {"Port": port, "Proxy": {"Upstreams": list(upstreams)}}
    definition = {"Name": name, "Connect": {"SidecarService": sidecar}, **service}
    host.request("PUT", 8500, "/v1/agent/service/register", definition, {"X-Consul-Token": token})
    host.start(f"{program} connect proxy -sidecar-for {name} -token {token}")


def traefik(front):
    catalog = {
        "connectAware": True,
        "exposedByDefault": False,
        "refreshInterval": "1s",
        "endpoint": {"address": f"{front.address}:8500", "token": identity(front, "traefik")},
    }
    settings = {
        "global": {"checkNewVersion": False, "sendAnonymousUsage": False},
        "entryPoints": {"http": {"address": f"127.0.0.1:{TRAEFIK_PORT}"}},
        "providers": {"consulCatalog": catalog},
    }
    front.write("traefik.yaml", settings)
    front.start("traefik --configFile=traefik.yaml")
    front.run("quorate intention create traefik web")
    expect("Traefik to reach web", TRAEFIK_PORT, "web")
    # Traefik keeps its connection, so the proxy must end it.
    front.run("quorate intention delete traefik web")
    expect("Traefik to be refused", TRAEFIK_PORT, "status 502", "status 500")
    front.run("quorate intention create traefik web")
    expect("Traefik to reach web again", TRAEFIK_PORT, "web")
    print("Traefik reaches a service behind quorate's proxy, while an intention allows it", flush=True)


def both_proxies(front):
    for (client, service), port in UPSTREAMS.items():
        front.run(f"quorate intention create {client} {service}")
        expect(f"{client} to reach {service}", port, service)
        front.run(f"quorate intention delete {client} {service}")
        expect(f"{client} to be refused by {service}", port, "closed")
        front.run(f"quorate intention create {client} {service}")
        expect(f"{client} to reach {service} again", port, service)
        print(f"The proxy of {CLIENTS[client][0]} reaches that of {SERVICES[service][0]}, while allowed", flush=True)


def active_root(host):
    (root,) = (root["RootCert"] for root in host.ask("/v1/connect/ca/roots")["Roots"] if root["Active"])
    return root


def signed_by(root, host, port):
    """Whether this root itself has signed the leaf that a proxy presents. A cross-signed root does not count."""
    host.write("root.pem", root)
    host.write("leaf.pem", ssl.get_server_certificate((host.address, port), timeout=30))
    command = ["openssl", "verify", "-no-CApath", "-CAfile", "root.pem", "leaf.pem"]
    return subprocess.run(command, cwd=host.files, capture_output=True).returncode == 0


def rotation(agents, front, back):
    proxies = {"shop": (front, CLIENTS["shop"][1]), "web": (back, SERVICES["web"][1])}
    answers, finished = [], threading.Event()

    def connect():
        while not finished.is_set():
            answers.append(fetch(UPSTREAMS["shop", "web"]))

    def more_connections():
        goal = len(answers) + CONNECTIONS
        wait_until(f"{goal} connections", lambda: len(answers) >= goal)

    old = active_root(front)
    assert all(signed_by(old, *proxy) for proxy in proxies.values())
    address = front.ask("/v1/status/leader")
    (leader,) = (host for host in agents if address == f"{host.address}:8300")
    clients = [threading.Thread(target=connect, daemon=True) for _ in range(4)]
    for client in clients:
        client.start()
    more_connections()

    before = len(answers)
    leader.request("POST", 8500, "/v1/connect/ca/rotate", headers=leader.token())
    leader.agent.stop()
    wait_until("a new leader", lambda: front.ask("/v1/status/leader") not in ("", address))
    new = wait_until("the roots", lambda: active_root(front))
    assert new != old, "the rotation was acknowledged, and is lost"
    for name, proxy in proxies.items():
        wait_until(f"a leaf of the new root for {name}", lambda proxy=proxy: signed_by(new, *proxy))
        assert not signed_by(old, *proxy)
    during = len(answers) - before
    more_connections()
    finished.set()
    for client in clients:
        client.join()

    failures = Counter(answer for answer in answers if answer != "web")
    assert not failures, f"of {len(answers)} connections, these failed: {failures}"
    print("The root has rotated, the leader is dead, and both proxies have leaves of the new root")
    print(f"None of {len(answers)} connections failed; {during} came between the rotation and the last new leaf")

    for host, port in ((front, CLIENTS["cron"][1]), (back, SERVICES["wiki"][1])):
        wait_until("a new leaf in Consul's proxy", lambda host=host, port=port: signed_by(new, host, port))
    for (client, service), port in UPSTREAMS.items():
        expect(f"{client} to reach {service} with the new root", port, service)
    # The end of its open connection makes Traefik show its certificate again.
    front.run("quorate intention delete traefik web")
    expect("Traefik to be refused", TRAEFIK_PORT, "status 502", "status 500")
    front.run("quorate intention create traefik web")
    expect("Traefik to reach web with the new root", TRAEFIK_PORT, "web")
    print("Consul's proxies and Traefik work with the new root, too")


def main():
    prepare()
    servers = [Host(f"server{number}") for number in range(1 if QUICK else 3)]
    front, back = Host("front"), Host("back")
    agents = [*servers, front, back]
    for host in agents:
        host.configure_agent(servers, connect={"enabled": True}, retry_interval="1s").start()
    for host in agents:
        host.agent.wait_for_leader()
    management = servers[0].ask("/v1/acl/bootstrap", {})["SecretID"]
    for host in agents:
        host.environment["CONSUL_HTTP_TOKEN"] = management
        host.give_agent_token()
    wait_until("all voters", lambda: len(front.ask("/v1/status/peers")) == len(servers))

    for name, (program, port) in SERVICES.items():
        start_sidecar(back, name, program, port, Port=serve(name), Tags=TRAEFIK_TAGS if name == "web" else [])
    for name, (program, port) in CLIENTS.items():
        upstreams = [{"DestinationName": service, "LocalBindPort": UPSTREAMS[name, service]} for service in SERVICES]
        start_sidecar(front, name, program, port, upstreams, Port=serve(name))

    traefik(front)
    both_proxies(front)
    if not QUICK:
        rotation(agents, front, back)


main()
