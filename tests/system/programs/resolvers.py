"""dnsmasq and systemd-resolved find a service, with the settings of `docs/guides/services.md`.

The package of systemd-resolved would take over the machine's `/etc/resolv.conf`, so it is only unpacked.

Packages: bind9-dnsutils dnsmasq-base libsystemd-shared
Build: cd "$BUILT" && apt-get update -qq && apt-get download -qq -o APT::Sandbox::User=root systemd-resolved libsystemd-shared
Build: for package in *.deb; do dpkg --extract "$package" .; done
"""

import os
import re
from pathlib import Path

from harness import FILES, Agent, make_networks, run, wait_until
from hosts import Host

PAGE = Path("../../../docs/guides/services.md").read_text()
BUILT = Path(os.environ["BUILT"])


def start_dnsmasq(host):
    setting = re.search(r"^dnsmasq: `(.*)`", PAGE, re.MULTILINE)[1]
    host.start("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--listen-address=127.0.0.53", f"--{setting}")


def start_resolved(host):
    settings = Path("/run/systemd/resolved.conf.d")
    settings.mkdir(parents=True)
    (settings / "consul.conf").write_text(re.search(r"```ini\n(.*?)```", PAGE, re.DOTALL)[1] + "FallbackDNS=\n")
    # It changes to this user, which the machine need not have.
    for name, line in (("passwd", "systemd-resolve:x:64053:64053::/:/bin/false"), ("group", "systemd-resolve:x:64053:")):
        Path(FILES, name).write_text(f"{Path('/etc', name).read_text()}{line}\n")
        run("mount", "--bind", Path(FILES, name), f"/etc/{name}")
    (program,) = BUILT.glob("**/lib/systemd/systemd-resolved")
    (library,) = BUILT.glob("**/libsystemd-shared-*.so")
    host.start("env", f"LD_LIBRARY_PATH={library.parent}", "SYSTEMD_LOG_TARGET=console", program)


def resolve(name, start):
    host = Host(name)
    agent = Agent(host, [], "-server", "-bootstrap").start()
    start(host)

    def dig(*question):
        return run("ip", "netns", "exec", name, "dig", "+short", "@127.0.0.53", *question, check=False).stdout.split()

    agent.wait_for_leader()
    for address in ("10.1.0.101", "10.1.0.102"):
        host.put(8500, "/v1/agent/service/register", {"Name": "web", "Address": address, "Port": 8080})
        wait_until(f"{address} from {name}", lambda address=address: dig("web.service.consul") == [address])
    wait_until(f"the port from {name}", lambda: "8080" in dig("web.service.consul", "SRV"))
    print(f"{name} has the address and the port of a service, and follows a change")


make_networks()
resolve("dnsmasq", start_dnsmasq)
resolve("systemd-resolved", start_resolved)
