"""The cluster that the teams share, and a team's host with a client for each protocol."""

import json
import re
import subprocess
from typing import Any

import jute
from gateway import certificate, endpoints, start_secure_servers
from loopback import Host


def start_cluster() -> list[Host]:
    """Three servers that speak all protocols, and deny by default. Each host has the administrator's token."""
    clients = {"kube-apiserver": 'etcd_key_prefix "" { policy = "write" }'}
    servers: list[Host] = start_secure_servers("server", 3, clients, ports={"etcd": 2379, "zookeeper": 2181})
    return servers


def secret_in(output: str) -> str:
    """The secret that `quorate acl token create` has printed."""
    found = re.search(r"SecretID: +(\S+)", output)
    assert found, output
    return found[1]


class Team(Host):
    """A host whose commands and requests go to one server, with the team's token."""

    def __init__(self, name: str, server: Host, secret: str) -> None:
        super().__init__(name)
        self.server, self.secret = server, secret
        self.environment = {"CONSUL_HTTP_ADDR": f"{server.address}:8500", "CONSUL_HTTP_TOKEN": secret}

    def consul(self, method: str, path: str, body: bytes | None = None) -> Any:
        return self.server.request(method, 8500, path, body, self.token())[0]

    def try_etcdctl(self, *words: str) -> subprocess.CompletedProcess[str]:
        # This certificate gives no permissions, so the team has only those of its token.
        tls = "--cacert={} --cert={} --key={}".format(*certificate("stranger")).split()
        target = [f"--endpoints={endpoints([self.server], 'https')}", "--dial-timeout=60s", "--command-timeout=60s"]
        done: subprocess.CompletedProcess[str] = self.run("etcdctl", *tls, *target, f"--user=any:{self.secret}", *words, check=False)
        return done

    def etcdctl(self, *words: str) -> str:
        done = self.try_etcdctl(*words)
        assert done.returncode == 0, f"etcdctl {words[:2]}: {done.stdout}"
        return done.stdout

    def etcd_rows(self, prefix: str) -> Any:
        """With their revisions."""
        return json.loads(self.etcdctl("get", "--prefix", "--write-out=json", prefix))["kvs"]

    def zookeeper(self) -> jute.Connection:
        """A new session, which ends after 40 s without a request."""
        connection = jute.Connection(self.server.address)
        assert connection.call(jute.AUTH, 0, "digest", f"quorate:{self.secret}").error == 0
        return connection

    def znode_call(self, *request: object) -> Any:
        """The body of the reply to a request that must succeed."""
        connection = self.zookeeper()
        reply = connection.call(*request)
        connection.call(jute.CLOSE)
        connection.close()
        assert reply.error == 0, f"{request[:2]}: {reply}"
        return reply.body
