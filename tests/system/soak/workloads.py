"""Clients that create things with ever new names, and delete each a few faults later.

A client lists its things every few seconds. The list must have all whose creation was acknowledged, and none whose deletion
was. A request that fails is repeated, at another node.
"""

import base64
import itertools
import socket
import time
import uuid
from collections import deque

import jute as zk
from federation import ETCD, MANAGEMENT, PROGRAM, Api, Refused

LIFETIME, AUDIT_INTERVAL, TIMEOUT = 150, 10, 180
NO_NODE, NODE_EXISTS = -101, -110


def value(name):
    return (name * 40)[:200]


class Client:
    def __init__(self, title, rate, nodes, draw):
        self.title, self.rate, self.nodes, self.draw = title, rate, nodes, draw
        self.connection, self.rounds, self.failures, self.longest = None, 0, 0, 0

    def connect(self, node):
        return Api(node)

    def retry(self, request, *arguments):
        began = time.monotonic()
        while True:
            try:
                self.connection = self.connection or self.connect(self.draw.choice(self.nodes))
                answer = request(*arguments)
                self.longest = max(self.longest, time.monotonic() - began)
                return answer
            except OSError as error:
                self.failures += 1
                assert time.monotonic() - began < TIMEOUT, f"no success for {TIMEOUT} s: {error}"
                self.disconnect()
                time.sleep(0.2)

    def disconnect(self):
        if self.connection:
            self.connection.close()
        self.connection = None

    def run(self, finished):
        due = time.monotonic()
        while not finished.wait(due - time.monotonic()):
            self.round()
            self.rounds += 1
            due = max(due + 1 / self.rate, time.monotonic() - 1)


class Collection(Client):
    """A subclass has `create`, `delete` and `list`. The first two are safe to repeat."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.live, self.audited = deque(), time.monotonic()
        self.names = (f"n{number:07}" for number in itertools.count())

    def round(self):
        self.retry(self.create, name := next(self.names))
        self.live.append((time.monotonic(), name))
        # On a stalled disk, the deletions can take so long that the newest is due, too.
        while len(self.live) > 1 and self.live[0][0] < time.monotonic() - LIFETIME:
            self.retry(self.delete, self.live.popleft()[1])
        if self.audited < time.monotonic() - AUDIT_INTERVAL:
            self.audit()

    def difference(self, found):
        expected = {name for _, name in self.live}
        lost, revived = sorted(expected - found), sorted(found - expected)
        return f"{len(lost)} lost, {lost[:5]}, and {len(revived)} back, {revived[:5]}" if lost or revived else None

    def audit(self):
        difference = self.difference(self.retry(self.list))
        assert not difference, difference
        self.audited = time.monotonic()
        # So that the load moves between the nodes.
        self.disconnect()

    def copies(self, federation):
        """The lists of other nodes, which must become the same in the end."""
        return []

    def call(self, method, path, body=None, accept=None):
        """A refusal with the text `accept` means that an earlier attempt has succeeded."""
        try:
            return self.connection.call(method, path, body)
        except Refused as refusal:
            if accept is None or accept not in refusal.text:
                raise


class Keys(Collection):
    def __init__(self, prefix, datacenter, *arguments):
        super().__init__(*arguments)
        self.path, self.query = f"/v1/kv/{prefix}/", f"?dc={datacenter}"

    def create(self, name):
        assert self.call("PUT", self.path + name + self.query, value(name)) is True

    def delete(self, name):
        assert self.call("DELETE", self.path + name + self.query) is True

    def list(self):
        return self.intact(self.call("GET", f"{self.path}{self.query}&recurse"))

    def intact(self, entries):
        values = {entry["Key"].partition("/")[2]: base64.b64decode(entry["Value"]).decode() for entry in entries}
        return {name for name, found in values.items() if found == f'"{value(name)}"'}

    def copies(self, federation):
        servers = federation.servers[self.query[4:]] + (federation.servers["dc2"] if "global" in self.path else [])
        return [self.intact(server.ask("GET", f"{self.path}?recurse&stale")) for server in servers]


class Services(Collection):
    """Each has a check. They belong to one agent."""

    def create(self, name):
        service = {"ID": f"{self.nodes[0].name}-{name}", "Name": f"service-{name}", "Tags": [name], "Port": 80}
        self.call("PUT", "/v1/agent/service/register", service | {"Check": {"TTL": "30s", "Status": "passing"}})

    def delete(self, name):
        self.call("PUT", f"/v1/agent/service/deregister/{self.nodes[0].name}-{name}", accept="Unknown service")

    def list(self):
        return {service["Tags"][0] for service in self.call("GET", "/v1/agent/services").values()}

    def copies(self, federation):
        node = federation.servers["dc1"][0].ask("GET", f"/v1/catalog/node/{self.nodes[0].name}")
        return [{service["Tags"][0] for service in node["Services"].values()}]


class Locks(Collection):
    """Each is held by a session of its own, which no check ends. The session of a failed attempt ends by its TTL."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.sessions = {}

    def create(self, name):
        if name not in self.sessions:
            session = {"TTL": "10m", "NodeChecks": [], "Behavior": "delete", "LockDelay": "1s"}
            self.sessions[name] = self.call("PUT", "/v1/session/create", session)["ID"]
        assert self.call("PUT", f"/v1/kv/locks/{name}?acquire={self.sessions[name]}") is True

    def delete(self, name):
        self.call("PUT", f"/v1/session/destroy/{self.sessions[name]}")
        del self.sessions[name]

    def list(self):
        holders = {entry["Key"][6:]: entry.get("Session") for entry in self.call("GET", "/v1/kv/locks/?recurse")}
        return {name for name, session in holders.items() if session == self.sessions.get(name, session)}


class Tokens(Collection):
    """Each has a policy of its own, and is used once."""

    def connect(self, node):
        return Api(node, MANAGEMENT)

    def ids(self, name):
        return [str(uuid.uuid5(uuid.NAMESPACE_OID, name + part)) for part in ("accessor", "secret")]

    def create(self, name):
        accessor, secret = self.ids(name)
        policy = {"Name": name, "Rules": f'key_prefix "{name}" {{ policy = "read" }}'}
        self.call("PUT", "/v1/acl/policy", policy, accept="already exists")
        token = {"AccessorID": accessor, "SecretID": secret, "Description": name, "Policies": [{"Name": name}]}
        self.call("PUT", "/v1/acl/token", token, accept="belongs to another")
        user = Api(self.draw.choice(self.nodes), secret)
        try:
            assert user.call("GET", "/v1/acl/token/self")["AccessorID"] == accessor
        finally:
            user.close()

    def delete(self, name):
        self.call("DELETE", f"/v1/acl/token/{self.ids(name)[0]}", accept="Cannot find")
        if policy := self.call("GET", f"/v1/acl/policy/name/{name}", accept="not found"):
            self.call("DELETE", f"/v1/acl/policy/{policy['ID']}", accept="Cannot find")

    def list(self):
        return self.own(self.call("GET", "/v1/acl/tokens?dc=dc1"))

    def own(self, tokens):
        return {token["Description"] for token in tokens if token["AccessorID"] == self.ids(token["Description"])[0]}

    def copies(self, federation):
        return [self.own(server.ask("GET", "/v1/acl/tokens?stale")) for server in federation.servers["dc2"]]


class EtcdKeys(Collection):
    """Every tenth has a lease, and is deleted with it."""

    def connect(self, node):
        return Api(node, port=ETCD)

    def lease(self, name):
        return int(name[1:]) if name.endswith("1") else 0

    def create(self, name):
        if lease := self.lease(name):
            self.call("POST", "/v3/lease/grant", {"ID": lease, "TTL": 600}, accept="already exists")
        self.call("POST", "/v3/kv/put", {"key": name.encode(), "value": value(name).encode(), "lease": lease})

    def delete(self, name):
        if lease := self.lease(name):
            self.call("POST", "/v3/lease/revoke", {"ID": lease}, accept="not found")
        else:
            self.call("POST", "/v3/kv/deleterange", {"key": name.encode()})

    def list(self):
        entries = self.call("POST", "/v3/kv/range", {"key": b"n", "range_end": b"o"}).get("kvs", [])
        pairs = ([base64.b64decode(entry[field]).decode() for field in ("key", "value")] for entry in entries)
        return {name for name, found in pairs if found == value(name)}


def open_session(node):
    session = zk.Connection(node.address, tls=node.tls, timeout=12)
    if error := session.call(zk.AUTH, 0, "digest", f"quorate:{PROGRAM}").error:
        raise OSError(f"authentication has failed with {error}")
    return session


class Znodes(Collection):
    """A server keeps 16 MiB of events for watches. With short names, these would fill only in the second half of the hour."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.names = (name.ljust(400, "_") for name in self.names)

    def connect(self, node):
        return open_session(node)

    def request(self, *request, accept=0):
        reply = self.connection.call(*request)
        if reply.error not in (0, accept):
            raise OSError(f"{request[:2]} has failed with {reply.error}")
        return reply.body

    def create(self, name):
        self.request(zk.CREATE, f"/{name}", value(name), zk.OPEN, 0, accept=NODE_EXISTS)

    def delete(self, name):
        self.request(zk.DELETE, f"/{name}", -1, accept=NO_NODE)

    def list(self):
        return {name for name in self.request(zk.CHILDREN, "/", False)[0] if name.startswith("n")}


class Abandoner(Client):
    """Opens sessions, watches and waits of all protocols, and closes their connections without ending them."""

    def round(self):
        node, name = self.draw.choice(self.nodes), f"gone{self.rounds}"
        visits = [self.consul, self.dns, *([self.etcd, self.zookeeper] if node.role == "server" else [])]
        connections = []
        try:
            self.draw.choice(visits)(node, name, lambda connection: connections.append(connection) or connection)
            time.sleep(0.02)
        except OSError:
            self.failures += 1
        finally:
            for connection in connections:
                connection.close()

    def hasty(self, node, **options):
        api = Api(node, **options)
        api.connection.timeout = 1
        return api

    def consul(self, node, name, keep):
        api = keep(self.hasty(node))
        session = api.call("PUT", "/v1/session/create", {"TTL": "10s", "Behavior": "delete"})["ID"]
        api.call("PUT", f"/v1/kv/gone/{name}?acquire={session}")
        waits = [f"kv/{name}?", f"kv/{name}?dc=dc2&", f"health/service/{name}?", f"health/service/{name}?cached&"]
        api.send("GET", f"/v1/{self.draw.choice(waits)}index={1 << 40}")

    def dns(self, node, name, keep):
        labels = b"".join(bytes([len(label)]) + label.encode() for label in (name, "service", "consul", ""))
        udp = keep(socket.socket(type=socket.SOCK_DGRAM))
        udp.settimeout(1)
        udp.sendto(bytes([0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0]) + labels + bytes([0, 1, 0, 1]), (node.address, 8600))
        udp.recv(512)

    def etcd(self, node, name, keep):
        api = keep(self.hasty(node, port=ETCD))
        lease = api.call("POST", "/v3/lease/grant", {"TTL": 10})["ID"]
        api.call("POST", "/v3/kv/put", {"key": name.encode(), "lease": lease})
        api.send("POST", "/v3/watch", {"create_request": {"key": name.encode()}})

    def zookeeper(self, node, name, keep):
        session = keep(open_session(node))
        ephemeral = (zk.CREATE, f"/{name}", None, zk.OPEN, 1)
        session.pipeline([ephemeral, (zk.EXISTS, f"/{name}/child", True), (zk.ADD_WATCH, f"/{name}", 1)])


def clients(federation, speed, draw):
    """`draw` returns a new generator for each client."""
    dc1, dc2, agents = federation.servers["dc1"], federation.servers["dc2"], federation.agents
    return [
        Keys("local", "dc1", "keys through client agents", 20 * speed, agents, draw()),
        Keys("global", "dc1", "replicated keys", 10 * speed, dc1 + dc2, draw()),
        Keys("remote", "dc2", "keys of dc2, from dc1", 10 * speed, dc1 + agents, draw()),
        *(Services(f"services of {agent.name}", 2 * speed, [agent], draw()) for agent in agents),
        Locks("locks with sessions", 5 * speed, dc1 + agents, draw()),
        Tokens("tokens and policies", 2 * speed, federation.nodes, draw()),
        EtcdKeys("etcd's keys and leases", 20 * speed, dc1, draw()),
        Znodes("ZooKeeper's nodes", 20 * speed, dc1, draw()),
        Abandoner("abandoned sessions and watches", 10 * speed, federation.nodes, draw()),
    ]
