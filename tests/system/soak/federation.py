"""Two datacenters with access control and TLS on every port, and connections to them."""

import base64
import json
import os
import ssl
import uuid
from http.client import HTTPException, HTTPSConnection

from harness import FILES, Agent, run, wait_until
from hosts import Host

MANAGEMENT, PROGRAM, AGENT = (str(uuid.uuid4()) for _ in range(3))
CA = f"{FILES}/consul-agent-ca.pem"
HTTPS, ETCD = 8501, 2379
RIGHTS = {
    AGENT: {"node_prefix": "write", "service_prefix": "write"},
    PROGRAM: dict.fromkeys(["key_prefix", "service_prefix", "session_prefix", "etcd_key_prefix", "znode_prefix"], "write")
    | {"node_prefix": "read"},
}


class Refused(OSError):
    def __init__(self, status, text):
        super().__init__(f"{status} {text}")
        self.status, self.text = status, text


class Api:
    """A connection to one port of a host. Every failure is an OSError."""

    def __init__(self, node, token=PROGRAM, port=HTTPS):
        self.node, self.connection = node, HTTPSConnection(node.address, port, timeout=12, context=node.tls)
        self.headers = {"Authorization" if port == ETCD else "X-Consul-Token": token}

    def send(self, method, path, body=None):
        """Returns at once. Bytes in the body are sent in base64."""
        text = body and json.dumps(body, default=lambda data: base64.b64encode(data).decode())
        self.connection.request(method, path, text, self.headers)

    def call(self, method, path, body=None):
        try:
            self.send(method, path, body)
            answer = self.connection.getresponse()
            text = answer.read().decode()
        except HTTPException as error:
            raise OSError(repr(error)) from error
        if answer.status != 200:
            raise Refused(answer.status, text)
        return json.loads(text or "null")

    def close(self):
        self.connection.close()


class Node(Host):
    """The first server and the first client agent of a datacenter are never restarted, because that would hide a leak."""

    def __init__(self, datacenter, role, number):
        super().__init__(f"{datacenter}-{role}{number}")
        self.datacenter, self.role, self.is_permanent = datacenter, role, number == 0
        self.tls = ssl.create_default_context(cafile=CA)
        options = [f"-{role}", f"-dc={datacenter}", f"-additional-ipaddress={self.address}"]
        run(os.environ["QUORATE"], "tls", "cert", "create", *options, cwd=FILES)
        self.certificate = f"{FILES}/{datacenter}-{role}-consul-{number}"

    def configure(self, servers, key):
        files = {"ca_file": CA, "cert_file": f"{self.certificate}.pem", "key_file": f"{self.certificate}-key.pem"}
        verify = dict.fromkeys(["verify_incoming", "verify_outgoing", "verify_server_hostname"], True)
        settings = {
            "datacenter": self.datacenter,
            "primary_datacenter": "dc1",
            "retry_join": [other.shared for other in servers if other.datacenter == self.datacenter],
            "retry_interval": "1s",
            "encrypt": key,
            "leave_on_terminate": False,
            "tls": {"defaults": files, "internal_rpc": verify},
            "ports": {"http": -1, "https": HTTPS},
            "acl": {"enabled": True, "default_policy": "deny", "tokens": {"agent": AGENT, "dns": PROGRAM}},
        }
        if self.role == "server":
            settings |= {
                "server": True,
                "bootstrap_expect": 3,
                "retry_join_wan": [other.shared for other in servers if other.datacenter != self.datacenter],
                "retry_interval_wan": "1s",
                "replication": {"prefixes": {"global/": "dc1"}},
                "autopilot": {"cleanup_dead_servers": False},
                # Small bounds, so that the first third of the hour reaches them.
                "history": {"bytes": 16 << 20},
                "etcd": {"history_bytes": 16 << 20},
                # The checkpoints are merged every 64 intervals, and the first merge takes a few MiB that the server keeps.
                "raft_snapshot_interval": "5s",
                "raft_logstore": {"wal": {"segment_size_mb": 8}},
            }
            settings["ports"] |= {"etcd": ETCD, "zookeeper": 2181}
            settings["acl"]["enable_token_replication"] = True
            settings["acl"]["tokens"]["initial_management" if self.datacenter == "dc1" else "replication"] = MANAGEMENT
        self.agent = Agent(self, **settings)

    def ask(self, method, path, body=None):
        """One request of the operator."""
        api = Api(self, MANAGEMENT)
        try:
            return api.call(method, path, body)
        finally:
            api.close()


class Federation:
    def __init__(self):
        run(os.environ["QUORATE"], "tls", "ca", "create", cwd=FILES)
        self.servers = {name: [Node(name, "server", number) for number in range(3)] for name in ("dc1", "dc2")}
        self.agents = [Node("dc1", "client", number) for number in range(2)]
        servers = [*self.servers["dc1"], *self.servers["dc2"]]
        self.nodes = [*servers, *self.agents]
        key = run(os.environ["QUORATE"], "keygen").strip()
        for node in self.nodes:
            node.configure(servers, key)
            node.agent.start()
        primary = self.servers["dc1"][0]
        wait_until("the first token", lambda: primary.ask("GET", "/v1/acl/tokens"))
        for number, (secret, rights) in enumerate(RIGHTS.items()):
            rules = "\n".join(f'{resource} "" {{ policy = "{right}" }}' for resource, right in rights.items())
            policy = primary.ask("PUT", "/v1/acl/policy", {"Name": f"policy{number}", "Rules": rules})
            primary.ask("PUT", "/v1/acl/token", {"SecretID": secret, "Policies": [{"ID": policy["ID"]}]})
        self.wait_until_healthy()

    def leader(self, datacenter):
        servers = self.servers[datacenter]
        address = wait_until("a leader", lambda: servers[0].ask("GET", "/v1/status/leader"))
        return next(server for server in servers if address.startswith(f"{server.shared}:"))

    def wait_until_healthy(self):
        def is_healthy(name, server):
            expected = {node.name for node in self.nodes if node.datacenter == name}
            passing = {check["Node"] for check in server.ask("GET", "/v1/health/state/passing")}
            return expected <= passing and server.ask("GET", "/v1/operator/autopilot/health")["FailureTolerance"] == 1

        for name, servers in self.servers.items():
            wait_until(f"all nodes of {name}", lambda name=name, server=servers[0]: is_healthy(name, server), pause=0.5)
        for node in self.nodes:
            assert node.program.poll() is None, f"{node.name} has ended"
