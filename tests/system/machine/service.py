"""The commands of install.md give a service of systemd, which makes an operator's usual mistakes visible."""

from guest import Guest, package
from host import AS_ADMIN, add_address, choose_role, commands, show, wait_for_status

BROKEN = "/etc/quorate.d/broken.hcl"


def install(guest: Guest) -> None:
    apt_get, _edit, enable, create_token, check = commands("start/install.md", "From a package")
    guest.run(f"cd /mnt && {apt_get}")

    assert guest.attempt(enable)[0] != 0
    assert show(guest, "ActiveState", "ExecMainStatus", "NRestarts") == ["failed", "78", "0"]
    assert "data_dir" in show(guest, "StatusText")[0]
    assert "data_dir" in guest.run("journalctl --sync && journalctl -u quorate -p err")
    print("without a role, the service fails at once, and systemctl and the journal say why")

    choose_role(guest, "the first server")
    guest.run(enable)
    wait_for_status(guest, "Server, the leader")
    assert guest.run(create_token).startswith("quorate-join-")
    guest.wait_for(check, "alive")
    guest.run(f"{AS_ADMIN} quorate kv put kept value")
    guest.wait_for("ls /var/backups/quorate/*.snap")
    print("the first server runs in its sandbox, and writes backups")


def reload(guest: Guest) -> None:
    process = show(guest, "MainPID")
    guest.write(BROKEN, 'log_levle = "debug"')
    assert guest.attempt("systemctl reload quorate")[0] != 0
    wait_for_status(guest, "log_levle")
    warnings = guest.run("journalctl --sync && journalctl -u quorate -p warning -o cat")
    assert "[ERROR] agent: cannot reload" in warnings and "[WARN]" in warnings, warnings
    assert "[INFO]" not in warnings and "<3>" not in warnings, warnings

    guest.write(BROKEN, 'log_level = "warn"')
    guest.run("systemctl reload quorate")
    guest.wait_for("! systemctl show quorate -p StatusText | grep reload")
    assert show(guest, "MainPID") == process
    guest.run(f"rm {BROKEN}")
    print("a reload fails with a broken file, and the agent goes on; the journal has priorities")


def restart(guest: Guest) -> None:
    guest.run("systemctl kill --signal=KILL quorate")
    guest.wait_for("systemctl show quorate -p NRestarts", "=1")
    guest.wait_for(f"{AS_ADMIN} quorate kv get kept", "value")
    guest.run("systemctl stop quorate")
    assert show(guest, "ActiveState", "Result") == ["inactive", "success"]
    print("systemd restarts a killed server, and a stop is no failure")

    code, output = guest.attempt("timeout 60 sudo quorate agent -config-dir=/etc/quorate.d")
    assert code == 1 and "sudo -u" in output, output
    assert guest.run("find /var/lib/quorate /var/backups/quorate ! -user quorate") == ""
    guest.run("systemctl start quorate")
    guest.wait_for(f"{AS_ADMIN} quorate kv get kept", "value")
    print("sudo quorate agent is refused, and the service starts afterwards")


def relax_sandbox(guest: Guest) -> None:
    """With the settings of packages.md."""
    page = guest.run("cat /usr/share/doc/quorate/docs/reference/packages.md")
    guest.run("mkdir /etc/systemd/system/quorate.service.d && install -d -o quorate /srv/backups")
    settings = page.split("```ini\n")[1].split("```")[0].replace("/mnt/", "/srv/")
    guest.write("/etc/systemd/system/quorate.service.d/override.conf", settings)
    guest.write("/etc/quorate.d/relaxed.hcl", 'ports { dns = 53 }\nbackup { dir = "/srv/backups" }')
    guest.run("systemctl daemon-reload && systemctl restart quorate")
    guest.wait_for("kdig +short @127.0.0.1 consul.service.consul", "10.0.0.1")
    guest.wait_for("ls /srv/backups/*.snap")
    print("with a relaxed sandbox, the agent serves port 53 and writes to another directory")


def remove(guest: Guest) -> None:
    guest.run("apt-get purge --yes quorate")
    assert guest.attempt("pgrep -x quorate")[0] == 1
    guest.run("test -s /var/lib/quorate/node-id")
    print("a purge stops the agent, and keeps its data")


with Guest({package().name: package()}) as guest:
    guest.boot()
    guest.wait_for("systemctl is-system-running --wait")
    add_address(guest, "10.0.0.1")
    for step in (install, reload, restart, relax_sandbox, remove):
        step(guest)
