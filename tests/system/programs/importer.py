"""What the trials of imports share: the command, its follower, and a real ZooKeeper."""

import os
import subprocess
import time

import jute
from harness import wait_until
from loopback import Host

JAVA = "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx512m"
# How many keys or nodes a source has beside those of its program.
KEYS = int(os.environ.get("KEYS", "10000"))
PASSWORD = "kafka-secret"
DIGEST_MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule required"


class Importer:
    """Runs the import of one source on a host of quorate."""

    def __init__(self, host: Host, protocol: str, source: str) -> None:
        self.host = host
        self.command = f"quorate {protocol} import {{}} {source}"
        self.log_name = f"{protocol}-follower"
        self.log = host.log(self.log_name)

    def run(self, flags: str = "") -> str:
        return self.host.run(self.command.format(flags))

    def attempt(self, flags: str) -> subprocess.CompletedProcess[str]:
        return self.host.run(self.command.format(flags), check=False)

    def refused(self, flags: str, *reasons: str) -> None:
        done = self.attempt(flags)
        assert done.returncode == 1 and all(reason in done.stdout for reason in reasons), done

    def start_follower(self, flags: str = "") -> None:
        self.follower = self.host.start(self.command.format(f"-follow {flags}"), log=self.log_name)

    def follow(self, flags: str = "") -> None:
        self.start_follower(flags)
        self.wait_for_lag()

    def output(self) -> str:
        with open(self.log) as log:
            return log.read()

    def wait_for_lag(self) -> None:
        known = len(self.output())

        def shows_lag() -> bool:
            assert self.follower.poll() is None, self.output()
            return ", lag " in self.output()[known:]

        wait_until("the lag", shows_lag, seconds=900)

    def cut_over(self, flags: str = "") -> None:
        began = time.monotonic()
        print(self.run(f"-cutover {flags}"), end="")
        print(f"the cutover took {time.monotonic() - began:.1f} s")
        assert self.follower.wait(120) == 0, self.output()


def kill(process: subprocess.Popen[bytes]) -> None:
    process.kill()
    process.wait()


def start_zookeeper(host: Host) -> subprocess.Popen[bytes]:
    """It has the SASL user `kafka`."""
    host.write("jaas.conf", f'Server {{ {DIGEST_MODULE} user_kafka="{PASSWORD}"; }};')
    settings = [
        "tickTime=2000",
        "admin.enableServer=false",
        "dataDir=data",
        "clientPort=2181",
        f"clientPortAddress={host.address}",
        "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
    ]
    host.write("zoo.cfg", "\n".join(settings))
    process = host.start(
        f"{JAVA} -Djava.security.auth.login.config=jaas.conf -Djute.maxbuffer=8000000 -cp /usr/share/java/zookeeper.jar "
        "org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg"
    )
    wait_until("ZooKeeper", lambda: "Mode: standalone" in jute.word(host.address, "srvr"))
    return process


def session(host: Host, *requests: tuple[object, ...]) -> list[jute.Reply]:
    """The replies to the requests of one session."""
    connection = jute.Connection(host.address)
    replies = connection.pipeline(requests)
    connection.call(jute.CLOSE)
    connection.close()
    return replies


def create(path: str, data: bytes = b"", flags: int = 0) -> tuple[object, ...]:
    return jute.CREATE, path, data, jute.OPEN, flags
