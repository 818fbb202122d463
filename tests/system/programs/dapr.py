"""Dapr's conformance suite for state stores passes with both versions of its store for etcd.

Sources: dapr
Build: go vet -C dapr
Build: go test -C dapr -vet=off -c -o "$BUILT/tests"
"""

import os

from harness import Cluster
from loopback import Host, prepare

prepare()
# The suite expects a key to expire within a few seconds. Real-time priority keeps that limit on a busy machine.
os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
servers = [Host(f"server{number}") for number in range(3)]
Cluster(servers, ports={"etcd": 2379}).wait_for_leader()

dapr = Host("dapr")
dapr.environment["ENDPOINTS"] = ",".join(f"{server.address}:2379" for server in servers)
output = dapr.run(f"{os.environ['BUILT']}/tests", "-test.v", timeout=900)
for version in ("V1", "V2"):
    passed, skipped = (output.count(f"--- {result}: Test{version}/") for result in ("PASS", "SKIP"))
    assert passed and not skipped, output
    print(f"etcd.{version.lower()}: {passed} tests pass")
