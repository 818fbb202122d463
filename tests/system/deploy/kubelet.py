"""Stands in for the kubelets: runs the servers' pods as plain processes, with their probes and their preStop hooks."""

import json
import ssl
import subprocess
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from containers import Container
from control_plane import container_of, kubectl, read, report
from harness import wait_until

SERVERS = "--selector=app.kubernetes.io/component=server"


@dataclass
class Pod:
    spec: dict[str, Any]
    container: Container
    is_ready: bool = False
    hook: subprocess.Popen[bytes] | None = None

    def request(self, path: str, body: bytes | None = None, token: str = "") -> bool:
        """Whether it succeeds at the port of the probe. Like a kubelet, it verifies no certificate."""
        probe = self.spec["readinessProbe"]["httpGet"]
        port = next((it["containerPort"] for it in self.spec["ports"] if it["name"] == probe["port"]), probe["port"])
        host = f"[{self.container.address}]" if self.container.has_ipv6 else self.container.address
        url = f"{probe['scheme']}://{host}:{port}{path}"
        request = urllib.request.Request(url, body, {"X-Consul-Token": token}, method="PUT" if body else "GET")
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            urllib.request.urlopen(request, timeout=self.spec["readinessProbe"]["timeoutSeconds"], context=context).close()
        except OSError:
            return False
        return True


@dataclass
class Kubelet:
    """After each stop of a pod, and before its successor starts, a write with `token` must succeed."""

    token: str
    domain: str = ""
    has_ipv6: bool = False
    expects_majority: bool = True
    pods: dict[str, Pod] = field(default_factory=dict)
    # The pods whose nodes are down.
    down: set[str] = field(default_factory=set)
    stops: int = 0

    def sync(self) -> None:
        stops = self.stops
        for pod in read("pods", SERVERS)["items"]:
            name = pod["metadata"]["name"]
            if "deletionTimestamp" in pod["metadata"]:
                self.terminate(name)
            elif name in self.pods:
                self.probe(name)
            elif name not in self.down and self.stops == stops:
                self.start(pod)
        if self.stops > stops and self.expects_majority:
            try:
                wait_until("a write", self.write, seconds=60)
            except TimeoutError as error:
                # The caller's `wait_until` would ignore an OSError.
                raise AssertionError(f"{sorted(self.pods)} have no majority") from error

    def write(self) -> bool:
        return any(pod.request("/v1/kv/kept", b"value", self.token) for pod in self.pods.values())

    def start(self, pod: dict[str, Any]) -> None:
        name = pod["metadata"]["name"]
        # Only a pod with a node gets a grace period.
        if "nodeName" not in pod["spec"]:
            binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": name}}
            if kubectl("create", "-f", "-", input=json.dumps(binding), check=False).returncode != 0:
                return
        container = container_of(pod, self.domain)
        container.has_ipv6 = self.has_ipv6
        container.start()
        self.pods[name] = Pod(pod["spec"]["containers"][0], container)

    def probe(self, name: str) -> None:
        pod = self.pods[name]
        is_ready = pod.request(pod.spec["readinessProbe"]["httpGet"]["path"])
        if is_ready != pod.is_ready:
            pod.is_ready = is_ready
            report(name, is_ready)

    def terminate(self, name: str) -> None:
        if name in self.down:
            return
        if pod := self.pods.get(name):
            if "lifecycle" in pod.spec:
                pod.hook = pod.hook or pod.container.execute(pod.spec["lifecycle"]["preStop"]["exec"]["command"])
                if pod.hook.poll() is None:
                    return
            self.pods.pop(name).container.stop()
            self.stops += 1
        kubectl("delete", "pod", name, "--force", "--wait=false")

    def fail_node(self, name: str) -> None:
        self.down.add(name)
        self.pods.pop(name).container.stop()
        report(name, False)

    def run_until(self, what: str, condition: Callable[[], object]) -> None:
        def step() -> object:
            self.sync()
            return condition()

        wait_until(what, step, seconds=600, pause=0.5)

    def settle(self) -> None:
        """Runs until the StatefulSet has only ready pods of its newest revision."""

        def is_settled() -> bool:
            (own,) = read("statefulsets")["items"]
            counts = {own["status"].get(count) for count in ("replicas", "readyReplicas", "updatedReplicas")}
            is_seen = own["status"].get("observedGeneration") == own["metadata"]["generation"]
            ready = [pod for pod in self.pods.values() if pod.is_ready and not pod.hook]
            return is_seen and counts == {own["spec"]["replicas"]} == {len(ready)}

        self.run_until("the rollout", is_settled)
