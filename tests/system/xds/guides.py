"""Types the commands of docs/guides/grpc.md, and those for Envoy in mesh.md."""

import os
import re
import socketserver
import threading
from functools import partial
from pathlib import Path

from harness import Host, call, wait_until
from reader import Example, blocks, sections
from scene import PYTHON, Client, Echo, add_agent, cluster_of, connect, envoy_program, ok, reaches, start_backend


def files_in(text: str, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", text, flags=re.M | re.S)


def type_in(host: Host, examples: list[Example]) -> None:
    for example in examples:
        if example.command.endswith(" &"):
            host.start(example.command.removesuffix(" &"))
        else:
            output = host.run(example.command)
            assert example.accepts(output), f"{example.command}\n  must print: {example.prints}\n  has printed: {output}"


def new_reader(name: str) -> Host:
    """A host that has `python3` with gRPC, and `envoy`."""
    host = Host(name)
    Path(host.files, "envoy").symlink_to(envoy_program())
    host.environment["PATH"] = f"{host.files}:{PYTHON.parent}:{os.environ['PATH']}"
    return host


def start_agent(host: Host, command: Example) -> None:
    type_in(host, [command])
    wait_until("the agent", lambda: call("GET", "http://127.0.0.1:8500/v1/catalog/nodes"))


def grpc() -> None:
    guide, host = sections("docs/guides/grpc.md"), new_reader("grpc-guide")
    for name, text in zip(("server.py", "client.py"), files_in(guide["In five commands"], "python"), strict=True):
        host.write(name, text)
    ((agent, server, register, bootstrap, client),) = blocks(guide["In five commands"])
    start_agent(host, agent)
    type_in(host, [server])
    wait_until("the server", lambda: connect(50051).close() is None)
    type_in(host, [register, bootstrap, client])
    ok("the guide's five commands call a service")

    start_backend(host, "v2", 50052)
    host.run("quorate services register -name=cart -id=cart-2 -port=50052 -meta=version=v2")
    wait_until("both instances", lambda: len(call("GET", "http://127.0.0.1:8500/v1/catalog/service/cart")) == 2)
    for block in blocks(guide["Send some calls to a new version"]):
        type_in(host, block)
    assert Client(host, "python", "xds:///cart").call(20, header="x-canary=yes") == {"v2": 20}
    host.stop()
    ok("its config entries route a call")

    with cluster_of(1) as cluster:
        secured = add_agent(cluster, "shop").host
        (examples,) = blocks(guide["In a cluster"])
        secured.run("\n".join(example.command for example in examples))
        file = Path(secured.files, "xds.json")
        assert Path(secured.files, "shop.token").read_text().strip() in file.read_text() and file.stat().st_mode & 0o077 == 0
    ok("its bootstrap file has the application's token")


def mesh() -> None:
    guide, host = sections("docs/guides/mesh.md"), new_reader("mesh-guide")
    host.write("services.hcl", *files_in(guide["Connect two services"], "hcl"))
    (register, *_, intention), _ = blocks(guide["Connect two services"])
    database = socketserver.ThreadingTCPServer(("127.0.0.1", 5432), Echo)
    database.daemon_threads = True
    threading.Thread(target=database.serve_forever, daemon=True).start()
    start_agent(host, Example("quorate agent -dev -grpc-port=8502 &", None))
    type_in(host, [register, *blocks(guide["Envoy"])[0], intention])
    wait_until("the database behind two Envoys", partial(reaches, 9191), seconds=120)
    host.stop()
    ok("the guide of the mesh connects two services with Envoy")


def test() -> None:
    grpc()
    mesh()
