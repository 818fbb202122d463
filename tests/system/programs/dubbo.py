"""A consumer of Dubbo finds its providers in quorate, which denies by default. Both present a token as their password.

Three times, the leader is killed and the provider is replaced by one on another host. No call may fail. At the end, the
provider is killed, and its registration must go with its session.

Packages: iproute2
Sources: jvm/dubbo
Build: mvn -q -B -f jvm/dubbo dependency:copy-dependencies -DoutputDirectory="$BUILT"
Build: javac -proc:none -cp "$BUILT/*" -d "$BUILT" jvm/dubbo/*.java
"""

import jute
from ensemble import DENY, Ensemble, Machine
from harness import make_networks, wait_until

RULES = 'znode_prefix "/dubbo" { policy = "write" } znode_prefix "/services" { policy = "write" }'
NO_RIGHT = -102


def start(role, name):
    host = Machine(name)
    first, *others = ensemble.addresses
    registry = f"zookeeper://quorate:{token}@{first}?backup={','.join(others)}&session=10000"
    # Dubbo would choose any of the host's two networks. The first one leads to the other hosts.
    host.start_java("-Ddubbo.network.interface.preferred=eth0", "trial.Peer", role, name, registry)
    return host


def registered(secret):
    """The reply to a request for the addresses of the providers."""
    connection = jute.Connection(ensemble.settle().address)
    if secret:
        connection.socket.sendall(jute.encode(jute.encode(-4, jute.AUTH, 0, "digest", f"quorate:{secret}")))
        connection.reply(-4, jute.AUTH)
    reply = connection.call(jute.CHILDREN, "/services/provider", False)
    connection.call(jute.CLOSE)
    return reply


def await_answers(provider):
    known = consumer.reports("answer").count(provider.name)
    consumer.wait_for(f"answers of {provider.name}", lambda: consumer.reports("answer").count(provider.name) >= known + 5)


make_networks()
ensemble = Ensemble(DENY)
token = ensemble.create_token(RULES)
provider = start("provider", "provider0")
provider.wait_for("a provider", lambda: provider.reports("exported"))
consumer = start("consumer", "consumer")
await_answers(provider)
assert registered(None).error == NO_RIGHT

for number in range(1, 4):
    old, provider = provider, start("provider", f"provider{number}")
    ensemble.kill_leader()
    await_answers(provider)
    old.program.terminate()
    old.program.wait()
    await_answers(provider)
    assert registered(token).body == [[f"{provider.shared}:20880"]], registered(token)
    print(f"{provider.name} has replaced {old.name}")

assert not consumer.reports("failure"), consumer.reports("failure")
print(f"{len(consumer.reports('answer'))} calls, and none has failed")
provider.kill()
consumer.wait_for("a call without a provider", lambda: "No provider available" in "".join(consumer.reports("failure")))
wait_until("an empty registry", lambda: registered(token).body in ([], [[]]), pause=1)
print("the killed provider has left the registry")
