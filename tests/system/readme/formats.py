"""Runs every command with -format=json on the README's cluster, from a machine that has nothing but a context.

The list of commands comes from the program's manual pages, so a new command fails the test until a step here runs it.
The steps replace the cluster's secrets, and remove two of its hosts.
"""

import base64
import json
import os
import re
import select
import shlex
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from harness import wait_until

# In seconds. It only reports a test that hangs.
TIMEOUT = 120
# A second cluster: an etcd and a ZooKeeper to import from, and an agent that runs commands and has no token yet.
OTHER = """quorate agent -dev -node=other -hcl='disable_remote_exec = false' -hcl='ports { etcd = 2379, zookeeper = 2181, grpc = 8502 }' \
    -hcl='acl { enabled = true, default_policy = "allow" }'"""
# A JWT for the audience `test` that expires in 2100, and the key of its issuer. The private key no longer exists.
ISSUER = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAI2hBeMpx0HmVhjlpLjg1Q//y0BB0NiCgF55zEGkgANQ=\n-----END PUBLIC KEY-----\n"
JWT = (
    "eyJhbGciOiJFZERTQSJ9.eyJhdWQiOiJ0ZXN0IiwiaWF0IjoxNzAwMDAwMDAwLCJleHAiOjQxMDI0NDQ4MDB9."
    "y8uH5i6misAmSEHZQ1LZo4_BGyXjUmknFc2tOIf0LaQyChE6f5Ua9crUWDR-oxbAPpz361lIjeSm7PGsvM61Dw"
)


class Mentions(str):
    """Stands for an object or a list that has this text anywhere."""


def matches(found, expected):
    """An object must have the expected fields, and a list the expected elements. A type stands for its values."""
    if isinstance(expected, Mentions):
        return isinstance(found, dict | list) and expected in json.dumps(found)
    if isinstance(expected, type):
        return isinstance(found, expected)
    if isinstance(expected, dict) and isinstance(found, dict):
        return all(name in found and matches(found[name], value) for name, value in expected.items())
    if isinstance(expected, list) and isinstance(found, list) and expected:
        return all(any(matches(element, value) for element in found) for value in expected)
    return found == expected


def token_in(file):
    return re.search(r"CONSUL_HTTP_TOKEN='(.*)'", file.read_text())[1]


def encoded(text):
    return base64.b64encode(text.encode()).decode()


# These commands ignore the current context.
ABOUT_A_HOST = {"acl set-agent-token", "debug", "info", "join", "leave", "maint", "monitor", "reload"}
ABOUT_A_HOST |= {"services deregister", "services list", "services register", "xds bootstrap", "xds clients"}


class Operator:
    """Types commands on a host, and remembers which ones it has checked."""

    def __init__(self, host):
        self.host, self.checked, self.context = host, set(), None
        # The other hosts must not find the file of contexts.
        host.profile = f"export HOME={host.home}; unset QUORATE_CONTEXTS"
        self.type("quorate man pages")
        pages = (page.read_text().replace("\\-", "-") for page in (host.home / "pages").iterdir())
        with_flag = (page for page in pages if re.search(r"--format.*\nThe output format\n", page))
        self.commands = {re.search(r"SYNOPSIS\n\\fBquorate (.*?)\\fR", page)[1] for page in with_flag}
        # No JSON may show these.
        self.secrets = set()

    def type(self, script, codes=(0,)):
        """Returns the standard output of a script. It is repeated, because on a busy machine an election can fail it."""
        end = time.monotonic() + TIMEOUT
        while (done := self.host.run(script)).returncode not in codes:
            assert time.monotonic() < end, f"{script}\n  has ended with {done.returncode}: {done.stdout}{done.stderr}"
            time.sleep(0.5)
        return done.stdout

    def with_flag(self, line):
        """The whole command line. Its command now counts as checked."""
        names = [name for name in self.commands if f"{line} ".startswith(f"{name} ")]
        assert names, f"{line}: this command has no -format=json"
        self.checked.add(names[0])
        context = f" -context={self.context}" if names[0] in ABOUT_A_HOST and "-context" not in line else ""
        return f"quorate {names[0]} -format=json{context}{line.removeprefix(names[0])}"

    def parse(self, line, output, expected, is_stream):
        try:
            found = [json.loads(text) for text in output.splitlines()] if is_stream else json.loads(output)
        except ValueError as error:
            raise AssertionError(f"{line}\n  has printed no JSON ({error}): {output}") from error
        assert matches(found, expected), f"{line}\n  must print: {expected}\n  has printed: {output}"
        assert not any(secret in output for secret in list(self.secrets)), f"{line}\n  has printed a secret: {output}"
        return found

    def check(self, line, expected, codes=(0,), is_stream=False):
        """Returns the one document of a command, or the list of documents of a stream."""
        return self.parse(line, self.type(self.with_flag(line), codes), expected, is_stream)

    def check_endless(self, line, expected, cause):
        """Checks the first line of a stream that does not end. The script `cause` makes it print."""
        command = [*self.host.enter(), *self.host.shell(f"exec {self.with_flag(line)}")]
        with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=self.host.home, text=True) as process:

            def has_output():
                self.type(cause)
                return select.select([process.stdout], [], [], 0.2)[0]

            try:
                wait_until(f"a line of {line}", has_output, TIMEOUT)
                self.parse(line, process.stdout.readline(), [expected], is_stream=True)
            finally:
                process.kill()

    def use_context(self, name):
        self.check(f"context use {name}", Mentions(name))
        self.context = name

    def add_context(self, name, host, token):
        self.secrets.add(token)
        flags = f"-http-addr=https://{host.address}:8501 -ca-file={self.host.home}/ca.pem -token={token}"
        self.check(f"context add {flags} {name}", Mentions(name))


def cluster(op):
    op.check("members", [{"Name": "host1", "Tags": {"role": "consul"}}, {"Name": "host4", "Addr": "10.0.0.4"}])
    op.check("members -status=left", [], codes=[2])
    op.check("status", Mentions("host1"), codes=[0, 2])
    op.check("doctor", {"Nodes": int}, codes=[0, 2])
    op.check("info", {"raft": {"state": str}})
    op.check("join 10.0.0.2", {"Joined": ["10.0.0.2"]})
    op.check("reload", {"Reloaded": True})
    op.check_endless("monitor", {"@message": str}, cause=op.with_flag("reload"))
    op.check("debug -duration=0s -capture=agent -output=debug", {"File": "debug.tar.gz", "Missing": []})
    op.check("event -name=deploy", {"ID": str, "Name": "deploy"})
    # The cluster's agents run no commands.
    op.check("exec -wait=100ms true", [{"Completed": 0, "Acknowledged": 0}], codes=[1], is_stream=True)
    op.check("bench -clients=1 -count=2", {"write": {"count": int}})
    op.check("keyring -list", [{"WAN": False, "Keys": dict}])
    op.check("operator raft list-peers", {"Servers": [{"Node": "host1"}, {"Leader": True}]})
    op.check("operator autopilot set-config -max-trailing-logs=300", {"MaxTrailingLogs": 300})
    op.check("operator autopilot get-config", {"MaxTrailingLogs": 300})
    op.check("operator autopilot state", {"Servers": dict})
    op.check("operator cluster set -quota-bytes=1000000000", {"QuotaBytes": 1000000000})
    op.check("operator cluster status", {"QuotaBytes": 1000000000, "EnforceAgentTokens": True})
    op.check("quota set -space=etcd /team/ 1MiB", {"Space": "etcd", "Prefix": "/team/", "Limit": 1 << 20, "Bytes": 0})
    op.check("quota list", [{"Space": "etcd", "Prefix": "/team/", "Limit": 1 << 20, "Keys": 0}])
    op.check("usage", {"Limit": 1000000000, "Prefixes": list})
    op.check("quota delete -space=etcd /team/", {"Space": "etcd", "Prefix": "/team/"})
    op.check("operator usage instances", {"Usage": {"dc1": {"Nodes": 4}}})

    token = op.check("join-token create -uses=3", {"Token": str, "Server": False, "UsesLeft": 3})
    op.secrets.add(token["Token"])
    op.check("join-token list", [{"ID": token["ID"]}])
    op.check(f"join-token revoke {token['Token']}", {"ID": token["ID"]})
    op.check("join-token hosts", [{"Node": "host4", "Server": False}])
    op.check("join-token enable", {"Enforced": True})
    op.check("join-token enforce", {"Enforced": True})
    assert op.type(op.with_flag("join-token disable"), codes=[1]) == "", "a cluster of -init cannot go back"
    for line in ("operator declare-successor", "operator unfollow dc2"):
        assert op.type(op.with_flag(line), codes=[1]) == "", "this cluster is no fork, and has followed none"


def files(op):
    op.check("version", {"Version": str})
    assert len(base64.b64decode(op.check("keygen", {"Key": str})["Key"])) == 32
    op.host.write("agent.json", {"data_dir": "data"})
    op.check("validate agent.json", {"Valid": True, "Warnings": list})
    op.check("tls ca create", {"CertFile": "consul-agent-ca.pem", "KeyFile": "consul-agent-ca-key.pem"})
    op.check("tls cert create -cli", {"CertFile": "dc1-cli-consul-0.pem"})
    op.check("join-token prepare -address=10.0.0.9 prepared", {"Saved": ["prepared/admin-token"], "ExpirationTime": str})


def keys(op):
    op.check("kv put json/key value", {"Key": "json/key"})
    op.check("kv get json/key", {"Key": "json/key", "Value": encoded("value"), "ModifyIndex": int})
    op.check("kv get -recurse nothing/", [])
    exported = op.check("kv export json/", [{"key": "json/key", "value": encoded("value")}])
    op.check(f"kv import -prefix=copy {shlex.quote(json.dumps(exported))}", {"Keys": ["copy/json/key"]})
    op.check("""txn '[{"KV": {"Verb": "get", "Key": "copy/json/key"}}]'""", [{"KV": {"Value": encoded("value")}}])
    op.check("watch -type=key -key=json/key", {"Value": encoded("value")})
    op.check_endless("watch -type=events -prefix=json/", {"Index": int}, cause="quorate kv put json/key again")
    op.check("kv delete -recurse copy/", {"Key": "copy/", "Recurse": True})

    session = op.check("session create -name=job -ttl=10m", {"ID": str})["ID"]
    op.check(f"kv put -acquire -session={session} json/leader", {"Key": "json/leader", "Fence": int})
    op.check(f"session info {session}", {"ID": session, "Name": "job"})
    op.check(f"session renew {session}", {"ID": session, "TTL": "10m0s"})
    op.check("session list", [{"ID": session}])
    op.check(f"session release {session} json/leader", {"ID": session, "Key": "json/leader"})
    op.check(f"session destroy {session}", {"ID": session})


def folders(op):
    op.type("quorate kv rule set app/ && quorate kv rule set -secret app/secret/")
    op.check("kv rule list", [{"Prefix": "app/secret/", "Secret": True}])
    op.host.write("config/port", "80")
    op.host.write("config/secret/password", "hunter2")
    op.secrets |= {"hunter2", encoded("hunter2")}
    added = [{"Key": "app/port", "Before": None, "After": {"Value": encoded("80")}}, {"Key": "app/secret/password", "Secret": True}]
    op.check("kv diff -dir=config app/", {"Changes": added})
    first = op.check("kv push config app/", {"Written": True, "Changes": added})["Revision"]
    op.check("kv log -patch app/", [{"Revision": first, "Changes": added}])
    # The command's own output must not reach standard output.
    op.check("kv sync -once -host=web app/ synced 'echo reloaded'", {"Host": "web", "Revision": first, "Error": ""})
    op.check("kv status app/", {"Revision": first, "Hosts": [{"Host": "web", "State": "applied"}]})
    op.check("kv push -wait config app/", {"Written": False, "Changes": [], "Hosts": [{"Host": "web"}]})

    op.host.write("config/port", "81")
    op.host.write("config/secret/password", "hunter2 again")
    changed = [{"Key": "app/port", "Before": {"Value": encoded("80")}, "After": {"Value": encoded("81")}}]
    draft = op.check("kv push -draft=port config app/", {"Draft": "port", "Changes": changed})["Revision"]
    op.check("kv draft list", [{"Prefix": "app/", "Name": "port", "Revision": draft}])
    op.check("kv diff -draft=port app/", {"DraftRevision": draft, "Changes": changed, "Conflicts": []})
    op.check("kv draft publish app/ port", {"Revision": int, "Changes": changed})
    op.check("kv promote -draft=copy -only=port app/ prod/", {"Prefix": "prod/", "Draft": "copy"})
    op.check("kv draft discard prod/ copy", {"Prefix": "prod/", "Name": "copy"})
    op.check(f"kv rollback -to={first} app/", {"Written": True, "Changes": [{"After": {"Value": encoded("80")}}]})
    op.check("kv erase app/port 81", {"Erased": int, "Discarded": []})
    op.check("kv rule delete -drop-versions app/", {"Prefix": "app/"})
    op.secrets.remove(encoded("hunter2"))
    op.check("kv log -patch -show-secrets app/secret/", [{"Changes": [{"After": {"Value": encoded("hunter2")}}]}])


def services(op):
    op.check("services register -name=web -port=80 -tag=v1", Mentions("web"))
    op.check("services list", Mentions("web"))
    op.type("quorate catalog services | grep web")
    op.check("services health web", Mentions("web"), codes=[0, 2])
    op.check("catalog datacenters", ["dc1"])
    op.check("catalog nodes", [{"Node": "host4", "Address": "10.0.0.4"}])
    op.check("catalog services", {"web": ["v1"]})
    op.check("maint -enable -service=web -reason=upgrade", {"ServiceID": "web", "Enabled": True})
    op.check("maint", [{"Node": "host1", "ServiceID": "web", "Reason": "upgrade"}])
    op.check("services deregister -id=web", Mentions("web"))

    entry = {"Kind": "service-defaults", "Name": "db"}
    op.host.write("db.json", entry)
    op.check("config write db.json", entry)
    op.check("config read -kind=service-defaults -name=db", entry)
    op.check("config list -kind=service-defaults", [entry])
    op.check("config delete -filename=db.json", entry)

    pair = {"SourceName": "web", "DestinationName": "db"}
    op.check("intention check web db", {"Allowed": False}, codes=[1])
    op.check("intention create -replace web db", [pair | {"Action": "allow"}])
    op.check("intention get web db", pair)
    op.check("intention list", [pair])
    op.check("intention match db", [pair])
    op.check("intention delete web db", pair)

    op.host.write("ca.json", {"Provider": "consul", "Config": {"LeafCertTTL": "24h"}})
    op.check("connect ca set-config -config-file=ca.json", {"Provider": "consul"})
    op.check("connect ca get-config", {"Config": {"LeafCertTTL": "24h"}})
    op.check("connect ca rotate", {"ActiveRootID": str})


def access(op):
    policy = op.check("""acl policy create -name=reader -rules='key_prefix "" { policy = "read" }'""", {"Name": "reader"})["ID"]
    role = op.check("acl role create -name=team -policy-name=reader", {"Policies": [{"ID": policy}]})["ID"]
    token = op.check("acl token create -role-name=team", {"Roles": [{"ID": role}]})["AccessorID"]
    op.check(f"acl token clone -accessor-id={token}", {"Roles": [{"ID": role}]})
    op.host.write("method.json", {"JWTValidationPubKeys": [ISSUER], "BoundAudiences": ["test"]})
    op.check("acl auth-method create -name=ci -type=jwt -config=@method.json", {"Name": "ci"})
    rule = op.check("acl binding-rule create -method=ci -bind-type=role -bind-name=team", {"BindName": "team"})["ID"]
    op.check("acl templated-policy list", {"builtin/dns": dict})
    op.check("acl templated-policy read -name=builtin/dns", {"TemplateName": "builtin/dns"})
    op.check("acl templated-policy preview -name=builtin/service -var=name:web", {"Rules": str})
    op.check("acl set-agent-token dns ''", {"Type": "dns"})

    op.host.write("job.jwt", JWT)
    login = op.check("login -method=ci -bearer-token-file=job.jwt -token-sink-file=job.token", dict)
    assert (op.host.home / "job.token").read_text() not in json.dumps(login), "login has printed its token"
    op.check("logout -token-file=job.token", dict)

    # The list of tokens has their secrets, as its text has.
    secrets, op.secrets = op.secrets, set()
    for kind, flag, field, value in (
        ("binding-rule", "id", "ID", rule),
        ("auth-method", "name", "Name", "ci"),
        ("token", "accessor-id", "AccessorID", token),
        ("role", "id", "ID", role),
        ("policy", "id", "ID", policy),
    ):
        op.check(f"acl {kind} update -{flag}={value} -description=new", {field: value, "Description": "new"})
        op.check(f"acl {kind} read -{flag}={value}", {field: value, "Description": "new"})
        op.check(f"acl {kind} list", [{field: value}])
        op.check(f"acl {kind} delete -{flag}={value}", {field: value})
    op.secrets = secrets


def other_cluster(op):
    op.host.start(OTHER)
    op.type("""curl --silent --fail 127.0.0.1:2379/v3/kv/put -d '{"key": "b2xkL2tleQ==", "value": "MQ=="}'""")
    etcd = "-prefix=old/ http://127.0.0.1:2379"
    op.check(f"etcd import -check {etcd}", {"Records": 1, "Bytes": int})
    op.check(f"etcd import -verify {etcd}", {"Differences": [{"Name": "old/key", "InSource": True, "InCopy": False}]}, codes=[1])
    op.check(f"etcd import -quiet-period=0s {etcd}", {"Records": 1, "SourcePosition": int, "Position": int})
    op.check("zookeeper import -quiet-period=0s 127.0.0.1:2181", {"Records": 0, "Position": int})

    op.check("context add -http-addr=127.0.0.1:8500 other", Mentions("other"))
    op.type("quorate exec -context=other -wait=500ms true | grep 'exit code 0'")
    lines = [{"Node": "other", "Output": "hello"}, {"Node": "other", "ExitCode": 0}, {"Completed": 1}]
    op.check("exec -context=other -wait=5s echo hello", lines, is_stream=True)
    op.check("xds bootstrap -context=other", {"xds_servers": [{"server_uri": "127.0.0.1:8502"}]})
    op.check("xds clients -context=other", [])
    op.check("acl bootstrap -context=other", {"SecretID": str})
    op.check("context remove other", Mentions("other"))
    op.host.stop()


def backups(op):
    op.type("quorate kv put json/saved 1")
    saved = op.check("snapshot save json.snap", {"File": "json.snap", "Index": int})
    op.check("snapshot inspect json.snap", {"Meta": {"Index": saved["Index"]}})
    op.type("quorate kv put json/late 1")
    op.check("snapshot verify json.snap", {"Compared": int, "Differences": [{"Change": "added"}]}, codes=[2])
    op.type("quorate kv delete json/saved")
    op.check("kv restore json.snap json/", {"Written": True, "Changes": [{"Key": "json/saved"}]})
    # It runs until it is stopped.
    line = "snapshot open json.snap"
    printed = op.type(
        f"rm -f opened.json; {op.with_flag(line)} >opened.json & "
        "until grep -qs '^}' opened.json; do kill -0 $! || exit 1; sleep 0.1; done; kill $!; wait $! && cat opened.json"
    )
    op.parse(line, printed, {"Http": str, "Etcd": str, "ZooKeeper": str, "Token": str}, is_stream=False)
    op.check("snapshot restore -dry-run json.snap", dict)
    op.check("snapshot restore json.snap", dict)


def begin_rotations(op, hosts, pool):
    """Returns the new token and the running commands. A rotation takes 20 s, so three commands follow the same one."""

    def use(name, token):
        op.add_context(name, hosts[0], token)
        op.use_context(name)
        hosts[0].profile = f"export CONSUL_HTTP_TOKEN={token}"

    use("second", op.check("rotate admin", [{"SecretID": str}], is_stream=True)[0]["SecretID"])
    done = {"Secrets": ["gossip", "ca", "hosts"], "Step": "done"}
    running = [pool.submit(op.check, "rotate all -env-file=new.env", [{"EnvFile": "new.env"}, done], is_stream=True)]
    file = op.host.home / "new.env"
    wait_until("the token of rotate all", lambda: file.exists() or (running[0].done() and running[0].result()), TIMEOUT)
    token = token_in(file)
    use("third", token)
    wait_until("the rotation", lambda: (hosts[0].api("operator/rotation") or {}).get("Secrets"), TIMEOUT)
    for secret in ("gossip", "ca"):
        running.append(pool.submit(op.check, f"rotate {secret}", [{"Secrets": [secret], "Step": "done"}], is_stream=True))
    return token, running


def departures(op, hosts, token):
    # The coordinates need some time after the start.
    op.check("rtt host1 host4", {"Nodes": ["host1", "host4"], "Milliseconds": float})
    op.add_context("client", hosts[3], token)
    op.check("leave -context=client", {"Left": True})
    op.check("force-leave -prune host4", {"Node": "host4", "Prune": True})
    op.check("operator raft transfer-leader", {"Success": True})
    hosts[2].stop()
    op.check(f"operator raft remove-peer -address={hosts[2].address}:8300", {"Address": f"{hosts[2].address}:8300"})
    op.check(f"operator raft recover -data-dir={hosts[2].disk}/quorate", {"Servers": [{"Node": "host3"}], "PeersFile": None})


def check_all(machine, hosts):
    """`hosts` are three servers and a client agent, and `machine` is none of them."""
    assert not any(name.startswith("CONSUL_") for name in os.environ)
    op = Operator(machine)
    shutil.copy(hosts[0].disk / "quorate/tls/ca.pem", machine.home)
    op.add_context("production", hosts[0], token_in(hosts[0].disk / "quorate/admin.env"))
    op.use_context("production")
    op.check("context list", Mentions("production"))
    cluster(op)
    services(op)
    with ThreadPoolExecutor(3) as pool:
        token, rotations = begin_rotations(op, hosts, pool)
        for step in (files, keys, folders, access, other_cluster):
            step(op)
        for rotation in rotations:
            rotation.result()
    backups(op)
    departures(op, hosts, token)
    assert op.checked == op.commands, f"no step of formats.py runs {sorted(op.commands - op.checked)}"
