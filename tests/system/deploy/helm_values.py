"""Each value of the chart reaches its object, and Helm refuses the changes that would cost the majority.

No server runs. The test reports the pods' readiness to a real control plane, and looks at what its controllers do.

Packages: etcd-server openssl git
Conda: kube-apiserver:kubernetes-server=1.34 kubectl:kubernetes-client=1.34 helm:kubernetes-helm=4
"""

import json
from typing import Any

from control_plane import CHART, evict, helm, kubectl, read, released, report, start_control_plane
from harness import wait_until
from kubelet import SERVERS
from support import ROOT, isolate

POD = {
    "podLabels": {"pod": "label"},
    "podAnnotations": {"pod": "annotation"},
    "priorityClassName": "high",
    "tolerations": [{"key": "dedicated", "operator": "Exists"}],
    "extraEnv": [{"name": "EXTRA", "value": "1"}],
    "extraVolumes": [{"name": "extra", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "extra", "mountPath": "/extra"}],
}
SPREAD = {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule"}
VALUES = {
    "image": {"pullSecrets": ["plain", {"name": "object"}]},
    "commonLabels": {"team": "a"},
    "commonAnnotations": {"owner": "b"},
    "podSecurityContext": {"runAsUser": 7},
    "containerSecurityContext": {"readOnlyRootFilesystem": False},
    "server": POD | {"topologySpreadConstraints": [SPREAD], "terminationGracePeriodSeconds": 99},
    "agent": POD | {"enabled": True},
    "service": {"type": "LoadBalancer", "labels": {"c": "d"}, "annotations": {"e": "f"}, "loadBalancerSourceRanges": ["10.0.0.0/8"]},
}


def check_values() -> None:
    manifests = helm("template", "other", CHART, "--values=-", input=json.dumps(VALUES))
    apply = ["apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--output=json", "-f", "-"]
    objects = json.loads(kubectl(*apply, input=manifests))["items"]
    for it in objects:
        metadata = it["metadata"]
        assert (metadata["labels"]["team"], metadata["annotations"]["owner"]) == ("a", "b"), metadata
        assert it["kind"] != "Secret" or "Prune=false" in metadata["annotations"]["argocd.argoproj.io/sync-options"]
    pods = {it["kind"]: it["spec"]["template"] for it in objects if "template" in it.get("spec", {})}
    assert sorted(pods) == ["DaemonSet", "Job", "StatefulSet"]
    for kind, pod in pods.items():
        spec, (container,) = pod["spec"], pod["spec"]["containers"]
        assert pod["metadata"]["labels"].items() >= {("team", "a"), ("pod", "label")}
        assert pod["metadata"]["annotations"]["pod"] == "annotation"
        assert (spec["priorityClassName"], spec["tolerations"]) == ("high", POD["tolerations"])
        assert spec["imagePullSecrets"] == [{"name": "plain"}, {"name": "object"}]
        assert spec["securityContext"].items() >= {("runAsUser", 7), ("runAsNonRoot", True)}
        assert container["securityContext"]["readOnlyRootFilesystem"] is False
        extras = [container["env"][-1:], spec["volumes"][-1:], container["volumeMounts"][-1:]]
        assert kind == "Job" or extras == [POD["extraEnv"], POD["extraVolumes"], POD["extraVolumeMounts"]]
    server = pods["StatefulSet"]["spec"]
    assert server["topologySpreadConstraints"][0]["labelSelector"]["matchLabels"]["app.kubernetes.io/component"] == "server"
    assert server["terminationGracePeriodSeconds"] == 99
    (service,) = [it for it in objects if it["kind"] == "Service" and it["spec"]["type"] == "LoadBalancer"]
    assert (service["metadata"]["labels"]["c"], service["metadata"]["annotations"]["e"]) == ("d", "f")
    assert service["spec"]["loadBalancerSourceRanges"] == ["10.0.0.0/8"]

    openshift = helm("template", CHART, "--set=openshift=true,agent.enabled=true")
    assert not any(f'"{key}"' in openshift for key in ("runAsUser", "runAsGroup", "fsGroup"))
    for name, value, cause in (
        ("1st", "", "begin it with a letter"),
        ("a.b", "", "no dot"),
        ("a", "image.pullSecrets[0].nam=a", "pullSecrets"),
        ("a", "server.storage.data=10GB", "storage"),
        ("a", "server.podLabels.a=1", "podLabels"),
        ("a", r"commonLabels.app\.kubernetes\.io/name=b", "selects its pods"),
        ("a", "service.loadBalancerSourceRanges={10.0.0.0/8}", "service.type"),
    ):
        assert cause in helm("template", name, CHART, f"--set={value}", check=False).stderr, value
    assert (CHART / "files/pre-stop.sh").read_text() == (ROOT / "deploy/kubernetes/pre-stop.sh").read_text()
    print("the values reach their objects, and Helm refuses those that the API server would")


def servers() -> dict[str, Any]:
    return {pod["metadata"]["name"]: pod for pod in read("pods", SERVERS)["items"]}


def settle(count: int) -> set[str]:
    """Reports each new pod as ready, until the rollout is over. Returns the ids of the pods."""

    def is_settled() -> bool:
        for name, pod in servers().items():
            if pod["status"]["phase"] != "Running":
                report(name, True)
        own = read("statefulset", "quorate-server")
        counts = {own["status"].get(name) for name in ("replicas", "readyReplicas", "updatedReplicas")}
        return bool(own["status"].get("observedGeneration") == own["metadata"]["generation"] and counts == {count})

    wait_until(f"{count} ready pods", is_settled)
    return {pod["metadata"]["uid"] for pod in servers().values()}


def upgrade(values: str) -> None:
    helm("upgrade", "quorate", CHART, "--reuse-values", f"--set={values}")


def refusal(values: str) -> str:
    """Why Helm would refuse an upgrade. Empty if it would not."""
    return str(helm("upgrade", "quorate", CHART, "--reuse-values", "--dry-run=server", f"--set={values}", check=False).stderr)


def check_upgrades() -> None:
    helm("install", "quorate", released() / "helm/quorate", "--set=server.storage.data=1.5Gi")
    settle(3)
    report("quorate-server-0", False)
    assert "repair quorate-server-0" in refusal(""), "the pods of the released chart have no hook"
    report("quorate-server-0", True)
    upgrade("")
    pods = settle(3)
    for down, is_refused in (([0], True), ([1], True), ([2], False), ([0, 1, 2], False)):
        for number in range(3):
            report(f"quorate-server-{number}", number not in down)
        assert ("that the majority needs" in refusal("image.tag=next")) == is_refused, down
        assert refusal("tls.extraNames={a}") == refusal("image.tag=next,server.checkUpgrades=false") == ""
    wait_until("the budget", lambda: read("poddisruptionbudget", "quorate-server")["status"]["currentHealthy"] == 0)
    assert evict("quorate-server-0", "?dryRun=All").returncode == 0, "a drain hangs while no server is ready"
    for name in servers():
        report(name, True)

    assert "--cascade=orphan" in refusal("server.storage.data=2Gi")
    assert "--cascade=orphan" in refusal("server.storage.className=fast")
    kubectl("delete", "statefulset", "quorate-server", "--cascade=orphan")
    upgrade("server.storage.data=2Gi")
    assert settle(3) == pods
    print("an upgrade is refused only if it would restart a server that is needed, and larger volumes restart none")


def check_scaling() -> None:
    three = settle(3)
    assert "keeps three voters" in refusal("server.replicas=1")
    assert "keeps three voters" in refusal("server.replicas=2")
    upgrade("server.replicas=7")
    assert three < settle(7)
    assert "to 4 first" in refusal("server.replicas=3")
    upgrade("server.replicas=5")
    settle(5)
    assert "delete their PersistentVolumeClaims" in refusal("server.replicas=3")
    kubectl("delete", "persistentvolumeclaims", "data-quorate-server-5", "data-quorate-server-6", "--wait=false")
    assert "an upgrade of its own" in refusal("server.replicas=3,image.tag=next")
    report("quorate-server-1", False)
    assert "repair quorate-server-1" in refusal("server.replicas=3")
    assert refusal("image.tag=next") == "", "five servers can spare two"
    report("quorate-server-1", True)
    upgrade("server.replicas=3")
    assert settle(3) == three

    helm("uninstall", "quorate")
    wait_until("the end of the pods", lambda: not servers())
    assert "keeps three voters" in helm("install", "quorate", CHART, "--set=server.replicas=1", check=False).stderr
    helm("install", "quorate", CHART)
    print("scaling restarts no pod, and is refused unless the remaining servers are a majority")


isolate()
start_control_plane("garbagecollector")
check_values()
check_upgrades()
check_scaling()
