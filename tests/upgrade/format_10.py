"""The part of `make` that writes what format 10 added: merges, rollouts, imports, identities, and etcd's users and roles.

Arguments: the program, and a prefix for all names. The ports and the token are those of `make`.
"""

import subprocess
import sys

from clients import Http, b64, entry, zookeeper
from harness import run

QUORATE, PREFIX = sys.argv[1:]
API, ETCD = Http(18777), Http(18781, "/v3/", {"Authorization": "00000000-0000-4000-8000-00000000000a"})
SOURCE_API, SOURCE_ETCD = Http(18787), Http(18791, "/v3/")
ZOOKEEPER_PORT, SOURCE_ZOOKEEPER_PORT = 18782, 18792


def write_merges_and_rollouts() -> None:
    folder = f"{PREFIX}-merged/"
    content, report = f"folder/content/{folder}", f"folder/report/{folder}"

    def push(lines: str, draft: str = "") -> int:
        file = {"Key": folder + "lines.txt", "Value": b64("\n".join(lines) + "\n")}
        return API.json("PUT", content, {"Set": [file], "Draft": draft})["Revision"]

    files = [{"Pattern": "*.conf", "Format": "json", "Encoding": "utf-8", "Schema": '{"type": "object"}'}]
    API.send("PUT", f"folder/rule/{folder}", {"Versions": 3})
    API.send("PUT", f"folder/rule/{folder}", {"Versions": 9, "Inherit": True, "Files": files})
    API.send("PUT", f"folder/rule/{PREFIX}-released/", {"Review": True, "Publisher": PREFIX})
    first = push("abcde")
    push("Abcde", draft="published")
    push("abCde", draft="open")
    push("abcdE")
    preview = API.json("GET", f"folder/draft/{folder}?name=published")
    API.send("PUT", f"folder/draft/{folder}?name=published&revision={preview['DraftRevision']}&merge={preview['Merge']}")

    for host in "lost", "retired":
        API.send("PUT", report, {"Host": host, "Revision": first})
        API.send("DELETE", f"{report}?host={host}")
    API.send("DELETE", f"{report}?host=retired&retire")
    API.send("PUT", report, {"Host": "failed", "Revision": API.json("GET", content)["Revision"], "Error": "no space"})


def write_replicated_secrecy() -> None:
    folder = f"replica/{PREFIX}-secret/"
    SOURCE_API.send("PUT", f"folder/rule/{folder}", {"Versions": 3, "Secret": True})
    for value in "leaked", "changed":
        SOURCE_API.send("PUT", f"folder/content/{folder}", {"Set": [entry(folder + "password", value)]})
    SOURCE_API.send("PUT", f"folder/erase/{folder}password")


def new_token(name: str, rules: str) -> dict:
    API.send("PUT", "acl/policy", {"Name": f"{PREFIX}-{name}", "Rules": rules})
    return API.json("PUT", "acl/token", {"Policies": [{"Name": f"{PREFIX}-{name}"}]})


def write_with_tokens() -> None:
    """A clone has an identity, a transaction skips a hidden key, and a session is condemned with its token."""
    token = new_token("narrow", f'key "{PREFIX}/plain" {{ policy = "deny" }}')
    API.send("PUT", f"acl/token/{token['AccessorID']}/clone", {})
    operations = [{"Verb": "get-tree", "Key": f"{PREFIX}/"}, {"Verb": "set", **entry(f"{PREFIX}/beside-hidden", 1)}]
    Http(API.port, headers={"X-Consul-Token": token["SecretID"]}).send("PUT", "txn", [{"KV": it} for it in operations])

    with zookeeper(ZOOKEEPER_PORT, f"/{PREFIX}-condemned") as session:
        session.use_token(token["SecretID"])
        session.create("", mode=1)
        API.send("DELETE", f"acl/token/{token['AccessorID']}")
        # The refusal of a login makes the server check the session's token at once.
        session.use_token(token["SecretID"])


def write_users() -> None:
    def auth(path: str, **body: object) -> None:
        ETCD.send("POST", f"auth/{path}", body)

    gone = f"{PREFIX}-gone"
    auth("user/add", name=PREFIX, password="first")
    auth("user/changepw", name=PREFIX, password="second")
    auth("user/add", name=gone, options={"no_password": True})
    for role in PREFIX, gone:
        auth("role/add", name=role)
        auth("user/grant", user=PREFIX, role=role)
    auth("role/grant", name=PREFIX, perm={"permType": "READWRITE", "key": b64(f"{PREFIX}/"), "range_end": b64(f"{PREFIX}0")})
    for key in "readable", gone:
        auth("role/grant", name=PREFIX, perm={"permType": "READ", "key": b64(key)})
    auth("role/revoke", role=PREFIX, key=b64(gone))
    auth("user/revoke", name=PREFIX, role=gone)
    auth("role/delete", role=gone)
    auth("user/delete", name=gone)
    if "root" in ETCD.json("POST", "auth/user/list", {})["users"]:
        auth("disable")
    else:
        auth("user/add", name="root", options={"no_password": True})
        auth("user/grant", user="root", role="root")
    auth("enable")


def write_imports() -> None:
    """For each protocol, one import has had its cutover, one is under way with its second importer, and one is cancelled."""
    for number, stage in enumerate(("imported", "importing", "cancelled")):
        root, lease = f"/{PREFIX}-{stage}", 100 * len(PREFIX) + number
        SOURCE_ETCD.send("POST", "lease/grant", {"ID": lease, "TTL": 86400})
        SOURCE_ETCD.send("POST", "kv/put", {"key": b64(f"{root}/key"), "value": b64("copied"), "lease": lease})
        with zookeeper(SOURCE_ZOOKEEPER_PORT, root) as session:
            session.create("", mode=0)
            session.create("/node", mode=0)
        sources = {
            "etcd": [f"-prefix={root}/", f"-exclude={root}/excluded/", f"http://127.0.0.1:{SOURCE_ETCD.port}"],
            "zookeeper": [f"127.0.0.1:{SOURCE_ZOOKEEPER_PORT}{root}"],
        }
        for protocol, source in sources.items():
            command = [QUORATE, protocol, "import", f"-http-addr=127.0.0.1:{API.port}"]
            if stage == "imported":
                run(*command, "-quiet-period=10ms", *source)
                continue
            for _ in range(2):
                with subprocess.Popen([*command, "-follow", *source], stdout=subprocess.PIPE, text=True) as importer:
                    line = importer.stdout.readline()
                    importer.kill()
                if ", lag " not in line:
                    sys.exit(f"the import of {root} from {protocol} has not caught up: {line}")
            if stage == "cancelled":
                run(*command, "-cancel", *source)


def write_delay_and_coordinate() -> None:
    """The other parts leave these two tables empty."""
    session = API.json("PUT", "session/create", {"Checks": [], "LockDelay": "60s"})["ID"]
    API.send("PUT", f"kv/{PREFIX}/delayed?acquire={session}", 1)
    API.send("PUT", f"session/destroy/{session}")
    coordinate = {"Vec": [0.5] * 8, "Error": 1.5, "Adjustment": 0.25, "Height": 0.125}
    API.send("PUT", "coordinate/update", {"Node": PREFIX, "Coord": coordinate})


write_merges_and_rollouts()
write_replicated_secrecy()
write_with_tokens()
write_users()
write_imports()
write_delay_and_coordinate()
