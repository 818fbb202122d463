"""OpenTofu keeps its state in keys, splits a large one, and locks it.

Conda: tofu:opentofu=1.11.5
"""

import os
from pathlib import Path

from harness import wait_until
from loopback import Host, prepare

# It needs no provider from a registry. The provisioner keeps `apply` running while the file `hold` exists.
CONFIG = """
terraform {
  backend "consul" { path = "tofu/state" }
}
resource "terraform_data" "text" {
  triggers_replace = filesha1("text")
  provisioner "local-exec" { command = "touch running; while [ -e hold ]; do sleep 0.1; done" }
}
output "text" {
  value     = file("text")
  sensitive = true
}
"""
APPLY = "tofu apply -auto-approve"

prepare()
host = Host("agent")
host.start_dev_agent()
host.write("main.tf", CONFIG)
host.write("text", "small")
host.write("hold", "")
host.run("tofu init")

applying = host.start(APPLY)
wait_until("the provisioner", Path(host.files, "running").exists)
assert "Error acquiring the state lock" in host.run("! tofu plan")
Path(host.files, "hold").unlink()
assert applying.wait(240) == 0
assert host.ask("/v1/kv/tofu/state?raw")["outputs"]["text"]["value"] == "small"
print("OpenTofu stores its state, and its lock keeps a second run out")

large = os.urandom(300_000).hex()
host.write("text", large)
host.run(f"{APPLY} -lock-timeout=120s")
assert len(host.ask("/v1/kv/tofu/state?raw")["chunks"]) > 1
assert host.run("tofu output -raw text") == large
host.run("tofu workspace new second")
assert host.run("tofu workspace list").split() == ["default", "*", "second"]
print("It splits a state that is too large for one key, and lists its workspaces")
