"""A host with a client agent shuts down, and boots with a late network.

The rest of its datacenter is one server in a network namespace of the same guest, which systemd does not stop.
"""

from guest import Guest, package
from host import CONFIG, wait_for_status

ON_SERVER = ". /srv/server/admin.env && ip netns exec datacenter"
LOOK_UP = "ip netns exec datacenter kdig +short -p 8600 @127.0.0.1 web.service.consul"
PLUG = "ip link add eth0 type veth peer host netns datacenter && ip -n datacenter link set host master lan up"
PLUG += " && ip address add 10.0.0.2/24 dev eth0 && ip link set eth0 up"
# The order of a network manager.
NETWORK = f"""[Unit]
Before=network.target network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c '{PLUG}'
ExecStop=ip link delete eth0"""
# It stops after the network, and reports what the server knows then.
LAST_WORD = f"""[Unit]
Before=network.service
[Service]
RemainAfterExit=yes
ExecStop=/bin/sh -c 'exec >/dev/ttyS2; {ON_SERVER} quorate members; echo "web: [$$({LOOK_UP})]"'"""


def start_datacenter(guest: Guest) -> None:
    guest.run("ip netns add datacenter && ip -n datacenter link set lo up && ip -n datacenter link add lan up type bridge")
    guest.run("ip -n datacenter address add 10.0.0.1/24 dev lan")
    guest.run("ip netns exec datacenter quorate agent -init -node=server -data-dir=/srv/server &>>/srv/server.log &")
    guest.wait_for(f"{ON_SERVER} quorate kv put up yes")


def join(guest: Guest) -> None:
    guest.run("dpkg --install /mnt/quorate.deb && systemctl enable quorate")
    start_datacenter(guest)
    join_token = guest.run(f"{ON_SERVER} quorate join-token create 2>/dev/null")
    secret = guest.run(f"{ON_SERVER} quorate acl token create -service-identity=web | awk '/^SecretID/ {{ print $2 }}'")
    guest.write(CONFIG, f'data_dir = "/var/lib/quorate"\njoin_token = "{join_token}"\nservice {{ name = "web", token = "{secret}" }}')
    guest.write("/etc/systemd/system/network.service", NETWORK)
    guest.write("/etc/systemd/system/last-word.service", LAST_WORD)
    guest.run("systemctl daemon-reload && systemctl start last-word network quorate")
    guest.wait_for(LOOK_UP, "10.0.0.2")


def shut_down(guest: Guest) -> None:
    guest.shut_down()
    known = guest.witness.read_text()
    assert ["guest", "10.0.0.2:8301", "left"] in [line.split()[:3] for line in known.splitlines()] and "web: []" in known, known
    print("at a shutdown, the agent leaves while it has a network, and its service is out of DNS")


def boot_with_late_network(guest: Guest) -> None:
    guest.boot()
    wait_for_status(guest, "Waits for a network")
    start_datacenter(guest)
    guest.run(PLUG)
    guest.wait_for(LOOK_UP, "10.0.0.2")
    wait_for_status(guest, "Client agent")
    print("after a boot, the agent says that it waits for the network, and then its service is back")

    for address in ("10.0.0.2", "{{ GetPrivateIP }}"):
        guest.run("systemctl stop quorate && ip link delete eth0")
        guest.write("/etc/quorate.d/address.hcl", f'bind_addr = "{address}"')
        assert guest.attempt("systemctl start quorate")[0] != 0
        guest.run(PLUG)
        guest.wait_for("systemctl is-active quorate")
        guest.wait_for(LOOK_UP, "10.0.0.2")
    print("with a configured address or a template, systemd starts the agent again until the network is there")


with Guest({"quorate.deb": package()}) as guest:
    guest.boot()
    guest.wait_for("systemctl is-system-running --wait")
    for step in (join, shut_down, boot_with_late_network):
        step(guest)
