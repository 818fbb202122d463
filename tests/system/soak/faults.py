"""Faults that end by themselves."""

import signal
import time

from harness import run

SECONDS = 20


def restart(nodes, stop):
    for node in nodes:
        node.program.send_signal(stop)
    for node in nodes:
        code = node.program.wait(60)
        # As with Consul, the exit code of a server that stops without leaving the cluster is 1.
        has_stopped = code == 1 and node.said().rstrip().endswith("agent: stopped")
        assert has_stopped if stop == signal.SIGTERM else code == -stop, f"{node.name} has ended with {code}"
    time.sleep(SECONDS / 2)
    for node in nodes:
        node.agent.start()


def pause(node):
    node.program.send_signal(signal.SIGSTOP)
    time.sleep(SECONDS)
    node.program.send_signal(signal.SIGCONT)


def isolate(node):
    node.unplug()
    time.sleep(SECONDS)
    node.plug()


def cut_wan(federation):
    def routes(verb):
        for near in federation.servers["dc1"]:
            for far in federation.servers["dc2"]:
                run("ip", "-n", near.name, "route", verb, "blackhole", far.shared)

    routes("add")
    time.sleep(SECONDS)
    routes("del")


def restartable_leader(federation, datacenter):
    """Moves the leadership away from the server that is never restarted."""
    while (leader := federation.leader(datacenter)).is_permanent:
        leader.ask("POST", "/v1/operator/raft/transfer-leader")
        time.sleep(1)
    return leader


def schedule(federation, draw):
    """Yields each fault's description and a function that injects it. All kinds come once before any repeats."""

    def restartable(datacenter):
        return federation.servers[datacenter][1:]

    kinds = {
        "the leader of dc1 is killed": lambda: restart([restartable_leader(federation, "dc1")], signal.SIGKILL),
        "the leader of dc2 is killed": lambda: restart([restartable_leader(federation, "dc2")], signal.SIGKILL),
        "two servers of dc1 are killed": lambda: restart(restartable("dc1"), signal.SIGKILL),
        "a server of dc1 restarts": lambda: restart([draw.choice(restartable("dc1"))], signal.SIGTERM),
        "a client agent is killed": lambda: restart(federation.agents[1:], signal.SIGKILL),
        "the leader of dc1 is paused": lambda: pause(federation.leader("dc1")),
        "a node is paused": lambda: pause(draw.choice(federation.nodes)),
        "the leader of dc1 is cut off": lambda: isolate(federation.leader("dc1")),
        "a node is cut off": lambda: isolate(draw.choice(federation.nodes)),
        "the datacenters are cut apart": lambda: cut_wan(federation),
    }
    while True:
        yield from draw.sample(list(kinds.items()), len(kinds))
