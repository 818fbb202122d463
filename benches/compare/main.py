"""Measures quorate beside Consul, etcd, ZooKeeper and an older quorate, and writes tables, raw figures and a plot.

examples:
  benches/compare/run stores
  benches/compare/run --publish
  benches/compare/run --baseline old/quorate --size servers=3 builds
  benches/compare/run --baseline old/quorate --consul /usr/bin/consul production costs
  benches/compare/run --quorate target/release/quorate --seconds 20 scale overload
  benches/compare/run --row vault --system quorate --size keys=1000000 large

Needs Linux, Python 3.15, Go, unshare and ip, cc for the floor of `paced`, and Java 25 and Maven for `elections`. A
system that is not installed is left out; for etcd and ZooKeeper:
  apt-get install --no-install-recommends etcd-server zookeeper

All servers are durable, and run on loopback in a network namespace of their own. Each scenario writes NAME.md and
NAME.json. The exit status is 1 if a scenario could not finish. Failed requests are listed below its tables.
"""

import sys

from harness.cli import main
from scenarios import SCENARIOS

sys.exit(main(__doc__, SCENARIOS))
