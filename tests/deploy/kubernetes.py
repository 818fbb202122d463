"""A real control plane takes deploy/kubernetes and makes pods of it. Their command lines and their probe work.

There is no kubelet: the test runs each pod as a plain process, and reports its readiness to the API server. The short
trial runs no pod.

Packages: etcd-server openssl
Conda: kube-apiserver:kubernetes-server=1.34 kubectl:kubernetes-client=1.34
"""

import base64
import json
import os
import sys
import uuid

from containers import USER, Container, exercise, make_network, volume
from harness import QUICK, run, wait_until
from support import FILES, ROOT, install_program, isolate, request, start


def kubectl(*arguments, **options):
    return run("kubectl", "--namespace=quorate", f"--cache-dir={FILES}/cache", *arguments, **options)


def read(*what):
    return json.loads(kubectl("get", *what, "--output=json"))


def start_control_plane():
    key, certificate, token = FILES / "key.pem", FILES / "certificate.pem", uuid.uuid4()
    subject = ["-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1"]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate, *subject)
    (FILES / "tokens").write_text(f"{token},test,test,system:masters\n")
    os.environ["KUBECONFIG"] = str(FILES / "kubeconfig")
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
    controllers = "--controllers=statefulset,disruption,serviceaccount"
    own = [f"--kubeconfig={FILES}/kubeconfig", "--leader-elect=false", "--secure-port=0"]
    start("kube-controller-manager", "kube-controller-manager", controllers, *own)


def container_of(pod):
    spec, name = pod["spec"], pod["metadata"]["name"]
    (container,) = spec["containers"]
    assert str(spec["securityContext"]["runAsUser"]) == USER
    assert [(variable["name"], variable["valueFrom"]["fieldRef"]["fieldPath"]) for variable in container["env"]] == [
        ("POD_IP", "status.podIP")
    ]
    directories = {}
    for source in spec["volumes"]:
        # A volume belongs to root, and `fsGroup` opens it.
        directory = directories[source["name"]] = volume(f"{source['name']}-{name}", owner=0, mode="2770")
        for part in source.get("projected", {}).get("sources", []):
            ((kind, reference),) = part.items()
            for file, text in read(kind, reference["name"])["data"].items():
                (directory / file).write_bytes(base64.b64decode(text) if kind == "secret" else text.encode())
                (directory / file).chmod(source["projected"]["defaultMode"])
    mounts = {mount["mountPath"]: directories[mount["name"]] for mount in container["volumeMounts"]}
    return Container(spec["hostname"], f"{spec['hostname']}.{spec['subdomain']}", container["args"], mounts)


def evict(name):
    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
    return kubectl("create", "--raw", f"/api/v1/namespaces/quorate/pods/{name}/eviction", "-f", "-", input=eviction, check=False)


isolate()
install_program()
start_control_plane()
kubectl("label", "namespace", "quorate", *(f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")))
# With access control, to show that the probe needs no token.
management = uuid.uuid4()
acl = f'acl {{ enabled = true, default_policy = "deny", tokens {{ initial_management = "{management}" }} }}'
key = f'encrypt = "{run("quorate", "keygen").strip()}"'
kubectl("create", "secret", "generic", "quorate", f"--from-literal=key.hcl={key}", f"--from-literal=acl.hcl={acl}")
kubectl("apply", "--validate=strict", "--warnings-as-errors", "--kustomize", ROOT / "deploy/kubernetes")
pods = wait_until("three pods", lambda: len(found := read("pods")["items"]) == 3 and found)
print("the API server takes the manifests, and admits their pods under the restricted security standard")

version = run("quorate", "version").split()[1].removeprefix("v")
(container,) = pods[0]["spec"]["containers"]
assert container["image"] == f"quorate:{version}", "kustomization.yaml names another version"
ports = {port["name"]: port["containerPort"] for port in container["ports"]}
for service in read("services")["items"]:
    assert service["spec"]["selector"].items() <= pods[0]["metadata"]["labels"].items()
    assert all(port["targetPort"] in [*ports, *ports.values()] for port in service["spec"]["ports"])
assert read("service", pods[0]["spec"]["subdomain"])["spec"]["publishNotReadyAddresses"]
if QUICK:
    sys.exit()

probe = container["readinessProbe"]
target = f"{ports[probe['httpGet']['port']]}{probe['httpGet']['path']}"
make_network()
exercise(
    [container_of(pod) for pod in pods],
    lambda server: request(f"http://{server.address}:{target}", timeout=probe["timeoutSeconds"]) is not None,
    "backups-*",
    management,
)

ready = json.dumps({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
for pod in pods:
    kubectl("patch", "pod", pod["metadata"]["name"], "--subresource=status", "--patch", ready)
wait_until("the budget", lambda: read("poddisruptionbudget", "quorate")["status"]["currentHealthy"] == 3)
assert evict("quorate-0").returncode == 0
assert "disruption budget" in evict("quorate-1").stderr
print("the disruption budget allows one eviction, and refuses the second")
