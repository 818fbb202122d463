"""Two brokers of Kafka, which log in with SASL and protect their nodes, move from ZooKeeper to quorate, and back.

All the time, a client creates topics, produces messages, and consumes them. At the end it must read them all again. Only the
connect string of the brokers changes. KEYS is the number of further nodes in ZooKeeper.

Packages: zookeeper iproute2
Sources: jvm/kafka
Build: mvn -q -B -f jvm/kafka dependency:copy-dependencies -DoutputDirectory="$BUILT"
Build: javac -proc:none -cp "$BUILT/*" -d "$BUILT" jvm/kafka/*.java
"""

import contextlib
import os
import subprocess
from collections.abc import Iterator

import jute
from harness import wait_until
from importer import DIGEST_MODULE, JAVA, KEYS, PASSWORD, Importer, create, session, start_zookeeper
from loopback import Host, prepare

KAFKA = "{0} -cp '{1}:{1}/*'".format(JAVA, os.environ["BUILT"])
MANAGEMENT = "5f3c1a52-7d0e-4b6a-9c21-0e8d4f7b2a63"
TOKEN = "0b1f6c1e-52a4-4c0d-8d57-6f2e9a3b7c41"


def start_servers() -> list[Host]:
    servers = [Host(f"server{number}") for number in range(3)]
    acl = {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": MANAGEMENT}}
    users = [{"name": "kafka", "password": PASSWORD, "token": TOKEN}]
    for server in servers:
        server.configure_agent(servers, ports={"zookeeper": 2181}, acl=acl, zookeeper={"users": users})
        server.environment["CONSUL_HTTP_TOKEN"] = MANAGEMENT
        server.agent.start()
    rules = 'znode "/" { policy = "read" } znode_prefix "/kafka" { policy = "write" }'
    wait_until("a policy", lambda: servers[0].ask("/v1/acl/policy", {"Name": "kafka", "Rules": rules}))
    servers[0].ask("/v1/acl/token", {"SecretID": TOKEN, "Policies": [{"Name": "kafka"}]})
    return servers


def start_broker(number: int, broker: Host, servers: list[Host]) -> subprocess.Popen[bytes]:
    settings = [
        f"broker.id={number}",
        f"listeners=PLAINTEXT://{broker.address}:9092",
        f"zookeeper.connect={','.join(f'{server.address}:2181' for server in servers)}/kafka",
        "zookeeper.set.acl=true",
        "log.dirs=data",
        "offsets.topic.replication.factor=2",
        "offsets.topic.num.partitions=2",
        "group.initial.rebalance.delay.ms=0",
        "controlled.shutdown.enable=false",
        "log.cleaner.enable=false",
        "log.index.size.max.bytes=65536",
    ]
    broker.write("server.properties", "\n".join(settings))
    broker.write("jaas.conf", f'Client {{ {DIGEST_MODULE} username="kafka" password="{PASSWORD}"; }};')
    return broker.start(f"{KAFKA} -Djava.security.auth.login.config=jaas.conf kafka.Kafka server.properties")


def reports(word: str) -> list[str]:
    with open(client.log("java")) as log:
        return [line for line in log if line.startswith(word)]


@contextlib.contextmanager
def kafka_on(servers: list[Host]) -> Iterator[None]:
    processes = [start_broker(number, broker, servers) for number, broker in enumerate(brokers)]
    wanted = len(reports("consumed")) + 3

    def has_more_topics() -> bool:
        assert all(process.poll() is None for process in [*processes, topics]), "a broker or the client has ended"
        return len(reports("consumed")) >= wanted

    wait_until("more topics", has_more_topics, seconds=600, pause=0.5)
    yield
    for process in processes:
        process.terminate()
    for process in processes:
        process.wait(240)


prepare()
zookeeper = Host("zookeeper")
start_zookeeper(zookeeper)
session(zookeeper, create("/kafka"), create("/kafka/filler"))
for first in range(0, KEYS, 1000):
    directory = f"/kafka/filler/{first}"
    children = [create(f"{directory}/{number}", bytes(200)) for number in range(1, min(1000, KEYS - first))]
    session(zookeeper, (jute.MULTI, *jute.multi([create(directory), *children])))
cluster = start_servers()
importer = Importer(cluster[0], "zookeeper", f"{zookeeper.address}/kafka")
brokers = [Host("broker0"), Host("broker1")]
client = Host("client")
topics = client.start(f"{KAFKA} Topics {','.join(f'{broker.address}:9092' for broker in brokers)}")

with kafka_on([zookeeper]):
    importer.refused("-check", "denies access", "ZOOKEEPER_SASL")
    cluster[0].environment["ZOOKEEPER_SASL"] = "kafka:wrong"
    importer.refused("-check", "refuses the login")
    cluster[0].environment["ZOOKEEPER_SASL"] = f"kafka:{PASSWORD}"
    importer.follow()
    importer.refused("-cutover", "no cutover")
importer.cut_over()
print(importer.run("-verify"), end="")

with kafka_on(cluster):
    acl = cluster[0].ask("/v1/zookeeper/nodes?path=/kafka/config/users")["Node"]["ACL"]
    assert acl == [{"Scheme": "sasl", "ID": "kafka", "Permissions": 31}], acl
print(importer.run("-copy-back -overwrite-source").splitlines()[-1])

with kafka_on([zookeeper]):
    client.write("stop", "")
    assert topics.wait(600) == 0
    print(reports("complete")[0], end="")
