"""A control plane of Kubernetes without a kubelet, and its pods as plain processes."""

import base64
import json
import os
import uuid
from pathlib import Path
from typing import Any

from containers import ENTRYPOINT, USER, Container, volume
from harness import run, wait_until
from support import FILES, ROOT, start

CHART = ROOT / "deploy/helm/quorate"
# The last release, whose installations must upgrade.
RELEASE = "6f931a25"
# OpenShift gives such an id to a pod that names no user.
ASSIGNED_USER = 1000680000


def kubectl(*arguments: object, **options: Any) -> Any:
    return run("kubectl", "--namespace=quorate", f"--cache-dir={FILES}/cache", *arguments, **options)


def helm(*arguments: object, **options: Any) -> Any:
    return run("helm", "--namespace=quorate", *arguments, **options)


def released() -> Path:
    """The directory deploy of the last release."""
    run("git", "-C", ROOT, "archive", f"--output={FILES}/released.tar", RELEASE, "deploy")
    run("tar", "-C", FILES, "-xf", FILES / "released.tar")
    return FILES / "deploy"


def report(pod: str, is_ready: bool) -> None:
    """The old time skips `minReadySeconds`."""
    condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": "2020-01-01T00:00:00Z"}
    kubectl("patch", "pod", pod, "--subresource=status", "--patch", json.dumps({"status": {"phase": "Running", "conditions": [condition]}}))


def evict(pod: str, query: str = "") -> Any:
    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
    return kubectl("create", "--raw", f"/api/v1/namespaces/quorate/pods/{pod}/eviction{query}", "-f", "-", input=eviction, check=False)


def read(*what: str) -> Any:
    return json.loads(kubectl("get", *what, "--output=json"))


def entries(kind: str, name: str) -> dict[str, str]:
    """Those of a ConfigMap or a Secret."""
    data = read(kind, name)["data"]
    return {key: base64.b64decode(text).decode() for key, text in data.items()} if kind == "secret" else data


def start_control_plane(*more_controllers: str) -> None:
    """Its namespace `quorate` has the security standard `restricted`."""
    key, certificate, token = FILES / "key.pem", FILES / "certificate.pem", uuid.uuid4()
    subject = ["-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1"]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate, *subject)
    (FILES / "tokens").write_text(f"{token},test,test,system:masters\n")
    os.environ.update(KUBECONFIG=str(FILES / "kubeconfig"), HOME=str(FILES))
    run("kubectl", "config", "set-cluster", "test", "--server=https://127.0.0.1:6443", f"--certificate-authority={certificate}")
    run("kubectl", "config", "set-credentials", "test", f"--token={token}")
    run("kubectl", "config", "set-context", "test", "--cluster=test", "--user=test")
    run("kubectl", "config", "use-context", "test")
    start("etcd", "etcd", f"--data-dir={FILES}/etcd")
    start(
        "kube-apiserver",
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        "--endpoint-reconciler-type=none",
        "--service-cluster-ip-range=10.96.0.0/24",
        f"--tls-cert-file={certificate}",
        f"--tls-private-key-file={key}",
        f"--token-auth-file={FILES}/tokens",
        "--service-account-issuer=test",
        f"--service-account-key-file={key}",
        f"--service-account-signing-key-file={key}",
    )
    wait_until("the API server", lambda: kubectl("create", "namespace", "quorate", check=False).returncode == 0)
    controllers = ",".join(["--controllers=statefulset,daemonset,job,disruption,serviceaccount", *more_controllers])
    own = [f"--kubeconfig={FILES}/kubeconfig", "--leader-elect=false", "--secure-port=0"]
    start("kube-controller-manager", "kube-controller-manager", controllers, *own)
    labels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")]
    kubectl("label", "namespace", "quorate", *labels)


def volume_of(pod: str, source: dict[str, Any], group: str) -> Path:
    # A volume belongs to root, and `fsGroup` opens it.
    directory: Path = volume(f"{source['name']}-{pod}", owner=0, mode="2770", group=group)
    for part in source.get("projected", {}).get("sources", []):
        ((kind, reference),) = part.items()
        files = entries(kind, reference["name"])
        if "items" in reference:
            files = {item["path"]: files[item["key"]] for item in reference["items"]}
        for file, text in files.items():
            (directory / file).write_text(text)
            (directory / file).chmod(source["projected"]["defaultMode"])
    return directory


def value_of(variable: dict[str, Any], pod: str) -> str:
    if "value" in variable:
        return str(variable["value"])
    if secret := variable["valueFrom"].get("secretKeyRef"):
        is_missing = secret.get("optional") and not kubectl("get", "secret", secret["name"], "--ignore-not-found")
        return "" if is_missing else entries("secret", secret["name"])[secret["key"]]
    return {"metadata.name": pod, "status.podIP": "$(POD_IP)"}[variable["valueFrom"]["fieldRef"]["fieldPath"]]


def container_of(pod: dict[str, Any], domain: str = "") -> Container:
    """`domain` ends the name by which other pods find it."""
    spec = pod["spec"]
    name = pod["metadata"]["name"]
    (container,) = spec["containers"]
    user = str(spec["securityContext"].get("runAsUser", ASSIGNED_USER))
    assert user in (USER, str(ASSIGNED_USER))
    variables = {it["name"]: value_of(it, name) for it in container["env"]}
    arguments = container["args"]
    assert "POD_IP" in variables or "$(POD_IP)" not in "".join(arguments)
    for variable, value in variables.items():
        arguments = [word.replace(f"$({variable})", value) for word in arguments]
    directories = {source["name"]: volume_of(name, source, user) for source in spec["volumes"]}
    mounts = {mount["mountPath"]: directories[mount["name"]] for mount in container["volumeMounts"]}
    process = Container(name, f"{name}.{spec.get('subdomain', 'pod')}{domain}", arguments, mounts)
    process.user, process.environment = user, ["env", *map("=".join, variables.items())]
    process.entrypoint = [*process.environment, *container.get("command", ENTRYPOINT)]
    return process
