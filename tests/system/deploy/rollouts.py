"""Upgrades, drains and scaling keep the majority of real servers, under the real controllers of Kubernetes.

kubelet.py runs the pods, and checks with a write after each stop that the other servers still have a majority.

Packages: etcd-server openssl git
Conda: kube-apiserver:kubernetes-server=1.34 kubectl:kubernetes-client=1.34 helm:kubernetes-helm=4
"""

import shutil
import time
import uuid
from pathlib import Path

from control_plane import CHART, entries, evict, helm, kubectl, read, released, start_control_plane
from harness import ip, make_networks, run, wait_until
from kubelet import SERVERS, Kubelet
from support import FILES, ROOT, install_program, isolate

DOMAIN = ".quorate.svc"


def publish(service: str) -> None:
    """Only this headless Service has a name. Its address does not matter."""
    lines = [line for line in Path("/etc/hosts").read_text().splitlines() if not line.startswith("127.0.0.2 ")]
    Path("/etc/hosts").write_text("\n".join([*lines, f"127.0.0.2 {service}", ""]))


def restart_beside_dead_server(kubelet: Kubelet, name: str) -> None:
    """Helm has no part in this, as with Argo CD or a rollback."""
    kubelet.fail_node(f"{name}-0")
    survivor = kubelet.pods[f"{name}-2"]
    state = ["sh", "-c", "quorate operator autopilot state | grep -Eq '^Failure Tolerance: +0'"]
    wait_until("the leader to miss a server", lambda: survivor.container.execute(state).wait() == 0)
    stops = kubelet.stops
    kubectl("rollout", "restart", f"statefulset/{name}")
    kubelet.run_until("the hook", lambda: survivor.hook)
    # Longer than the hook needs to give up.
    end = time.monotonic() + 15
    kubelet.run_until("some rounds of the hook", lambda: time.monotonic() > end)
    assert kubelet.stops == stops and kubelet.write()
    kubelet.down.clear()
    kubelet.settle()
    assert kubelet.stops == stops + 3
    print(f"a rolling update of {name} waits for a dead server, and then goes on")


def drain_after_new_volume(kubelet: Kubelet) -> None:
    kubelet.fail_node("quorate-server-2")
    wait_until("the budget", lambda: read("poddisruptionbudget", "quorate-server")["status"]["currentHealthy"] == 2)
    shutil.rmtree(FILES / "volumes/data-quorate-server-2")
    kubelet.down.clear()
    kubelet.run_until("the eviction", lambda: evict("quorate-server-1").returncode == 0)
    # The probe alone must protect the majority.
    del kubelet.pods["quorate-server-1"].spec["lifecycle"]
    stops = kubelet.stops
    kubelet.run_until("the stop", lambda: kubelet.stops > stops)
    kubelet.settle()
    print("a drain waits until a server with a new volume has replaced its predecessor")


def scale(kubelet: Kubelet) -> None:
    stops = kubelet.stops
    helm("upgrade", "quorate", CHART, "--set=server.replicas=5")
    kubelet.settle()
    helm("upgrade", "quorate", CHART, "--set=server.replicas=3")
    kubelet.settle()
    assert kubelet.stops == stops + 2
    state = ["sh", "-c", "quorate operator autopilot state | grep -Eq '^Failure Tolerance: +2'"]
    wait_until("the leader to miss them", lambda: kubelet.pods["quorate-server-0"].container.execute(state).wait() != 0)
    helm("upgrade", "quorate", CHART, "--set=image.tag=next")
    kubelet.settle()
    print("scaling restarts no server, and the next upgrade waits until the surplus servers have lost their votes")


def delete_all(kubelet: Kubelet) -> None:
    kubelet.expects_majority = False
    publish("none")
    kubectl("delete", "statefulsets,persistentvolumeclaims,poddisruptionbudgets,services", "--all", "--wait=false")
    # No garbage collector runs.
    kubectl("delete", "pods", "--all", "--wait=false")
    kubelet.run_until("the end of all pods", lambda: not read("pods", SERVERS)["items"])
    wait_until("the end of the claims", lambda: not read("persistentvolumeclaims")["items"])
    shutil.rmtree(FILES / "volumes")


def check_chart() -> None:
    publish(f"quorate-servers{DOMAIN}")
    helm("install", "quorate", released() / "helm/quorate")
    kubelet = Kubelet(entries("secret", "quorate-credentials")["management-token"], DOMAIN)
    kubelet.settle()
    helm("upgrade", "quorate", CHART, "--reuse-values")
    kubelet.settle()
    assert kubelet.stops == 3
    print("an installation of the released chart upgrades")
    restart_beside_dead_server(kubelet, "quorate-server")
    drain_after_new_volume(kubelet)
    scale(kubelet)
    helm("uninstall", "quorate")
    delete_all(kubelet)


def check_openshift() -> None:
    publish(f"quorate-servers{DOMAIN}")
    helm("install", "quorate", CHART, "--set=openshift=true")
    kubelet = Kubelet(entries("secret", "quorate-credentials")["management-token"], DOMAIN, has_ipv6=True)
    kubelet.settle()
    assert kubelet.write() and all(int(pod.container.user) > 10**9 for pod in kubelet.pods.values())
    # The other two servers are then needed until the end.
    kubelet.fail_node("quorate-server-0")
    kubelet.down.clear()
    helm("uninstall", "quorate")
    delete_all(kubelet)
    print("the chart runs with IPv6 and with the user that OpenShift assigns, and no hook holds up its deletion")


def check_manifests() -> None:
    publish("quorate-servers")
    token = str(uuid.uuid4())
    acl = f'acl {{ enabled = true, default_policy = "deny", tokens {{ initial_management = "{token}" }} }}'
    key = f'encrypt = "{run("quorate", "keygen").strip()}"'
    kubectl("create", "secret", "generic", "quorate", f"--from-literal=key.hcl={key}", f"--from-literal=acl.hcl={acl}")
    kubectl("create", "secret", "generic", "quorate-pre-stop", f"--from-literal=token={token}")
    for directory in (released(), ROOT / "deploy"):
        kubectl("apply", "--kustomize", directory / "kubernetes")
    # Those of the release, which cannot become ready with IPv6.
    kubectl("delete", "pods", SERVERS)
    kubelet = Kubelet(token, has_ipv6=True)
    kubelet.settle()
    restart_beside_dead_server(kubelet, "quorate")


isolate()
install_program()
start_control_plane("pvc-protection")
make_networks("shared")
ip("addr add fd00::1/64 dev shared nodad")
check_chart()
check_openshift()
check_manifests()
