"""Consul's own command line works with an agent of quorate, and its locks exclude those of `quorate lock`.

Conda: consul=1.7.3
"""

import itertools
import re
from pathlib import Path

from harness import wait_until
from loopback import Host, prepare


def use_keys(host):
    host.run("consul kv put app/a first")
    assert host.run("quorate kv get app/a") == "first\n"
    host.start("consul watch -type=key -key=app/a 'cat >>seen'")
    wait_until("the watch", lambda: '"Zmlyc3Q="' in Path(host.files, "seen").read_text())
    host.run("consul snapshot save backup.snap")
    host.run("quorate kv put app/a second")
    assert host.run("consul kv get app/a") == "second\n"
    wait_until("the change in the watch", lambda: '"c2Vjb25k"' in Path(host.files, "seen").read_text())
    print("consul kv and consul watch share keys with quorate's commands")


def use_catalog(host):
    assert host.run("consul members").splitlines()[1].split()[:3] == [host.name, f"{host.address}:8301", "alive"]
    host.run("consul services register -name=web -port=80")
    wait_until("the service", lambda: host.run("consul catalog services").split() == ["consul", "web"])
    assert "answer 42" in host.run("consul exec -wait=10s 'echo answer $((6 * 7))'")
    print("consul members, services, catalog and exec work")


def share_locks(host):
    for holder, waiter in itertools.permutations(("consul", "quorate")):
        held = Path(host.files, f"held-by-{holder}")
        process = host.start(f"{holder} lock {holder} 'touch {held}; while [ -e {held} ]; do sleep 0.1; done'")
        wait_until(f"{holder} to hold the lock", held.exists)
        refusal = host.run(f"! {waiter} lock -timeout=1s {holder} true")
        assert re.search("timeout|within 1s", refusal), refusal
        held.unlink()
        process.wait(240)
        assert "my turn" in host.run(f"{waiter} lock {holder} echo my turn")
    print("consul lock and quorate lock exclude each other")


def restore(host):
    host.run("quorate snapshot restore backup.snap")
    assert host.run("consul kv get app/a") == "first\n"
    print("quorate restores what consul snapshot has saved")


prepare()
agent = Host("agent")
agent.start_dev_agent("-hcl=disable_remote_exec=false")
for step in (use_keys, use_catalog, share_locks, restore):
    step(agent)
