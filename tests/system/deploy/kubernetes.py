"""A real control plane takes deploy/kubernetes and makes pods of it. Their command lines and their probe work.

There is no kubelet: the test runs each pod as a plain process, and reports its readiness to the API server. The short
trial runs no pod.

Packages: etcd-server openssl
Conda: kube-apiserver:kubernetes-server=1.34 kubectl:kubernetes-client=1.34
"""

import sys
import uuid

from containers import exercise
from control_plane import container_of, evict, kubectl, read, report, start_control_plane
from harness import QUICK, make_networks, run, wait_until
from support import ROOT, install_program, isolate, request

isolate()
install_program()
start_control_plane()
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
make_networks("shared")
exercise(
    [container_of(pod) for pod in pods],
    lambda server: request(f"http://{server.address}:{target}", timeout=probe["timeoutSeconds"]) is not None,
    "backups-*",
    management,
)

for pod in pods:
    report(pod["metadata"]["name"], True)
wait_until("the budget", lambda: read("poddisruptionbudget", "quorate")["status"]["currentHealthy"] == 3)
assert evict("quorate-0").returncode == 0
assert "disruption budget" in evict("quorate-1").stderr
print("the disruption budget allows one eviction, and refuses the second")
