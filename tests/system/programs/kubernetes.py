"""kube-apiserver keeps its objects in three servers of quorate, while their leaders are killed.

The servers ask for certificates, and deny by default. Clients create, change and delete objects, and repeat a request
until they know its outcome. Every acknowledged object must be there at the end. A watch must have every change, once and
in order. Watches of Secrets go to the store. Those of ConfigMaps go to the API server's cache, which can tell its clients to
list again. The API server compacts meanwhile. The short trial has one server, which is killed once.

Packages: iproute2 openssl
Conda: kube-apiserver:kubernetes-server=1.34
"""

import itertools
import json
import ssl
import threading
import time
import uuid
from collections import defaultdict
from http.client import HTTPException, HTTPSConnection
from multiprocessing.pool import ThreadPool

from gateway import certificate, endpoints, start_secure_servers
from harness import QUICK, wait_until
from loopback import Host, prepare

KINDS = ("secrets", "configmaps")
SERVERS, KILLS = (1, 1) if QUICK else (3, 5)
TOKEN = uuid.uuid4()

finished = threading.Event()
# The acknowledged changes of each object: the type of its event, and its step.
acknowledged = {kind: defaultdict(list) for kind in KINDS}
repeated = []


class Api:
    """One connection to the API server."""

    def __init__(self, host, kind=None):
        context = ssl.create_default_context(cafile=certificate("server")[0])
        self.connection = HTTPSConnection(host.address, 6443, timeout=120, context=context)
        self.base = f"/api/v1/namespaces/default/{kind}" if kind else ""

    def send(self, method, path, value=None):
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
        try:
            self.connection.request(method, self.base + path, value and json.dumps(value), headers)
            return self.connection.getresponse()
        except (OSError, HTTPException):
            self.connection.close()
            raise

    def ask(self, method, path, value=None, if_done=None):
        """Repeats a request while its outcome is unknown. `if_done` is the status if an earlier attempt has done it, and
        then the answer is None."""
        for attempt in range(600):
            answer = self.send(method, path, value)
            content = json.load(answer)
            if answer.status < 300:
                return content
            if attempt and answer.status == if_done:
                return None
            assert answer.status >= 500 or answer.status == 429, f"{method} {path}: {content}"
            repeated.append(content["message"])
            time.sleep(0.2)
        raise TimeoutError(f"{method} {path}: {content}")


def step_of(item):
    return int(item["metadata"]["labels"]["step"])


def write(host, kind, writer):
    """Creates objects, changes each twice, and deletes every second one."""
    api = Api(host, kind)
    for number in itertools.count():
        if finished.is_set():
            return
        name = f"object-{writer}-{number}"
        item = api.ask("POST", "", {"metadata": {"name": name, "labels": {"step": "0"}}}, if_done=409)
        acknowledged[kind][name].append(("ADDED", 0))
        for step in (1, 2):
            item = item or api.ask("GET", f"/{name}")
            item["metadata"]["labels"]["step"] = str(step)
            item = api.ask("PUT", f"/{name}", item, if_done=409)
            acknowledged[kind][name].append(("MODIFIED", step))
        if number % 2:
            api.ask("DELETE", f"/{name}", if_done=404)
            acknowledged[kind][name].append(("DELETED", 2))
        time.sleep(0.1)


class Watcher:
    """Lists, and then watches from the last version that it has seen, as an informer does."""

    def __init__(self, host, kind):
        self.api, self.kind, self.lists = Api(host, kind), kind, 0
        self.events = defaultdict(list)
        self.list()

    def list(self):
        answer = self.api.ask("GET", "")
        self.version, self.lists = int(answer["metadata"]["resourceVersion"]), self.lists + 1
        self.objects = {item["metadata"]["name"]: step_of(item) for item in answer["items"]}

    def run(self):
        while "end" not in self.objects:
            answer = self.api.send("GET", f"?watch=true&resourceVersion={self.version}")
            error = self.follow(answer) if answer.status == 200 else json.load(answer)
            self.api.connection.close()
            if error and error["code"] == 410:
                self.list()
            time.sleep(0.2)

    def follow(self, answer):
        """Returns the error that has ended the watch, if one has."""
        for line in answer:
            event = json.loads(line)
            change, item = event["type"], event["object"]
            if change == "ERROR":
                return item
            name, version = item["metadata"]["name"], int(item["metadata"]["resourceVersion"])
            assert version > self.version, f"after {self.version}: {event}"
            before = self.objects.pop(name, None)
            assert before == {"ADDED": None, "MODIFIED": step_of(item) - 1, "DELETED": 2}[change], f"after {before}: {event}"
            self.version = version
            self.events[name].append((change, step_of(item)))
            if change != "DELETED":
                self.objects[name] = step_of(item)
            if name == "end":
                break
        return None


def start_api_server(servers, name="kubernetes", compaction="20s"):
    host = Host(name)
    authority, own, own_key = certificate("server")
    _, client, client_key = certificate("kube-apiserver")
    host.write("tokens", f"{TOKEN},test,test,system:masters\n")
    process = host.api_server = host.start(
        f"kube-apiserver --etcd-servers={endpoints(servers, 'https')} --etcd-cafile={authority} --etcd-certfile={client} "
        f"--etcd-keyfile={client_key} --etcd-compaction-interval={compaction} --watch-cache-sizes=secrets#0 "
        f"--bind-address={host.address} --advertise-address={host.address} --endpoint-reconciler-type=none "
        f"--service-cluster-ip-range=10.96.0.0/24 --tls-cert-file={own} --tls-private-key-file={own_key} "
        f"--token-auth-file=tokens --service-account-issuer=test --service-account-key-file={own} "
        f"--service-account-signing-key-file={own_key}"
    )

    def serves():
        assert process.poll() is None, "the API server has stopped"
        return all(Api(host).send("GET", path).status == 200 for path in ("/readyz", "/api/v1/namespaces/default"))

    wait_until("the API server", serves, seconds=300, pause=0.5)
    return host


def changes():
    return sum(len(events) for objects in acknowledged.values() for events in list(objects.values()))


def kill_leaders(servers, work):
    def more_changes():
        wanted = changes() + 150
        wait_until("more changes", lambda: changes() >= wanted or any(job.ready() for job in work))
        for job in work:
            if job.ready():
                job.get()

    for _ in range(KILLS):
        more_changes()
        address = wait_until("a leader", lambda: servers[0].ask("/v1/status/leader"))
        (leader,) = (server for server in servers if address.startswith(f"{server.address}:"))
        leader.agent.stop()
        print(f"{leader.name} is killed, after {changes()} changes", flush=True)
        if len(servers) > 1:
            more_changes()
        leader.agent.start()
        wait_until("healthy servers", lambda leader=leader: leader.ask("/v1/operator/autopilot/health")["Healthy"])
    more_changes()


def main():
    prepare()
    servers = start_secure_servers("server", SERVERS, {"kube-apiserver": 'etcd_key_prefix "" { policy = "write" }'})
    host = start_api_server(servers)
    watchers, pool = [Watcher(host, kind) for kind in KINDS], ThreadPool(6)
    watching = [pool.apply_async(watcher.run) for watcher in watchers]
    writing = [pool.apply_async(write, (host, kind, writer)) for kind in KINDS for writer in range(2)]
    kill_leaders(servers, watching + writing)
    wait_until("a compaction", lambda: servers[0].ask("/v1/etcd/keys?limit=1")["Compacted"])
    finished.set()
    for job in writing:
        job.get(180)
    print(f"\n{changes()} changes, {len(repeated)} requests were repeated: {sorted(set(repeated))}")

    for watcher, job in zip(watchers, watching, strict=True):
        api, expected = Api(host, watcher.kind), acknowledged[watcher.kind]
        api.ask("POST", "", {"metadata": {"name": "end", "labels": {"step": "0"}}}, if_done=409)
        expected["end"].append(("ADDED", 0))
        job.get(180)
        alive = {name: events[-1][1] for name, events in expected.items() if events[-1][0] != "DELETED"}
        stored, page = {}, {"metadata": {"continue": ""}}
        while (token := page["metadata"].get("continue")) is not None:
            page = api.ask("GET", f"?limit=20&continue={token}")
            stored |= {item["metadata"]["name"]: step_of(item) for item in page["items"]}
        assert stored == alive, f"{watcher.kind} differ: {stored.items() ^ alive.items()}"
        assert watcher.objects == alive, f"the watched {watcher.kind} differ: {watcher.objects.items() ^ alive.items()}"
        if watcher.kind == "secrets" or watcher.lists == 1:
            assert watcher.events == expected, f"the events of {watcher.kind} differ"
        events = sum(map(len, watcher.events.values()))
        print(f"{watcher.kind}: all {len(alive)} objects are there, {events} events, listed again {watcher.lists - 1} times")


if __name__ == "__main__":
    main()
