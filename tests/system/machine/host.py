"""What an operator does on a host with the package."""

import re

from guest import ROOT, Guest

CONFIG = "/etc/quorate.d/quorate.hcl"
AS_ADMIN = ". /var/lib/quorate/admin.env &&"


def commands(page: str, heading: str) -> list[str]:
    """The lines of the shell blocks in a section of the manual, without their comments."""
    section = (ROOT / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    lines = "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL)).splitlines()
    return [re.sub(r" +# .*", "", line) for line in lines]


def choose_role(guest: Guest, role: str) -> None:
    """Removes the `#` from the lines of a role, as the file says."""
    guest.run(f"sed -i '/^# Role: {role}/,/^$/s/^#\\([a-z]\\)/\\1/' {CONFIG}")


def add_address(guest: Guest, address: str) -> None:
    """A bridge without ports stands in for a network card."""
    guest.run(f"ip link add lan type bridge && ip address add {address}/24 dev lan && ip link set lan up")


def show(guest: Guest, *names: str) -> list[str]:
    """These properties of the service."""
    found = dict(line.split("=", 1) for line in guest.run(f"systemctl show quorate -p {','.join(names)}").splitlines())
    return [found[name] for name in names]


def wait_for_status(guest: Guest, text: str) -> None:
    guest.wait_for("systemctl show quorate -p StatusText", text)
