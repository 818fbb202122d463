"""Hosts for trials that pull cables. Each host is a network namespace with one cable to the others, and one to the test.

`run` runs the whole test in its own namespaces, so everything that it has started ends with it.
"""

import shutil

import harness
from harness import NETWORKS, QUICK, Cluster, call


class Host(harness.Host):
    def __init__(self, name, user="root"):
        super().__init__(name, networks=list(NETWORKS))
        self.user = user
        shutil.chown(self.files, user)

    def enter(self):
        # Real-time priority, so that programs keep their time limits even on a busy machine. A short trial depends on no
        # such limit, and must not starve those beside it.
        priority = [] if QUICK else ["chrt", "--rr", "1"]
        return [*super().enter(), *priority, "setpriv", f"--reuid={self.user}", f"--regid={self.user}", "--init-groups"]

    def get(self, port, path):
        """The JSON answer of a program on this host, or None."""
        try:
            return call("GET", f"http://{self.address}:{port}{path}", timeout=10)
        except OSError:
            return None

    def put(self, port, path, value=None):
        self.request("PUT", port, path, value)


def make_store(*flags, count=3):
    """Starts servers, and returns the leader first."""
    servers = [Host(f"store{number}") for number in range(count)]
    leader = Cluster(servers, *flags).wait_for_leader()
    return sorted(servers, key=lambda server: server is not leader.host)
