"""Helm installs deploy/helm/quorate in a real control plane. Its pods serve all protocols, but only with TLS and a token.

There is no kubelet: the test runs each pod as a plain process, with the files and variables that the API server has for it.

Packages: etcd-server etcd-client openssl curl bind9-dnsutils python3-kazoo
Conda: kube-apiserver:kubernetes-server=1.34 kubectl:kubernetes-client=1.34 helm:kubernetes-helm=4
"""

import json
import ssl
import urllib.parse
import urllib.request
from contextlib import suppress
from pathlib import Path
from typing import Any

from containers import USER, Container, exercise
from control_plane import CHART, container_of, entries, helm, kubectl, read, start_control_plane
from harness import OPENER, call, make_networks, run, wait_until
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from support import FILES, as_user, confined, install_program, isolate, request

CA = FILES / "ca.crt"
DOMAIN = ".quorate.svc"
SERVICE = f"quorate{DOMAIN}"
EVERYTHING = "--set=agent.enabled=true,serviceMonitor.enabled=true"
# A node for the DaemonSet, and the Prometheus Operator's type without its schema.
SURROUNDINGS = """
{apiVersion: v1, kind: Node, metadata: {name: node}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicemonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: ServiceMonitor, plural: servicemonitors}
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
"""


def pods(release: str, role: str, count: int) -> Any:
    selector = f"--selector=app.kubernetes.io/instance={release},app.kubernetes.io/component={role}"
    return wait_until(f"{count} pods for {role}", lambda: len(found := read("pods", selector)["items"]) == count and found)


def route(service: str, pod: Container) -> None:
    with Path("/etc/hosts").open("a") as hosts:
        hosts.write(f"{pod.address} {service}\n")


def execute(pod: Container, *arguments: str, **options: Any) -> Any:
    """As `kubectl exec POD -- quorate ARGUMENTS` does."""
    return run(*pod.host.enter(), *confined(pod.mounts), *as_user(USER), *pod.entrypoint, *arguments, **options)


def check_values() -> None:
    helm("lint", "--strict", CHART, EVERYTHING)
    own = "--set=secrets.create=false,tls.serverSecret=a,tls.agentSecret=b,server.configSecret=c,serviceMonitor.labels.d=e"
    for values in ([], [EVERYTHING, own]):
        manifests = helm("template", "other", CHART, *values)
        kubectl("apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "-", input=manifests)
    assert manifests == helm("template", "other", CHART, *values), "without secrets, the output is reproducible"
    for wrong, cause in (("server.replica=5", "replica"), ("agent.enabled=true,tls.serverSecret=a", "one CA")):
        assert cause in helm("template", CHART, f"--set={wrong}", check=False).stderr
    print("the API server takes the chart, and Helm refuses wrong values")


def check_protocols(server: Container, token: str) -> None:
    assert request(f"https://{SERVICE}:8501/v1/kv/kept?raw&token={token}") == "value"
    assert request(f"https://{SERVICE}:8501/v1/kv/kept") is None
    assert request(f"http://{server.address}:8500/v1/status/leader") is None
    assert request(f"http://{server.address}:2379/version") is None

    etcdctl = ["etcdctl", f"--endpoints=https://{SERVICE}:2379", f"--cacert={CA}", "--dial-timeout=60s", "--command-timeout=60s"]
    run(*etcdctl, f"--user=any:{token}", "put", "a", "b")
    assert "user name is empty" in run(*etcdctl, "get", "a", check=False).stderr
    wait_until("the advertised URL", lambda: f"https://{server.dns_name}:2379" in run(*etcdctl, "member", "list"))
    run(*etcdctl, "endpoint", "status", "--cluster")

    zookeeper = KazooClient(f"{SERVICE}:2181", timeout=40, use_ssl=True, ca=str(CA))
    zookeeper.start(60)
    with suppress(NoAuthError):
        zookeeper.create("/stranger")
    zookeeper.add_auth("digest", f"quorate:{token}")
    zookeeper.create("/operator")
    assert sorted(zookeeper.get_children("/")) == ["operator", "zookeeper"]
    zookeeper.stop()
    print("the three protocols work with TLS and a token, and refuse a stranger")


def check_agent(agent: Container, server: Container, token: str) -> None:
    files = [file for directory in agent.mounts.values() for file in directory.iterdir()]
    assert not any(token in file.read_text() for file in files), "an agent has the management token"
    agent.start()
    route(f"quorate-agent{DOMAIN}", agent)
    register = f"https://quorate-agent{DOMAIN}:8501/v1/agent/service/register?token={token}"
    wait_until("a registration", lambda: request(register, "PUT", json.dumps({"Name": "web"})) is not None)
    for pod in (agent, server):
        dig = ["dig", "+short", f"@{pod.address}", "-p", "8600", "web.service.consul"]
        wait_until("the service in DNS", lambda dig=dig: run(*dig, check=False).stdout.strip() == agent.address)
    # A node sends its coordinate with its own token.
    wait_until("four coordinates", lambda: len(call("GET", f"{server.api}/v1/coordinate/nodes?token={token}")) == 4)
    print("an agent joins, all nodes sync with their own tokens, and DNS answers")


def check_monitor(role: str, pod: Container) -> None:
    spec = read("servicemonitor", f"quorate-{role}")["spec"]
    (endpoint,) = spec["endpoints"]
    (service,) = read("services", "--selector=" + ",".join(map("=".join, spec["selector"]["matchLabels"].items())))["items"]
    assert service["spec"]["selector"].items() <= read("pod", pod.hostname)["metadata"]["labels"].items()
    (port,) = [port["targetPort"] for port in service["spec"]["ports"] if port["name"] == endpoint["port"]]
    tls = endpoint["tlsConfig"]
    token, ca = (entries("secret", it["name"])[it["key"]] for it in (endpoint["authorization"]["credentials"], tls["ca"]["secret"]))
    assert ca == CA.read_text()
    host = f"{tls['serverName']}:{port}"
    curl = ["curl", "-sS", "--cacert", CA, "--resolve", f"{host}:{pod.address}", "--oauth2-bearer", token]
    query = urllib.parse.urlencode(endpoint["params"], doseq=True)
    assert "\nprocess_open_fds" in run(*curl, f"{endpoint['scheme']}://{host}{endpoint['path']}?{query}")
    assert "Permission denied" in run(*curl, f"https://{host}/v1/kv/kept")
    print(f"the ServiceMonitor's settings read the metrics of the {role}, and no key")


def check_upgrades() -> None:
    def secrets() -> dict[str, dict[str, str]]:
        return {name: entries("secret", f"quorate-{name}") for name in ("credentials", "ca", "server-tls", "agent-tls")}

    before = secrets()
    helm("upgrade", "quorate", CHART, EVERYTHING, "--set=tls.extraNames={store.example.com}")
    after = secrets()
    assert [name for name in before if before[name] != after[name]] == ["server-tls"]
    run("openssl", "verify", "-CAfile", CA, "-verify_hostname", "store.example.com", input=after["server-tls"]["tls.crt"])
    helm("uninstall", "quorate")
    helm("install", "quorate", CHART, EVERYTHING, "--set=tls.extraNames={store.example.com}")
    assert secrets() == after
    print("an upgrade and a second installation keep the credentials")


def check_rebuild(backup: bytes) -> None:
    small = "--set=server.replicas=1,etcd.enabled=false,zookeeper.enabled=false,dns.enabled=false"
    helm("install", "new", CHART, small, "--set=server.awaitRestore=true,server.config.limits.kv_max_value_size=2000000")
    server, job = (container_of(pods("new", role, 1)[0], DOMAIN) for role in ("server", "tokens"))
    server.start()
    route(f"new-quorate{DOMAIN}", server)
    job.start()
    wait_until("the wait", lambda: "AwaitRestore = true" in execute(server, "operator", "cluster", "status", check=False).stdout)
    file = server.mounts["/var/backups/quorate"] / "restore"
    file.write_bytes(backup)
    execute(server, "snapshot", "restore", "/var/backups/quorate/restore")
    assert job.process.wait(240) == 0
    assert execute(server, "kv", "get", "kept") == "value\n"
    print("another release waits for a backup, and then gets its own tokens")


def main() -> None:
    isolate()
    install_program()
    start_control_plane()
    kubectl("apply", "-f", "-", input=f"---{SURROUNDINGS}")
    kubectl("taint", "node", "node", "node.kubernetes.io/not-ready-")
    wait_until("the new type", lambda: kubectl("get", "servicemonitors", check=False).returncode == 0)
    check_values()

    helm("install", "quorate", CHART, EVERYTHING)
    CA.write_text(entries("secret", "quorate-server-tls")["ca.crt"])
    https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=CA))
    https.handler_order = 0
    OPENER.add_handler(https)
    token = entries("secret", "quorate-credentials")["management-token"]
    specs = pods("quorate", "server", 3)
    (container,) = specs[0]["spec"]["containers"]
    version = run("quorate", "version").split()[1].removeprefix("v")
    assert container["image"] == f"quorate:{version}", "Chart.yaml names another version"
    probe = container["readinessProbe"]
    url = "{scheme}://HOST:{port}{path}".format(**probe["httpGet"])

    def is_ready(server: Container) -> bool:
        return request(url.replace("HOST", server.dns_name), timeout=probe["timeoutSeconds"]) is not None

    servers = [container_of(pod, DOMAIN) for pod in specs]
    for server in servers:
        server.has_tls = True
    make_networks("shared")
    exercise(servers, is_ready, "backups-*", token)
    first = servers[0]
    route(SERVICE, first)
    agent, job = (container_of(pods("quorate", role, 1)[0], DOMAIN) for role in ("agent", "tokens"))
    # Each upgrade runs it again.
    for _ in range(2):
        job.start()
        assert job.process.wait(240) == 0
    check_protocols(first, token)
    check_agent(agent, first, token)
    check_monitor("server", first)
    check_monitor("agent", agent)
    execute(first, "snapshot", "save", "/var/backups/quorate/saved")
    for pod in (agent, *servers):
        pod.stop()
    check_upgrades()
    check_rebuild((first.mounts["/var/backups/quorate"] / "saved").read_bytes())


main()
