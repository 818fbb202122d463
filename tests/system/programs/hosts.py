"""Hosts for tests with real programs. Each host is a network namespace with two cables.

One cable leads to the network that the programs share. `unplug` disconnects it, and the programs get no error for their
lost packets. The other cable leads to the test, which can always reach every host. `run` runs the whole test in its own
namespaces, so everything that it has started ends with it.
"""

import itertools
import os
import shutil
import subprocess

from harness import QUICK, call, send, spawn, wait_until

# The files of hosts are in memory, and are lost at the end of the test. If the test fails, the logs stay.
FILES = "/run/hosts"
LOGS = os.environ["LOGS"]


def ip(arguments):
    subprocess.run(["ip", *arguments.split()], check=True)


def make_networks():
    """The test has the first address of each network."""
    ip("link set lo up")
    for name, number in (("shared", 1), ("test", 2)):
        ip(f"link add {name} type bridge")
        ip(f"addr add 10.{number}.0.1/24 dev {name}")
        ip(f"link set {name} up")


class Host:
    """`shared` is the address for other hosts, and `address` the one for the test. `files` is a directory for programs,
    and `program` the one that was started last."""

    numbers = itertools.count(1)

    def __init__(self, name, user="root"):
        self.name, self.user, self.number = name, user, next(Host.numbers)
        self.files, self.log = f"{FILES}/{name}", f"{LOGS}/{name}.log"
        self.shared, self.address = (f"10.{number}.0.{self.number + 1}" for number in (1, 2))
        os.makedirs(self.files)
        shutil.chown(self.files, user)
        ip(f"netns add {name}")
        ip(f"-n {name} link set lo up")
        for network, address in (("shared", self.shared), ("test", self.address)):
            ip(f"link add {network}{self.number} type veth peer name {network} netns {name}")
            ip(f"link set {network}{self.number} master {network} up")
            ip(f"-n {name} addr add {address}/24 dev {network}")
            ip(f"-n {name} link set {network} up")

    def unplug(self):
        ip(f"link set shared{self.number} nomaster")

    def plug(self):
        ip(f"link set shared{self.number} master shared")

    def start(self, *command):
        # Real-time priority, so that programs keep their time limits even on a busy machine. A short trial depends on no
        # such limit, and must not starve those beside it.
        priority = [] if QUICK else ["chrt", "--rr", "1"]
        as_user = [*priority, "setpriv", f"--reuid={self.user}", f"--regid={self.user}", "--init-groups"]
        # Not every user has access to the directory in which the test was started.
        self.program = spawn(self.log, "ip", "netns", "exec", self.name, *as_user, *command, cwd=self.files)

    def start_agent(self, others, *options):
        """Starts an agent of the store that joins other hosts. Without `-server`, it is a client agent."""
        joins = [f"-retry-join={other.shared}" for other in others if other is not self]
        own = [f"-node={self.name}", f"-data-dir={self.files}/agent", "-client=0.0.0.0", f"-bind={self.shared}"]
        self.start(os.environ["QUORATE"], "agent", *own, *joins, *options)

    def get(self, port, path):
        """The JSON answer of a program on this host, or None."""
        try:
            return call("GET", f"http://{self.address}:{port}{path}", timeout=10)
        except OSError:
            return None

    def put(self, port, path, value=None):
        send("PUT", f"http://{self.address}:{port}{path}", value)

    def said(self):
        with open(self.log) as log:
            return log.read()


def make_store(*options, count=3):
    """Starts servers, and returns the leader first."""
    servers = [Host(f"store{number}") for number in range(count)]
    for server in servers:
        server.start_agent(servers, "-server", f"-bootstrap-expect={count}", *options)
    for server in servers:
        leader = wait_until("the store's leader", lambda: server.get(8500, "/v1/status/leader"))
    return sorted(servers, key=lambda server: not leader.startswith(f"{server.shared}:"))
