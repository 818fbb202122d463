"""Joins the server's cgroup and fills 93 % of its limit. The server must still take a registration and a blocking query."""

import os
import re
import sys
import time
from pathlib import Path

from client import Client, admin_token

cgroup, limit = Path(sys.argv[1]), int(sys.argv[2])


def anonymous() -> int:
    return int(re.findall(r"^anon (\d+)", (cgroup / "memory.stat").read_text(), re.MULTILINE)[0])


(cgroup / "cgroup.procs").write_text(str(os.getpid()))
held: list[bytes] = []
while anonymous() < limit * 0.93:
    held.append(b"x" * 2**23)
time.sleep(3)
for method, path, body in (("PUT", "agent/service/register", b'{"Name": "web"}'), ("GET", "kv/kept?index=999999999&wait=1s", b"")):
    status, response = Client(admin_token()).attempt(method, path, body)
    assert status == 200, response
print(f"the server works beside a neighbour of {8 * len(held)} MiB")
