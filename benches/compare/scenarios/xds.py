"""One change of a large service reaches many streams of xDS, beside Envoy's reference server."""

from dataclasses import replace

from harness import catalog, controlplane
from harness.bench import Bench, Programs
from harness.cluster import Cluster
from harness.load import Load
from harness.report import ratio
from harness.support import Failure

SIZES = {"endpoints": 1000, "streams": 1000}
SYSTEMS = ("quorate",)
GRPC_PORT = 8502
# So many instances fail one after the other, and then recover.
CHANGING = 5


def build(_: Programs) -> None:
    controlplane.build_control_plane()


def run(bench: Bench) -> None:
    describe(bench)
    instances = catalog.large_service(bench.sizes["endpoints"], bench.sizes["endpoints"])
    agents = bench.agents(["quorate", "baseline"], 1)
    for agent in agents:
        agent.settings |= {"ports": {"grpc": GRPC_PORT}, "addresses": {"grpc": agent.servers[0]}}
    clusters: list[Cluster] = [*agents, controlplane.ControlPlane(instances, bench.data)]
    with bench.running(clusters):
        for agent in agents:
            catalog.register(bench, agent, instances)
        flips = catalog.flips(agents[0], instances[:CHANGING], protocol="xds", clients=bench.sizes["streams"])

        def changes(cluster: Cluster) -> Load:
            addresses = [f"{cluster.servers[0]}:{port}" for port in (8500, GRPC_PORT)]
            return replace(flips, addresses=addresses, paths=[*flips.paths, catalog.LARGE])

        systems = bench.compare(clusters, "changes", changes)

    sizes = {result.checked().answer_bytes for rounds in systems.values() for result in rounds.results}
    if len(sizes) > 1:
        raise Failure(f"the systems have sent different resources, of {sorted(sizes)} bytes")
    rows = []
    for case, figure in [
        ("CPU time for one change", "cpu"),
        ("until the last stream has it: median", "p50"),
        ("until the last stream has it: longest", "longest"),
    ]:
        share = ratio(systems["quorate"].median(figure), systems[controlplane.NAME].median(figure))
        rows.append([case, *(rounds.cell(figure) for rounds in systems.values()), share])
    bench.report.table(["", *systems, f"quorate / {controlplane.NAME}"], rows)


def describe(bench: Bench) -> None:
    bench.report.note(
        f"This benchmark measures how a change of a service with {bench.sizes['endpoints']:,} instances reaches "
        f"{bench.sizes['streams']:,} gRPC clients by xDS. It compares one server of quorate with Envoy's reference server, "
        "go-control-plane, which uses its linear cache and its ordered mode. Both send the same endpoints, without TLS or "
        "access control. Each client has its own address and connection, and acknowledges every update.\n\n"
        "- A *change* is an HTTP request that makes one instance fail or recover. quorate writes it to its disk, and "
        "go-control-plane keeps it in memory. The next change follows 0.1 s after the last stream has this one.\n"
        "- The *CPU time* is all that the server uses meanwhile, divided by the number of changes.\n"
        "- The time *until the last stream has it* begins with the request. The clients share the machine with the server, "
        "and compare the bytes of an update without decoding them."
    )
