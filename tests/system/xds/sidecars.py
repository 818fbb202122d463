"""Envoy beside the built-in proxy: intentions, rotations of the CA, and the end of open connections."""

import itertools
import os
import random
import socket
import socketserver
import ssl
import threading
import time
from collections import Counter
from collections.abc import Mapping
from functools import partial

from harness import Agent, wait_until
from scene import (
    PORTS,
    Echo,
    Sidecar,
    add_agent,
    allow,
    cluster_of,
    connect,
    echo_port,
    echoes,
    in_own_thread,
    ok,
    reaches,
    repeating,
    require_no_rejection,
    write,
    write_entry,
)

PROGRAMS = ("envoy", "proxy")
SETS, MANY_SOURCES = 200, 500
# A careless pattern or prefix would confuse these names.
CALLERS = ("web", "web-2", "my-web", "Web", "w.b", "db")


def identity(agent: Agent, service: str) -> ssl.SSLContext:
    """The TLS settings of a caller with the certificate of a service."""
    leaf = agent.request("GET", f"/v1/agent/connect/ca/leaf/{service}")
    agent.host.write("leaf.pem", leaf["CertPEM"] + leaf["PrivateKeyPEM"])
    context = anonymous()
    context.load_cert_chain(f"{agent.host.files}/leaf.pem")
    return context


def anonymous() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def connect_as(caller: ssl.SSLContext, sidecar: Sidecar) -> ssl.SSLSocket:
    return caller.wrap_socket(connect(sidecar.port))


@in_own_thread
def admits(sidecar: Sidecar, caller: ssl.SSLContext) -> bool:
    try:
        with connect_as(caller, sidecar) as connection:
            return echoes(connection)
    except ssl.SSLError, ConnectionError:
        return False


def start_databases(agent: Agent, *options: str) -> dict[str, Sidecar]:
    """One instance of `db` behind each program."""
    sidecars = {name: Sidecar.register(agent, "db", f"db-{name}", Port=echo_port()).start(name, *options) for name in PROGRAMS}
    for sidecar in sidecars.values():
        sidecar.wait_until_passing()
    return sidecars


def is_allowed(entries: Mapping[str, Mapping[str, str]], caller: str) -> bool:
    """The precedence of the guide. `entries` has the action for each destination and source."""
    matching = (entries[destination].get(source) for destination in ("db", "*") for source in (caller, "*"))
    return next(filter(None, matching), "deny") == "allow"


def intentions() -> None:
    seed = int(os.environ.get("SEED") or random.randrange(10**6))
    dice, verdicts = random.Random(seed), Counter[bool]()
    with cluster_of(1) as cluster:
        agent = add_agent(cluster, "db")
        sidecars = start_databases(agent)
        callers = {name: identity(agent, name) for name in (*CALLERS, "even", "odd")}
        for number in range(SETS):
            sources = {name: dice.sample([*CALLERS, "*"], dice.randint(1, 5)) for name in ("*", "db")}
            entries = {name: {source: dice.choice(["allow", "deny"]) for source in sources[name]} for name in sources}
            # The last write admits another marker each time, which shows when a proxy has the whole set.
            marker, previous = ("even", "odd") if number % 2 == 0 else ("odd", "even")
            entries["db"] |= {marker: "allow", previous: "deny"}
            for destination, actions in entries.items():
                write_entry(agent, "service-intentions", destination, Sources=[{"Name": name, "Action": actions[name]} for name in actions])
            expected = {name: is_allowed(entries, name) for name in callers}
            verdicts.update(expected[name] for name in CALLERS)
            for program, sidecar in sidecars.items():
                wait_until(f"set {number} at {program}", partial(admits, sidecar, callers[marker]), seconds=60, pause=0.02)
                found = {name: admits(sidecar, caller) for name, caller in callers.items()}
                assert found == expected, f"SEED={seed}: with {entries}, {program} admits {found}"
        allow(agent, "db", *(f"service-{number}" for number in range(MANY_SOURCES)), previous)
        for program, sidecar in sidecars.items():
            wait_until(f"{MANY_SOURCES} sources at {program}", partial(admits, sidecar, callers[previous]))
        allow(agent, "db", "*")
        for program, sidecar in sidecars.items():
            wait_until(f"{program} to admit all", partial(admits, sidecar, callers[marker]))
            assert not admits(sidecar, anonymous()), f"{program} admits a caller without a certificate"
        assert not sidecars["envoy"].rejected_updates()
    ok(f"Envoy and the built-in proxy agree on {SETS} sets of intentions: {verdicts[True]} allowed, {verdicts[False]} denied (SEED={seed})")


def certificate_of(sidecar: Sidecar, caller: ssl.SSLContext) -> bytes | None:
    with connect_as(caller, sidecar) as connection:
        return connection.getpeercert(binary_form=True)


def has_other_certificate(sidecar: Sidecar, caller: ssl.SSLContext, old: bytes | None) -> bool:
    return certificate_of(sidecar, caller) != old


def rotation() -> None:
    drain_seconds = 2
    options = ("--drain-time-s", str(drain_seconds))
    with cluster_of(1) as cluster:
        front, back = add_agent(cluster, "front"), add_agent(cluster, "back")
        ports = {pair: next(PORTS) for pair in itertools.product(PROGRAMS, repeat=2)}
        sidecars = []
        for program in PROGRAMS:
            allow(back, f"db-{program}", "web-envoy", "web-proxy")
            sidecars.append(Sidecar.register(back, f"db-{program}", f"db-{program}", Port=echo_port()).start(program, *options))
            upstreams = {f"db-{other}": ports[program, other] for other in PROGRAMS}
            web = Sidecar.register(front, f"web-{program}", f"web-{program}", upstreams, Port=echo_port())
            sidecars.append(web.start(program, *options))
        for (caller, callee), port in ports.items():
            wait_until(f"{caller} to reach {callee}", partial(reaches, port), seconds=120)
        ok("Envoy and the built-in proxy talk in both directions")

        held, opened = {pair: connect(port) for pair, port in ports.items()}, itertools.count()

        def use(pair: tuple[str, ...]) -> None:
            assert echoes(held[pair]), f"the rotation has closed a connection from {pair[0]} to {pair[1]}"
            assert reaches(ports[pair]), f"a new connection from {pair[0]} to {pair[1]} has failed"
            next(opened)

        with repeating(*(partial(use, pair) for pair in ports)):
            for _ in range(3):
                caller = identity(front, "web-proxy")
                before = [certificate_of(sidecar, caller) for sidecar in sidecars]
                front.host.run("quorate connect ca rotate")
                for sidecar, old in zip(sidecars, before, strict=True):
                    wait_until(f"a new certificate of {sidecar.instance}", partial(has_other_certificate, sidecar, caller, old))
            # If Envoy had replaced a listener, it would close the old connections now.
            time.sleep(2 * drain_seconds)
        ok(f"three rotations of the CA drop none of {len(held)} open and {next(opened)} new connections")

        for _ in range(2):
            stolen = identity(front, "web-proxy")
            opened_by_thief = connect_as(stolen, sidecars[0])
            assert all(map(echoes, (opened_by_thief, *held.values())))
            front.host.run("quorate connect ca rotate -revoke")
            began = time.monotonic()
            wait_until("Envoy to refuse a revoked certificate", lambda stolen=stolen: not admits(sidecars[0], stolen), seconds=60)
            seconds = max(seconds_until_closed(connection, began, 60) for connection in (opened_by_thief, *held.values()))
            for (caller_name, callee), port in ports.items():
                wait_until(f"{caller_name} to reach {callee} again", partial(reaches, port), seconds=60)
            held.update({pair: connect(port) for pair, port in ports.items()})
            ok(f"after a rotation with -revoke, Envoy refuses an old certificate, and all connections end within {seconds:.1f} s")

        for agent in (front, back):
            agent.stop()
            agent.start()
            wait_until(f"Envoy at {agent.name}", lambda agent=agent: agent.request("GET", "/v1/agent/xds"), seconds=120)
        front.host.run("quorate connect ca rotate")
        time.sleep(3 * drain_seconds)
        assert all(map(echoes, held.values())), "a restart or a rotation after a revocation has closed a connection"
        ok("after that, restarted agents and an ordinary rotation drop no connection")
        for agent in (front, back):
            require_no_rejection(agent)


def false_upstream() -> None:
    """A thief of the root poses as an upstream. Only the caller's Envoy can end that connection."""
    with cluster_of(1) as cluster:
        agent, upstream = add_agent(cluster, "front"), next(PORTS)
        identity(agent, "db")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{agent.host.files}/leaf.pem")
        server = socketserver.ThreadingTCPServer(("127.0.0.1", next(PORTS)), Echo)
        server.socket, server.daemon_threads = context.wrap_socket(server.socket, server_side=True), True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        service = {"Name": "db", "Address": "127.0.0.1", "Port": server.server_address[1], "Connect": {"Native": True}}
        write(agent, "/v1/agent/service/register", service)
        Sidecar.register(agent, "web", "web", {"db": upstream}, Port=echo_port()).start("envoy", "--drain-time-s", "2")
        wait_until("the upstream", partial(reaches, upstream), seconds=120)
        held = connect(upstream)
        assert echoes(held)
        agent.host.run("quorate connect ca rotate -revoke")
        seconds = seconds_until_closed(held, time.monotonic(), 60)
        assert not reaches(upstream)
        ok(f"Envoy closes its connection to an upstream with a revoked certificate after {seconds:.1f} s")


def seconds_until_closed(connection: socket.socket, began: float, limit: int = 900) -> float:
    wait_until("the end of a connection", lambda: not echoes(connection), seconds=limit, pause=0.05)
    return time.monotonic() - began


def denial(drain_seconds: int | None) -> None:
    options = ("--drain-time-s", str(drain_seconds)) if drain_seconds else ()
    with cluster_of(1) as cluster:
        agent = add_agent(cluster, "db")
        allow(agent, "db", "web", "shop")
        sidecars = start_databases(agent, *options)
        envoy, web, shop = sidecars["envoy"], identity(agent, "web"), identity(agent, "shop")
        held = {program: connect_as(web, sidecar) for program, sidecar in sidecars.items()}
        bystander = connect_as(shop, envoy)
        assert all(map(echoes, (*held.values(), bystander)))

        allow(agent, "db", "shop")
        began = time.monotonic()
        wait_until("Envoy to deny new connections", lambda: not admits(envoy, web), seconds=60, pause=0.02)
        ok(f"Envoy denies new connections {time.monotonic() - began:.1f} s after a denial")
        for program in reversed(PROGRAMS):
            ok(f"{program} closes an open connection {seconds_until_closed(held[program], began):.1f} s after a denial")
        ok(f"Envoy also closes one that is still allowed, after {seconds_until_closed(bystander, began):.1f} s")
        if drain_seconds is None:
            return

        last = connect_as(shop, envoy)
        assert echoes(last)
        agent.request("DELETE", f"/v1/acl/token/{envoy.token['AccessorID']}")
        began = time.monotonic()
        wait_until("Envoy to deny all", lambda: not admits(envoy, shop), seconds=120)
        ok(f"Envoy denies all {time.monotonic() - began:.1f} s after its token was deleted")
        ok(f"it closes an open connection after {seconds_until_closed(last, began):.1f} s")
        assert admits(sidecars["proxy"], shop) and not admits(envoy, shop)

        # Here the agent sees the ended token only on a new stream.
        second = Sidecar.register(agent, "db", "db-second", Port=echo_port()).start("envoy", *options)
        wait_until("the second Envoy to admit a caller", partial(admits, second, shop))
        agent.stop()
        cluster.agents[0].request("DELETE", f"/v1/acl/token/{second.token['AccessorID']}")
        assert admits(second, shop), "Envoy must keep its configuration while its agent is down"
        agent.start()
        wait_until("the second Envoy to deny all", lambda: not admits(second, shop), seconds=120)
        ok("Envoy denies all if its token has ended while its agent was down")

        third = Sidecar.register(agent, "db", "db-third", Port=echo_port()).start("envoy", *options)
        wait_until("the third Envoy to admit a caller", partial(admits, third, shop))
        write(agent, "/v1/agent/service/deregister/db-third")
        wait_until("the third Envoy to deny all", lambda: not admits(third, shop), seconds=120)
        ok("Envoy denies all once its service is deregistered")
