"""promtool tests the alerts. A real Prometheus scrapes a cluster, answers every query, and notices real faults.

Grafana does not run here: the test replaces the variables of the dashboard itself. The short trial has no faults.

Packages: bind9-dnsutils prometheus python3-yaml
"""

import json
import math
import re
import sys
import threading
import time
import urllib.parse

import yaml
from harness import QUICK, Cluster, Host, run, wait_until
from support import FILES, ROOT, get, install_program, isolate, request, start

RULES, RULE_TESTS = ROOT / "deploy/monitoring/alerts.yml", ROOT / "tests/system/deploy/alerts.test.yml"
PROMETHEUS = "http://127.0.0.1:9090/api/v1"
SERVERS, CLIENT, REMOTE = ["127.0.0.11", "127.0.0.12", "127.0.0.13"], "127.0.0.14", "127.0.0.21"


def host(address):
    return Host(f"n{address.split('.')[3]}", address)


def start_cluster():
    """It uses every feature that has a query: TLS, backups, a client agent, and replication from another datacenter."""
    run("quorate", "tls", "ca", "create")
    run("quorate", "tls", "cert", "create", "-server")
    (FILES / "backups").mkdir()
    tls = {"ca_file": "consul-agent-ca.pem", "cert_file": "dc1-server-consul-0.pem", "key_file": "dc1-server-consul-0-key.pem"}
    settings = {
        "retry_interval": "1s",
        "retry_join_wan": [REMOTE],
        "retry_interval_wan": "1s",
        "replication": {"prefixes": {"global/": "dc2"}},
        "backup": {"dir": str(FILES / "backups"), "interval": "5s"},
        "ports": {"https": 8501},
        "tls": {"https": {key: str(FILES / file) for key, file in tls.items()}},
    }
    Cluster([host(REMOTE)], "-serf-wan-port=8302", datacenter="dc2")
    cluster = Cluster([host(address) for address in SERVERS], **settings)
    cluster.add(host(CLIENT), retry_interval="1s")
    return cluster.agents[:3]


def load():
    while True:
        for method, path, body in (("PUT", "kv/k", str(time.time())), ("GET", "kv/k", None)):
            request(f"http://{CLIENT}:8500/v1/{path}", method, body)
        run("dig", f"@{CLIENT}", "-p", "8600", "consul.service.consul", check=False)
        time.sleep(0.3)


def run_job(period):
    run("quorate", "lock", f"-http-addr={CLIENT}:8500", f"-every={period}", f"every-{period}", "true")


def put(path, body=""):
    return run("curl", "-sSf", "-X", "PUT", "--data-binary", body, f"http://{CLIENT}:8500/v1/{path}")


def hold(key):
    """Returns a new session that holds the key. If the session ends, nobody gets the key for a minute."""
    session = create_session()
    put(f"kv/{key}?acquire={session}")
    return session


def create_session():
    body = json.dumps({"NodeChecks": [], "LockDelay": "60s"})
    return json.loads(put("session/create", body))["ID"]


def abandon(key):
    """Leaves a lock with a waiter, and without a holder."""
    put(f"session/destroy/{hold(key)}")
    start("waiter", "curl", "-s", "-X", "PUT", f"http://{CLIENT}:8500/v1/lock/{key}?session={create_session()}&wait=5m")


def fail_service(name):
    put("agent/service/register", json.dumps({"Name": name, "Check": {"TTL": "1h"}}))


def fill_quota(prefix):
    put(f"kv/{prefix}large", "x" * 9000)
    put(f"quota?space=consul&prefix={prefix}&bytes=10000")


def start_prometheus(alerts):
    """With the alerts of deploy/, but without their minutes of patience."""
    hasty = [{**alert, "for": "0s"} for alert in alerts]
    (FILES / "alerts.yml").write_text(json.dumps({"groups": [{"name": "quorate", "rules": hasty}]}))
    job = {
        "job_name": "quorate",
        "metrics_path": "/v1/agent/metrics",
        "params": {"format": ["prometheus"]},
        "static_configs": [{"targets": [f"{address}:8500" for address in [*SERVERS, CLIENT]]}],
    }
    times = {"scrape_interval": "2s", "evaluation_interval": "2s"}
    (FILES / "prometheus.yml").write_text(json.dumps({"global": times, "rule_files": ["alerts.yml"], "scrape_configs": [job]}))
    files = [f"--config.file={FILES}/prometheus.yml", f"--storage.tsdb.path={FILES}/prometheus"]
    start("prometheus", "prometheus", *files, "--web.listen-address=127.0.0.1:9090")


def has_numbers(query):
    answer = get(f"{PROMETHEUS}/query?{urllib.parse.urlencode({'query': query})}")
    return answer and any(math.isfinite(float(series["value"][1])) for series in answer["data"]["result"])


def firing():
    return {alert["labels"]["alertname"] for alert in get(f"{PROMETHEUS}/alerts")["data"]["alerts"]}


def selectors(expression):
    return re.findall(r"\b(?:up|quorate_\w+|process_\w+)\b(?:\{[^}]*\})?", expression)


isolate()
install_program()
alerts = yaml.safe_load(RULES.read_text())["groups"][0]["rules"]
run("promtool", "check", "rules", RULES)
run("promtool", "test", "rules", RULE_TESTS)
cases = [case for test in yaml.safe_load(RULE_TESTS.read_text())["tests"] for case in test["alert_rule_test"]]
assert {case["alertname"] for case in cases if case.get("exp_alerts")} == {alert["alert"] for alert in alerts}
print(f"promtool: each of {len(alerts)} alerts fires when it should")

servers = start_cluster()
wait_until("a write", lambda: request(f"http://{CLIENT}:8500/v1/kv/k", "PUT", "first"))
run_job("24h")
hold("leader")
put("quota?space=etcd&prefix=&bytes=1000000")
threading.Thread(target=load, daemon=True).start()
start_prometheus(alerts)

dashboard = json.loads((ROOT / "deploy/monitoring/dashboard.json").read_text())
queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
queries = [query.replace("$job", "quorate").replace("$__rate_interval", "1m") for query in queries]
for query in [*queries, *selectors(dashboard["templating"]["list"][1]["query"])]:
    wait_until(f"numbers for {query}", lambda query=query: has_numbers(query))
print(f"Prometheus has numbers for all {len(queries)} queries of the dashboard")
if QUICK:
    sys.exit()

# A busy machine can be slow, and can cause elections and failures, whose alerts last for minutes.
LOAD = {"QuorateSlowDisk", "QuorateSlowKeys", "QuorateFrequentElections", "QuorateRequestsFail", "QuorateBackupFails"}
wait_until("no alert in a healthy cluster", lambda: firing() <= LOAD)
for fault, cause, expected in (
    ("a job that ran only once", lambda: run_job("10s"), {"QuorateJobOverdue"}),
    ("a failed service", lambda: fail_service("web"), {"QuorateServiceDown"}),
    ("an abandoned lock", lambda: abandon("lost"), {"QuorateLockWithoutHolder"}),
    ("a nearly full quota", lambda: fill_quota("team/"), {"QuorateNearPrefixQuota"}),
    ("an abandoned lock with a key too long for a label", lambda: abandon("k" * 513), {"QuorateFailingSeriesLeftOut"}),
    ("a missing directory", lambda: (FILES / "backups").rename(FILES / "gone"), {"QuorateBackupFails", "QuorateBackupOld", "QuorateProblem"}),
    ("one lost server", servers[0].stop, {"QuorateAgentDown", "QuorateNoFailureTolerance"}),
    ("two lost servers", servers[1].stop, {"QuorateNoLeader", "QuorateRequestsFail"}),
    ("three lost servers", servers[2].stop, {"QuorateClusterDown"}),
):
    cause()
    wait_until(f"{expected} after {fault}", lambda expected=expected: expected <= firing())
    print(f"{fault}: {', '.join(sorted(expected))}")

rules = get(f"{PROMETHEUS}/rules")["data"]["groups"][0]["rules"]
assert [rule["health"] for rule in rules] == ["ok"] * len(alerts), rules
for selector in {selector for alert in alerts for selector in selectors(alert["expr"])}:
    assert has_numbers(f"last_over_time({selector}[1h])"), f"no agent has {selector}"
print("every series that an alert names exists")
