"""Tests a program that follows a service: it must use the healthy instances, and no others.

Instances of `web` start, stop and fail, and the leader of the servers fails, too. The program learns this only from the
catalog.
"""

from harness import make_networks, wait_until
from hosts import Host, make_store


class Web(Host):
    """An instance of `web`: a web server that returns its name, and has a metric."""

    def __init__(self, agent, name):
        super().__init__(name)
        self.agent = agent
        for path, text in (("name", f'"{name}"'), ("metrics", "answers 1\n")):
            with open(f"{self.files}/{path}", "w") as file:
                file.write(text)
        self.start("/usr/bin/python3", "-m", "http.server", "80", f"--directory={self.files}")
        check = {"HTTP": f"http://{self.shared}/name", "Interval": "1s"}
        service = {"ID": name, "Name": "web", "Tags": ["metrics"], "Address": self.shared, "Port": 80, "Check": check}
        agent.put(8500, "/v1/agent/service/register", service)

    def leave(self):
        self.agent.put(8500, f"/v1/agent/service/deregister/{self.name}")


def follow(start):
    """`start` gets a server and starts the program, whose method `known` returns the instances that it uses now."""
    make_networks()
    leader, agent, asked = make_store()
    first, second = Web(agent, "first"), Web(agent, "second")
    program = start(asked)

    def expect(event, *instances):
        names = {instance.name for instance in instances}
        wait_until(f"{names} after this: {event}", lambda: program.known() == names, pause=0.5)
        print(f"{event}: it uses {', '.join(sorted(names))}", flush=True)

    expect("two instances are well", first, second)
    first.program.kill()
    expect("the first one has died", second)
    third = Web(agent, "third")
    expect("a third one has come", second, third)
    leader.program.kill()
    second.leave()
    expect("the second one has left, and the store's leader has died", third)
    first.start(*first.program.args[-5:])
    expect("the first one is back", first, third)


def answering(balancer):
    """The instances to which a load balancer on port 80 sends requests. A failed request counts as `None`."""
    return {balancer.get(80, "/name") for _ in range(10)}


class Balancer(Host):
    """A program that registers itself as `balancer`. Its arguments are the address of an agent and its own address."""

    known = answering

    def __init__(self, agent, *command):
        super().__init__("balancer")
        self.start(*command, f"{agent.shared}:8500", self.shared)
        wait_until("its registration", lambda: agent.get(8500, "/v1/health/service/balancer?passing"))
