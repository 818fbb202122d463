"""What the tests of etcd's API share: servers with that port, certificates, and a client of the JSON gateway."""

import base64
import json
import os
from http.client import HTTPConnection

from harness import FILES, wait_until
from loopback import Host

CERTIFICATES = f"{FILES}/certificates"


def encoded(value):
    """A request with its bytes in base64."""
    return json.dumps(value, default=lambda data: base64.b64encode(data).decode())


class Gateway:
    """One connection to the JSON gateway of a host."""

    def __init__(self, host, headers=None):
        self.host, self.headers = host, headers or {}
        self.connection = HTTPConnection(host.address, 2379, timeout=120)

    def call(self, path, request):
        """The status and the answer."""
        self.connection.request("POST", f"/v3/{path}", encoded(request), self.headers)
        answer = self.connection.getresponse()
        return answer.status, json.load(answer)

    def revision(self):
        """The newest revision. The server has applied it when this returns."""
        status, answer = self.call("kv/range", {"key": b"none"})
        assert status == 200, answer
        return int(answer["header"]["revision"])

    def watch(self, request):
        """The messages of a watch, which has a connection of its own."""
        connection = HTTPConnection(self.host.address, 2379, timeout=120)
        connection.request("POST", "/v3/watch", encoded({"create_request": request}), self.headers)
        with connection.getresponse() as answer:
            for line in answer:
                message = json.loads(line)
                yield message.get("result", message)


def start_etcd(name, is_secure=False):
    """Starts a real etcd with one member. A secure one asks for the certificates of `start_secure_servers`."""
    host = Host(name)
    clients, peers = endpoints([host], "https" if is_secure else "http"), f"http://{host.address}:2380"
    tls = "--client-cert-auth --trusted-ca-file={} --cert-file={} --key-file={}".format(*certificate("server"))
    host.etcd_command = (
        f"etcd --name={name} --data-dir=data --listen-client-urls={clients} --advertise-client-urls={clients} "
        f"--listen-peer-urls={peers} --initial-advertise-peer-urls={peers} --initial-cluster={name}={peers} "
        f"--listen-metrics-urls=http://{host.address}:2381 {tls if is_secure else ''}"
    )
    restart_etcd(host)
    return host


def restart_etcd(host):
    host.etcd = host.start(host.etcd_command)
    wait_until("etcd", lambda: host.request("GET", 2381, "/health")[0]["health"] == "true")


def start_servers(name, count, **settings):
    """Starts a cluster that speaks etcd's protocol. Unless the settings say otherwise, it denies by default."""
    servers = [Host(f"{name}{number}") for number in range(count)]
    for server in servers:
        server.configure_agent(servers, **{"ports": {"etcd": 2379}} | settings).start()
    for server in servers:
        server.agent.wait_for_leader()
    return servers


def start_secure_servers(name, count, clients, **settings):
    """Starts a cluster that asks for certificates, and denies by default. `clients` has the rules for each common name.

    Each host has the management token. `certificate(NAME)` has the files of a client, also for the name `stranger`,
    which has no token."""
    create_certificates(["server", "stranger", *clients])
    files = dict(zip(("ca_file", "cert_file", "key_file"), certificate("server"), strict=True))
    servers = start_servers(name, count, tls={"etcd": files | {"verify_incoming": True}}, **settings)
    management = wait_until("the first token", lambda: servers[0].ask("/v1/acl/bootstrap", {}))["SecretID"]
    for server in servers:
        server.environment["CONSUL_HTTP_TOKEN"] = management
    tokens = {client: servers[0].create_token(client, rules) for client, rules in clients.items()}
    for server in servers:
        server.write("consul.d/tokens.json", {"etcd": {"certificate_tokens": tokens}})
        server.run("quorate reload")
    return servers


def create_certificates(common_names: list[str]) -> None:
    names = " ".join(common_names)
    addresses = ",".join(f"IP:127.0.1.{number}" for number in range(1, 33))
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    Host(os.path.basename(CERTIFICATES)).run(f"""
        {new} -subj /CN=authority -keyout ca.key -out ca.crt -addext keyUsage=critical,keyCertSign
        for name in {names}; do
            {new} -subj /CN=$name -keyout $name.key -out $name.crt -CA ca.crt -CAkey ca.key \
                -addext basicConstraints=CA:FALSE -addext subjectAltName={addresses}
        done""")


def certificate(name):
    """The files of the authority, of a certificate, and of its key."""
    return [f"{CERTIFICATES}/{file}" for file in ("ca.crt", f"{name}.crt", f"{name}.key")]


def endpoints(servers, scheme="http"):
    return ",".join(f"{scheme}://{server.address}:2379" for server in servers)
