"""Firefox shows the main views of the web UI, follows a change, and saves a key. `tests/run page` has the rest, in Chromium.

The test speaks Marionette, Firefox's own protocol for WebDriver. PICTURES is a directory for screenshots.

Packages: firefox-esr fonts-dejavu-core
"""

import base64
import json
import os
import socket
from pathlib import Path
from typing import Any

from harness import Host, call, ip, wait_until

AGENT = "http://127.0.0.1:8500"
# Firefox must not look for updates, and has no other server to talk to.
PREFERENCES = {
    "app.update.disabledForTesting": True,
    "extensions.update.enabled": False,
    "network.captive-portal-service.enabled": False,
    "network.connectivity-service.enabled": False,
    "network.dns.disabled": True,
}
# A text of each view.
VIEWS = {"": "disk is full", "services": "shop", "nodes": "db-1", "keys": "motd", "locks": "jobs/report", "cluster": "server, leader"}


class Firefox:
    def __init__(self, host: Host) -> None:
        host.write("profile/user.js", "".join(f'user_pref("{name}", {json.dumps(value)});\n' for name, value in PREFERENCES.items()))
        host.environment["HOME"] = host.files
        host.start("firefox-esr", "--headless", "--marionette", "--profile", f"{host.files}/profile")
        self.stream = wait_until("Firefox", lambda: socket.create_connection(("127.0.0.1", 2828))).makefile("rwb")
        self.receive()
        self.version = self.command("NewSession")["capabilities"]["browserVersion"]

    def receive(self) -> Any:
        """A message is its length, a colon, and JSON."""
        length = b""
        while (byte := self.stream.read(1)).isdigit():
            length += byte
        return json.loads(self.stream.read(int(length)))

    def command(self, name: str, **parameters: object) -> Any:
        message = json.dumps([0, 1, f"WebDriver:{name}", parameters]).encode()
        self.stream.write(b"%d:%s" % (len(message), message))
        self.stream.flush()
        _, _, error, result = self.receive()
        assert not error, error
        return result

    def evaluate(self, expression: str) -> Any:
        return self.command("ExecuteScript", script=f"return {expression}", args=[])["value"]

    def sees(self, text: str) -> None:
        wait_until(f"the text {text}", lambda: text in self.evaluate("document.body.innerText"))

    def find(self, xpath: str) -> str:
        (element,) = self.command("FindElement", using="xpath", value=xpath)["value"].values()
        return str(element)

    def open(self, view: str, text: str) -> None:
        self.command("Navigate", url="about:blank")
        self.command("Navigate", url=f"{AGENT}/ui/#/{view}")
        self.sees(text)

    def take_picture(self, name: str) -> None:
        if directory := os.environ.get("PICTURES"):
            picture = self.command("TakeScreenshot")["value"]
            Path(directory, f"firefox-{name}.png").write_bytes(base64.b64decode(picture))


ip("link set lo up")
host = Host("desk")
host.start(os.environ["QUORATE"], "agent", "-dev")
session = wait_until("a session", lambda: call("PUT", f"{AGENT}/v1/session/create"))["ID"]
call("PUT", f"{AGENT}/v1/kv/jobs/report?acquire={session}")
call("PUT", f"{AGENT}/v1/kv/motd", b"old")
check = {"Name": "Disk", "Status": "critical", "Output": "disk is full"}
call("PUT", f"{AGENT}/v1/catalog/register", {"Node": "db-1", "Address": "127.0.0.2", "Service": {"Service": "shop"}, "Check": check})

firefox = Firefox(host)
for view, text in VIEWS.items():
    firefox.open(view, text)
    firefox.take_picture(view or "overview")

firefox.open("keys", "motd")
call("PUT", f"{AGENT}/v1/kv/news", b"1")
firefox.sees("news")

firefox.open("key/motd", "Value")
wait_until("the value", lambda: firefox.evaluate("document.querySelector('textarea')?.value") == "old")
firefox.command("ElementSendKeys", id=firefox.find("//textarea"), text=" and new")
firefox.command("ElementClick", id=firefox.find("//button[normalize-space() = 'Save']"))
firefox.sees("Save this change?")
firefox.command("ElementClick", id=firefox.find("//dialog//button[starts-with(normalize-space(), 'Save')]"))
firefox.sees("Saved.")
firefox.take_picture("saved")
assert base64.b64decode(call("GET", f"{AGENT}/v1/kv/motd")[0]["Value"]) == b"old and new"
print(f"Firefox {firefox.version} shows {len(VIEWS)} views, follows a change, and saves a key")
