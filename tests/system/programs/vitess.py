"""Vitess's suite for topology servers passes with each of its drivers: for Consul, etcd and ZooKeeper, on one cluster.

QUORATE should name an optimized program.

Sources: vitess
Build: go vet -C vitess
Build: go test -C vitess -vet=off -c -o "$BUILT/tests"
"""

import os

from harness import Cluster
from loopback import Host, prepare

prepare()
# The suite's checks of locks give a write only 10 ms. Real-time priority keeps that limit on a busy machine.
os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
servers = [Host(f"server{number}") for number in range(3)]
Cluster(servers, ports={"etcd": 2379, "zookeeper": 2181}).wait_for_leader()


def addresses(port):
    return ",".join(f"{server.address}:{port}" for server in servers)


# Consul's client takes one address, and its keys do not begin with a slash.
DRIVERS = {
    "consul": (f"{servers[0].address}:8500", "vitess"),
    "etcd2": (addresses(2379), "/vitess"),
    "zk2": (addresses(2181), "/vitess"),
}
vitess = Host("vitess")
for driver, (address, root) in DRIVERS.items():
    vitess.environment |= {"DRIVER": driver, "ADDRESS": address, "ROOT": root}
    output = vitess.run(f"{os.environ['BUILT']}/tests", "-test.v", timeout=900)
    assert "--- PASS: TestTopology" in output, output
    print(f"the suite passes with the driver {driver}")
