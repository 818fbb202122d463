"""kube-apiserver moves under load from an etcd that asks for certificates to three servers of quorate, and back.

Its clients write until the API server is killed. After each move it must have every acknowledged object. KEYS is the number
of further keys in etcd.

Packages: etcd-server iproute2 openssl
Conda: kube-apiserver:kubernetes-server=1.34
"""

import contextlib
import itertools
import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException, HTTPSConnection
from time import sleep

from gateway import Gateway, certificate, endpoints, start_etcd, start_secure_servers
from harness import wait_until
from importer import KEYS, Importer, kill
from kubernetes import Api, start_api_server
from loopback import Host, prepare

numbers = itertools.count()
# The uid and the resource version of each object.
acknowledged: dict[str, tuple[str, int]] = {}


def write(host: Host) -> None:
    """Creates objects, each with an event, whose key has a lease."""
    objects = Api(host, "configmaps")
    events = Api(host, "events")
    with contextlib.suppress(OSError, HTTPException):
        while True:
            name = f"object-{next(numbers)}"
            metadata = objects.ask("POST", "", {"metadata": {"name": name}})["metadata"]
            acknowledged[name] = metadata["uid"], int(metadata["resourceVersion"])
            events.ask("POST", "", {"metadata": {"name": name}, "involvedObject": {"namespace": "default"}})
            sleep(0.05)


@contextlib.contextmanager
def api_server(name: str, servers: list[Host]) -> Iterator[dict[str, tuple[str, int]]]:
    """Runs one under load. Gives the objects that it has found at its start."""
    host = start_api_server(servers, name, compaction="5m")
    items = [item["metadata"] for item in Api(host, "configmaps").ask("GET", "")["items"]]
    found = {item["name"]: (item["uid"], int(item["resourceVersion"])) for item in items}
    assert all(found[name][0] == uid for name, (uid, _) in acknowledged.items())
    print(f"{name}: all {len(acknowledged)} acknowledged objects are there")
    with ThreadPoolExecutor() as pool:
        jobs = [pool.submit(write, host) for _ in range(2)]
        try:
            yield found
            wanted = len(acknowledged) + 100
            wait_until("more objects", lambda: len(acknowledged) > wanted or any(job.done() for job in jobs))
            assert not any(job.done() for job in jobs), [job.exception() for job in jobs if job.done()]
        finally:
            kill(host.api_server)


def fill(etcd: Host) -> None:
    authority, own, key = certificate("kube-apiserver")
    context = ssl.create_default_context(cafile=authority)
    context.load_cert_chain(own, key)
    gateway = Gateway(etcd)
    gateway.connection = HTTPSConnection(etcd.address, 2379, timeout=120, context=context)
    for first in range(0, KEYS, 100):
        puts = [{"key": b"/registry/filler/%d" % key, "value": bytes(200)} for key in range(first, min(first + 100, KEYS))]
        assert gateway.call("kv/txn", {"success": [{"request_put": put} for put in puts]})[0] == 200


def main() -> None:
    prepare()
    servers = start_secure_servers("server", 3, {"kube-apiserver": 'etcd_key_prefix "" { policy = "write" }'})
    etcd = start_etcd("etcd", is_secure=True)
    fill(etcd)
    tls = "-etcd-ca-file={} -etcd-cert={} -etcd-key={}".format(*certificate("kube-apiserver"))
    importer = Importer(servers[0], "etcd", f"{tls} {endpoints([etcd], 'https')}")

    with api_server("on-etcd", [etcd]):
        importer.follow()
        importer.refused("-cutover -quiet-period=3s", "still changes")
    importer.cut_over()
    print(importer.run("-verify"), end="")

    before = dict(acknowledged)
    with api_server("on-quorate", servers) as found:
        assert before.items() <= found.items()
    newest = max(version for _, version in before.values())
    assert all(version > newest for name, (_, version) in acknowledged.items() if name not in before)

    print(importer.run("-copy-back -overwrite-source").splitlines()[-1])
    with api_server("back-on-etcd", [etcd]):
        pass


main()
