"""Two brokers of Kafka keep their state in quorate, whose leader is killed again and again.

All the time, a client creates a topic, produces messages, and consumes them. No broker may lose its session, and the
controller must stay. Then the controller is killed, and the other broker must take over. No message may be lost.

Packages: iproute2
Sources: jvm/kafka
Build: mvn -q -B -f jvm/kafka dependency:copy-dependencies -DoutputDirectory="$BUILT"
Build: javac -proc:none -cp "$BUILT/*" -d "$BUILT" jvm/kafka/*.java
"""

import json

import jute
from ensemble import Ensemble, Machine
from harness import make_networks, wait_until

KILLS = 4


def start_broker(broker):
    broker.write_lines(
        "server.properties",
        f"broker.id={broker.number}",
        f"listeners=PLAINTEXT://{broker.shared}:9092",
        f"zookeeper.connect={','.join(ensemble.addresses)}/kafka",
        f"log.dirs={broker.files}/data",
        "offsets.topic.replication.factor=2",
        "offsets.topic.num.partitions=2",
        "group.initial.rebalance.delay.ms=0",
        # These save memory.
        "log.cleaner.enable=false",
        "log.index.size.max.bytes=65536",
    )
    broker.start_java("kafka.Kafka", "server.properties")


def read(path):
    """The JSON in a node and its Stat, or two times None."""
    connection = jute.Connection(ensemble.settle().address)
    reply = connection.call(jute.GET_DATA, f"/kafka{path}", False)
    connection.call(jute.CLOSE)
    return (None, None) if reply.error else (json.loads(reply.body[0]), reply.body[1])


def controller():
    node, _ = read("/controller")
    return node and next(broker for broker in brokers if broker.number == node["brokerid"])


def epochs():
    """A broker's epoch is the `czxid` of its node."""
    return read("/controller_epoch")[0], [read(f"/brokers/ids/{broker.number}")[1].czxid for broker in brokers]


def await_topics():
    """The first of two topics may have been under way before."""
    known = len(client.reports("consumed"))
    client.wait_for("two more topics", lambda: len(client.reports("consumed")) >= known + 2)


make_networks()
ensemble = Ensemble()
brokers, client = [Machine("broker0"), Machine("broker1")], Machine("client")
for broker in brokers:
    start_broker(broker)
for broker in brokers:
    broker.wait_for("a broker", lambda broker=broker: f"[KafkaServer id={broker.number}] started" in broker.said())
client.start_java("Topics", ",".join(f"{broker.shared}:9092" for broker in brokers))
await_topics()

before = epochs()
for _ in range(KILLS):
    ensemble.kill_leader()
    await_topics()
assert epochs() == before, (before, epochs())
print("the brokers have kept their sessions, and the controller has stayed")

old = controller()
old.kill()
wait_until("another controller", lambda: controller() not in (None, old), pause=1)
print(f"killed the controller {old.name}, and {controller().name} has taken over")
start_broker(old)
await_topics()
ensemble.kill_leader()
await_topics()

client.write_lines("stop")
print("read again:", client.wait_for("all messages", lambda: client.reports("complete"))[0])
