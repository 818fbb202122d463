"""The scenarios, by their names on the command line."""

from harness.cli import Scenario
from scenarios import (
    builds,
    costs,
    disk,
    etcd,
    forwarding,
    isolation,
    overload,
    production,
    proxy,
    replication,
    rollout,
    routes,
    scale,
    services,
    stores,
    workers,
)

SCENARIOS = {
    "stores": Scenario(stores.run, "reads and writes beside Consul, etcd and ZooKeeper; draws stores.svg", 1.5, 5),
    "builds": Scenario(builds.run, "the CPU time of a write and a read, beside --baseline", 0.4, 6, builds.SIZES),
    "etcd": Scenario(etcd.run, "etcd's protocol beside etcd, and old pages of a million keys", 2, 3),
    "production": Scenario(production.run, "three servers and a client agent with ACL, beside Consul", 1.5, 3),
    "services": Scenario(services.run, "reads, registrations and watchers, beside Consul", 5, 3, services.SIZES),
    "costs": Scenario(costs.run, "work that must not grow with tokens, history or other services", 1, 3),
    "routes": Scenario(routes.run, "each read route and DNS question, at a usual size and at ten times that", 0.3, 3),
    "workers": Scenario(workers.run, "expensive reads with one and two worker threads", 3, 5),
    "proxy": Scenario(proxy.run, "the CPU time and memory of `connect proxy`, beside Consul's", 3, 5),
    "rollout": Scenario(rollout.run, "a large push, 1,000 hosts, and writes without a rule", 0.4, 6, rollout.SIZES),
    "scale": Scenario(scale.run, "100,000 instances, 10,000 watchers and 500 check changes a second", 300),
    "overload": Scenario(overload.run, "twice the writes that a cluster can serve, while sessions are renewed", 30),
    "disk": Scenario(disk.run, "the size of the checkpoint while 10 MB of keys are overwritten", 40),
    "isolation": Scenario(isolation.run, "local requests while another datacenter is silent", 1, 7, isolation.SIZES),
    "forwarding": Scenario(forwarding.run, "another datacenter behind a slow link", 3, None, forwarding.SIZES),
    "replication": Scenario(replication.run, "bytes of tokens between two datacenters", 10, None, replication.SIZES),
}
