"""Runs the command line of a container as a plain process, without an image and without a container engine.

The process is PID 1, has the user of the Dockerfile, a host name and an address, and can write only to its volumes. Each
start gives it another address, as an engine may.
"""

import itertools
import json
import os
import re
import signal
from pathlib import Path

from harness import Host, run, wait_until
from support import FILES, ROOT, as_user, child_of, confined, get, request

DOCKERFILE = dict(re.findall(r"^(ENTRYPOINT|CMD|USER) (.*)$", (ROOT / "deploy/Dockerfile").read_text(), re.MULTILINE))
ENTRYPOINT, USER = json.loads(DOCKERFILE["ENTRYPOINT"]), DOCKERFILE["USER"].split(":")[0]
NUMBERS = itertools.count(1)


def volume(name, owner=USER, mode="0700", group=USER):
    run("install", "-d", "-o", owner, "-g", group, "-m", mode, FILES / "volumes" / name)
    return FILES / "volumes" / name


class Container:
    """Other containers find it as `dns_name`. `$(POD_IP)` in an argument stands for its address."""

    def __init__(self, hostname, dns_name, arguments, mounts):
        self.hostname, self.dns_name, self.arguments, self.mounts = hostname, dns_name, arguments, mounts
        self.entrypoint, self.environment, self.user = ENTRYPOINT, [], USER
        self.has_tls = self.has_ipv6 = False

    def start(self):
        self.host = Host(f"{self.hostname}-{next(NUMBERS)}", networks=["shared"])
        self.address = self.host.address
        if self.has_ipv6:
            self.address = f"fd00::{self.host.number + 1}"
            self.host.run(f"ip addr flush dev eth0 && ip addr add {self.address}/64 dev eth0 nodad")
        self.api = f"https://{self.dns_name}:8501" if self.has_tls else f"http://{self.address}:8500"
        hosts = Path("/etc/hosts")
        others = [line for line in hosts.read_text().splitlines() if line.split()[1] != self.dns_name]
        hosts.write_text("\n".join([*others, f"{self.address} {self.dns_name}", ""]))
        arguments = [word.replace("$(POD_IP)", self.address) for word in [*self.entrypoint, *self.arguments]]
        self.process = self.spawn(arguments, "container")

    def spawn(self, command, log):
        inside = ["unshare", "--uts", "--pid", "--fork", "--mount-proc"]
        named = ["sh", "-c", f'hostname {self.hostname} && exec "$@"', "sh"]
        return self.host.start(*inside, *named, *confined(self.mounts), *as_user(self.user), *command, log=log)

    def execute(self, command):
        """Starts another process with the container's variables, as a hook does."""
        return self.spawn([*self.environment, *command], "hook")

    def stop(self):
        os.kill(child_of(self.process), signal.SIGTERM)
        self.process.wait(30)
        run("ip", "link", "delete", f"shared{self.host.number}")

    def succeeds(self, command):
        return self.host.run(*as_user(USER), *command, check=False).returncode == 0


def exercise(servers, is_ready, backups, token=""):
    """Three servers must found a cluster, and keep it through a rolling restart and the restart of all."""

    def wait_for_all():
        wait_until("all servers to be ready", lambda: all(map(is_ready, servers)))
        addresses = sorted(f"{server.address}:8300" for server in servers)
        wait_until("three voters", lambda: sorted(get(f"{servers[0].api}/v1/status/peers") or []) == addresses)

    servers[0].start()
    wait_until("the first server to answer", lambda: request(f"{servers[0].api}/v1/status/leader"))
    assert not is_ready(servers[0]), "a server without a cluster is not ready"
    for server in servers[1:]:
        server.start()
    wait_for_all()
    wait_until("a write", lambda: request(f"{servers[0].api}/v1/kv/kept?token={token}", "PUT", "value"))
    assert "<html" in request(f"{servers[0].api}/ui/")
    wait_until("a backup of each server", lambda: len(list((FILES / "volumes").glob(f"{backups}/*.snap"))) >= 3)
    for server in servers:
        server.stop()
        server.start()
        wait_for_all()
    for server in servers[1:]:
        server.stop()
    wait_until("a server without a majority not to be ready", lambda: not is_ready(servers[0]))
    servers[0].stop()
    for server in servers:
        server.start()
    wait_for_all()
    assert [request(f"{server.api}/v1/kv/kept?raw&token={token}") for server in servers] == ["value"] * 3
    print("three servers keep their data through a rolling restart and a restart of all, each time with new addresses")
