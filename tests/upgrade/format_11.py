"""The part of `make` that writes what format 11 added: hosts with one name, users without a password, and saved nodes.

`format_10.py` already makes such a server end etcd's logins. `directories.py` writes the roll, rotations and evicted ids.

Arguments: the program, and a prefix for all names. The ports and the token are those of `make`.
"""

import subprocess
import sys

from clients import Http, entry, zookeeper

QUORATE, PREFIX = sys.argv[1:]
API, ETCD = Http(18777), Http(18781, "/v3/", {"Authorization": "00000000-0000-4000-8000-00000000000a"})
ZOOKEEPER_PORT, SOURCE_ZOOKEEPER_PORT = 18782, 18792


def write_hosts_with_one_name() -> None:
    """The first instance reports again after the second has taken its name, so both count. The second has failed."""
    folder = f"{PREFIX}-twins/"
    API.send("PUT", f"folder/rule/{folder}", {"Versions": 3})
    revision = API.json("PUT", f"folder/content/{folder}", {"Set": [entry(folder + "key", 1)]})["Revision"]
    for query, error in ("instance=7", ""), ("instance=8", "no space"), ("instance=7&previous=7", ""):
        API.send("PUT", f"folder/report/{folder}?{query}", {"Host": "twin", "Revision": revision, "Error": error})


def write_user_without_password() -> None:
    ETCD.send("POST", "auth/user/add", {"name": f"{PREFIX}-certified", "options": {"no_password": True}})


def write_import_over_a_node() -> None:
    """The import is under way, and has saved the empty node that it has overwritten."""
    root = f"/{PREFIX}-overwritten"
    for port, data in (ZOOKEEPER_PORT, b""), (SOURCE_ZOOKEEPER_PORT, b"copied"):
        with zookeeper(port, root) as session:
            session.create("", mode=0, data=data)
    source = f"127.0.0.1:{SOURCE_ZOOKEEPER_PORT}{root}"
    command = [QUORATE, "zookeeper", "import", f"-http-addr=127.0.0.1:{API.port}", "-follow", source]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as importer:
        line = importer.stdout.readline()
        importer.kill()
    if ", lag " not in line:
        sys.exit(f"the import of {root} has not caught up: {line}")


write_hosts_with_one_name()
write_user_without_password()
write_import_over_a_node()
