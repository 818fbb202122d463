"""Two clients of Curator must never both believe that they hold a lock. The same trial measures a real ZooKeeper.

The holder talks only to a follower, which is then cut off from the other servers, but not from the holder. The rival
waits at the majority. The holder believes until Curator reports SUSPENDED, which is the earliest that a user can know.
Sessions have a timeout of 4 s. ZooKeeper has the settings of its sample configuration.

Packages: zookeeper iproute2
Sources: jvm/curator
Build: mvn -q -B -f jvm/curator dependency:copy-dependencies -DoutputDirectory="$BUILT"
Build: javac -cp "$BUILT/*" -d "$BUILT" jvm/curator/*.java
"""

import sys
import time

from ensemble import JAVA, Ensemble, Machine
from harness import make_networks

# An idle client pings every 1.33 s. The cuts fall on different moments between two pings.
DELAYS = (2, 2.45, 2.9)


class ZooKeeper(Ensemble):
    name = "zookeeper"

    def start(self, server):
        members = [f"server.{member.number}={member.shared}:2888:3888" for member in self.servers]
        settings = ["tickTime=2000", "initLimit=10", "syncLimit=5", "admin.enableServer=false", "clientPort=2181"]
        server.write_lines("myid", server.number)
        server.write_lines("zoo.cfg", *settings, f"dataDir={server.files}", *members)
        main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
        server.start(*JAVA, "-cp", "/usr/share/java/zookeeper.jar", main, "zoo.cfg")


def cut_off(ensemble, delay):
    """When the holder stopped believing, and when the rival got the lock, in seconds after the cut."""
    clients = Machine(f"{ensemble.name}-clients-{delay}")
    ensemble.settle()
    follower = ensemble.with_mode("follower")[0]
    majority = ",".join(f"{server.shared}:2181" for server in ensemble.servers if server is not follower)
    # The holder uses the test's network, which stays connected.
    clients.start_java("Contenders", f"{follower.address}:2181", majority, f"/locks/{delay}")

    def time_of(word):
        return int(clients.wait_for(word, lambda: clients.reports(word))[0]) / 1e9

    time.sleep(max(0, time_of("waiting") + delay - time.monotonic()))
    follower.unplug()
    cut = time.monotonic()
    until, since = time_of("suspended") - cut, time_of("acquired") - cut
    assert until > 0 and since > 0, f"the holder was disturbed before the cut: {until:.2f}, {since:.2f}"
    clients.kill()
    follower.plug()
    return until, since


def measure(kind):
    ensemble = kind()
    results = [cut_off(ensemble, delay) for delay in DELAYS]
    for until, since in results:
        both = f"{until - since:.2f} s" if until > since else "never"
        print(f"{kind.name:9} | {until:21.2f} | {since:16.2f} | {both:>12}")
    for server in ensemble.servers:
        server.kill()
    return results


make_networks()
print("Seconds after the follower was cut off:")
print("servers   | holder believes until | rival holds from | both believe")
ours = measure(Ensemble)
measure(ZooKeeper)
sys.exit(any(until > since for until, since in ours))
