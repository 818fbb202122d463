"""A server finds the limit of its cgroup. It refuses work there, and the kernel never has to kill it. A neighbour does not stop it."""

from guest import Guest, package
from host import AS_ADMIN, choose_role, show

LIMIT = 256 * 2**20
CGROUP = "/sys/fs/cgroup/system.slice/quorate.service"


def numbers(text: str) -> dict[str, float]:
    """Of the lines that have a name and a number."""
    return {line.split()[0]: float(line.split()[-1]) for line in text.splitlines() if not line.startswith("#")}


with Guest({"quorate.deb": package()}, memory="2G") as guest:
    guest.boot()
    guest.wait_for("systemctl is-system-running --wait")
    guest.run(f"dpkg --install /mnt/quorate.deb && systemctl set-property quorate MemoryMax={LIMIT}")
    choose_role(guest, "the first server")
    guest.run("systemctl start quorate")
    guest.wait_for(f"{AS_ADMIN} quorate kv put kept value")
    process = show(guest, "MainPID")
    metrics = "curl -sf -H \"X-Consul-Token: $CONSUL_HTTP_TOKEN\" '127.0.0.1:8500/v1/agent/metrics?format=prometheus'"
    assert numbers(guest.run(f"{AS_ADMIN} {metrics} | grep _memory_"))["quorate_memory_limit_bytes"] == LIMIT

    print(guest.run("python3 /mnt/flood.py"))
    events = numbers(guest.run(f"cat {CGROUP}/memory.events"))
    assert events["max"] > 0, "the cgroup has never reached its limit"
    assert events["oom_kill"] == 0 and show(guest, "MainPID") == process, events

    guest.wait_for(f"{AS_ADMIN} quorate kv delete -recurse flood/")
    guest.wait_for(f"{AS_ADMIN} head -c 262144 /dev/urandom | quorate kv put large -")
    assert guest.run(f"{AS_ADMIN} quorate kv get kept") == "value" and show(guest, "MainPID") == process
    print(f"the cgroup reached its limit {events['max']:.0f} times without a kill, and a deletion makes room again")

    for setting in ("MemoryMax=1400M", "MemoryMax=infinity MemoryHigh=1400M"):
        guest.run(f"systemctl set-property quorate {setting}")
        print(f"with {setting}:", guest.run(f"python3 /mnt/neighbour.py {CGROUP} {1400 * 2**20}"))
