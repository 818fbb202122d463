"""The steps of the suite. The page sets up the team `shop`, and the team `billing` only works.

Packages: curl etcd-client jq openssl zookeeper
Conda: kube-apiserver:kubernetes-server=1.34
"""

import json
import os
from pathlib import Path
from typing import Any

import jute
from bystanders import LockHolder, Writer, call_kubernetes, kubernetes_writer, require_progress, znode_writer
from floods import PREFIXES, flood, make_room
from harness import wait_until
from kubernetes import Api, start_api_server
from loopback import Host, prepare
from reader import ROOT, Example, blocks, sections
from team import Team, secret_in, start_cluster

PAGE = {heading: blocks(text)[0] for heading, text in sections("docs/operate/sharing.md").items() if blocks(text)}
FENCED = str(ROOT / "examples/shell/fenced.sh")
ZKCLI = "/usr/share/zookeeper/bin/zkCli.sh"
BILLING_RULES = """key_prefix "billing/" { policy = "write" }
session "server2" { policy = "write" }
znode_prefix "/billing" { policy = "write" }"""


def paste(host: Host, examples: list[Example]) -> str:
    """Runs commands of the page, and returns what the last one has printed."""
    for example in examples:
        output: str = host.run(example.command)
        assert example.accepts(output), f"{example.command}\n  must print: {example.prints}\n  has printed: {output}"
    return output


def add_shop(administrator: Host, server: Host) -> Team:
    shop = Team("shop", server, secret_in(paste(administrator, PAGE.pop("Add a team"))))
    os.symlink(ROOT / "examples", Path(shop.files, "examples"))
    export, *work = PAGE.pop("Work as the team")
    assert export.command == "export CONSUL_HTTP_TOKEN=SECRET"
    paste(shop, work)
    # What the page says that the team cannot do.
    for command in ("quota set shop/ 1GiB", "quota delete shop/", "kv rule set -versions=1 shop/config/", "kv put billing/a b"):
        done = shop.run(f"quorate {command}", check=False)
        assert done.returncode and "Permission denied" in done.stdout, f"{command}: {done.stdout}"
    done = shop.run("quorate lock -timeout=5s shop/locks/job true", check=False)
    assert done.returncode and "session:write" in done.stdout, done.stdout

    paste(administrator, PAGE.pop("Add etcd and ZooKeeper"))
    shop.etcdctl("put", "/shop/greeting", "saved-in-etcd")
    shop.znode_call(jute.CREATE, "/shop", b"saved-in-zookeeper", jute.OPEN, 0)
    print("ok: the page sets up a team, which locks without a permission for sessions")
    return shop


def check_operators_view(administrator: Host, server: Host) -> None:
    """All three quotas are full."""
    paste(administrator, PAGE.pop("See who uses what"))
    operator = Team("operator", server, administrator.environment["CONSUL_HTTP_TOKEN"])
    assert operator.etcdctl("alarm", "list") == ""
    operator.etcdctl("endpoint", "health")

    def doctor_names_all() -> bool:
        report = administrator.run("quorate doctor", check=False).stdout
        return all(f'"{prefix}"' in report for prefix in PREFIXES.values())

    wait_until("warnings of doctor", doctor_names_all, pause=1)
    print("ok: etcd has no alarm, and doctor names the full prefixes")


def restore_shop(administrator: Host, shop: Team, billing: Team, api_server: Host) -> None:
    """Everything changes after the backup, so a restore that reaches too far would show."""
    secrets = Api(api_server, "secrets")
    billing.consul("PUT", "/v1/kv/billing/invoice", b"old")
    save, mistake, *restore = PAGE.pop("Restore a team's keys")
    paste(administrator, [save])
    billing.consul("PUT", "/v1/kv/billing/invoice", b"new")
    shop.consul("PUT", "/v1/kv/shop/report", b"new")
    shop.etcdctl("put", "/shop/greeting", "new")
    shop.znode_call(jute.SET_DATA, "/shop", b"new", -1)
    call_kubernetes(secrets, "POST", "", {"metadata": {"name": "after-the-backup"}})

    def others() -> dict[str, Any]:
        """Each has its revisions."""
        keys = ("billing/invoice", "billing/leader/.lock", "shop/locks/leader")
        return {key: administrator.ask(f"/v1/kv/{key}") for key in keys} | {
            "sessions": administrator.ask("/v1/session/list"),
            "secret": call_kubernetes(secrets, "GET", "/after-the-backup"),
            "etcd": shop.etcd_rows("/shop/greeting"),
            "znode": shop.znode_call(jute.GET_DATA, "/shop", False),
        }

    before, report = others(), shop.consul("GET", "/v1/kv/shop/report")
    paste(administrator, [mistake, *restore])
    assert shop.consul("GET", "/v1/kv/shop/report") == report, "a key beside the folder is restored"

    # The whole prefix has a lock that is held, too.
    administrator.run("quorate kv restore backup.snap shop/")
    assert shop.run("quorate kv get shop/report") == "done\n"
    after = others()
    assert after == before, [(before[name], after[name]) for name in before if before[name] != after[name]]
    print("ok: one prefix is restored, and all other revisions, sessions and locks are as they were")


def read_backup(administrator: Host, shop: Team) -> None:
    """The backup has the values that the team has overwritten since."""
    reader = Host("reader")
    reader.start(f"quorate snapshot open -format=json {administrator.files}/backup.snap >opened.json")

    def printed() -> Any:
        reader.require_running()
        text = Path(reader.files, "opened.json").read_text()
        return text.rstrip().endswith("}") and json.loads(text)

    opened = wait_until("the addresses of the backup", printed)

    def etcdctl(token: str, *words: str) -> Any:
        options = (f"--endpoints={opened['Etcd']}", f"--user=any:{token}", "--dial-timeout=60s", "--command-timeout=60s")
        return reader.run("etcdctl", *options, *words, check=False)

    def zkcli(token: str, *commands: str) -> str:
        reader.write("commands", "".join(f"{line}\n" for line in (f"addauth digest quorate:{token}", *commands)))
        return str(reader.run(f"{ZKCLI} -server {opened['ZooKeeper']} <commands", check=False).stdout)

    token = opened["Token"]
    assert etcdctl(token, "put", "/shop/greeting", "changed").returncode, "etcdctl has written into the backup"
    assert etcdctl(token, "get", "--print-value-only", "/shop/greeting").stdout == "saved-in-etcd\n"
    assert "/registry/secrets/default/secret-0" in etcdctl(token, "get", "--prefix", "--keys-only", "/registry/secrets/").stdout
    output = zkcli(token, "set /shop changed", "get /shop", "ls /shop")
    assert "saved-in-zookeeper" in output and "flood0" in output, output
    assert reader.run(f"quorate kv get -http-addr={opened['Http']} -token={token} billing/invoice") == "old\n"

    # The backup contains the team's token, which must open nothing here.
    assert etcdctl(shop.secret, "get", "/shop/greeting").returncode, "etcdctl has read the backup with another token"
    assert "saved-in-zookeeper" not in zkcli(shop.secret, "get /shop")
    reader.stop()
    print("ok: etcdctl and zkCli.sh read the backup, only with its token, and cannot change it")


def main() -> None:
    prepare()
    servers = start_cluster()
    administrator = servers[0]
    shop = add_shop(administrator, servers[1])
    billing = Team("billing", servers[2], administrator.create_token("billing", BILLING_RULES))
    billing.znode_call(jute.CREATE, "/billing", b"", jute.OPEN, 0)
    api_server = start_api_server(servers)
    # Each write adds a key, and is refused unless it has the lock's fence.
    add_key = "quorate kv put billing/beats/$(date +%s%N) done >/dev/null"
    bystanders: list[Writer | LockHolder] = [
        LockHolder(billing, "billing/leader/.lock", ["quorate", "lock", "-child-exit-code", "-shell=false", "billing/leader"], add_key),
        LockHolder(shop, "shop/locks/leader", [FENCED, "shop/locks/leader"], "true"),
        kubernetes_writer(api_server),
        znode_writer(billing, "/billing"),
    ]

    for space in PREFIXES:
        flood(administrator, shop, space)
        require_progress(bystanders)
    check_operators_view(administrator, servers[1])
    make_room(shop)
    restore_shop(administrator, shop, billing, api_server)
    require_progress(bystanders)
    for bystander in bystanders:
        print(f"ok: {bystander.name} has seen no error in {bystander.steps()} steps")
        bystander.stop()
    api_server.stop()
    read_backup(administrator, shop)
    assert not PAGE, f"nothing runs these sections of the page: {list(PAGE)}"


if __name__ == "__main__":
    main()
