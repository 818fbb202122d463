"""A server upgrades its package from that of the last release, while it runs."""

from guest import Guest, package
from host import AS_ADMIN, CONFIG, choose_role, show, wait_for_status

VERSION = f"{AS_ADMIN} quorate operator cluster status | sed -n 's/^Version = //p'"

with Guest({"old.deb": package("PACKAGES_OLD"), "new.deb": package()}) as guest:
    guest.boot()
    guest.wait_for("systemctl is-system-running --wait")
    guest.run("apt-get install /mnt/old.deb")
    choose_role(guest, "the first server")
    guest.run("systemctl enable --now quorate")
    guest.wait_for(f"{AS_ADMIN} quorate kv put kept value")
    version, before = int(guest.run(VERSION)), (show(guest, "MainPID"), guest.run(f"cat {CONFIG}"))

    guest.run("apt-get install /mnt/new.deb && systemctl reload quorate")
    assert (show(guest, "MainPID"), guest.run(f"cat {CONFIG}")) == before
    print("an upgrade keeps the configuration, and the old agent runs on and reloads")

    guest.run("systemctl restart quorate")
    wait_for_status(guest, "Server, the leader")
    guest.wait_for(f"test $({VERSION}) -gt {version}")
    assert guest.run(f"{AS_ADMIN} quorate kv get kept") == "value"
    print(f"after a restart, the cluster has its data, and its version has risen from {version}")
