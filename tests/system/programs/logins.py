"""Clients keep their credentials: etcdctl and ZooKeeper's Java client print the same with quorate as with the real servers.

Packages: iproute2 openssl etcd-server etcd-client zookeeper
"""

import itertools
import socket
from collections.abc import Iterator
from pathlib import Path

from gateway import certificate, create_certificates, endpoints, start_servers
from harness import wait_until
from jute import word
from loopback import Host, prepare

JARS = ["zookeeper", "netty-codec", "netty-resolver", "netty-transport-native-unix-common"]
CLASSPATH = ":".join(f"/usr/share/java/{jar}.jar" for jar in JARS)
JAVA = (
    f"java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp {CLASSPATH} -Djdk.net.hosts.file=hosts "
    "-Djava.security.auth.login.config=jaas -Dzookeeper.fips-mode=false "
    "-Dzookeeper.ssl.keyStore.location=own.pem -Dzookeeper.ssl.trustStore.location=ca.pem"
)
PASSWORDS = {"kafka": "secret", "latin": "pässword", "super": "secret"}
TLS = dict(zip(("ca_file", "cert_file", "key_file"), certificate("server"), strict=True)) | {"verify_incoming": True}

# Each line has who runs it, and the commands. A name without a password is that of a certificate.
ETCDCTL = """
root auth enable; user add root:pw; user add root:pw; user add shop:pw; user add tenant --no-password; user list
root role add shop; role add shop; role add more; role list; role get none; role delete none; user get none
root user grant-role shop shop; user grant-role shop more; user grant-role tenant shop; user get shop
root user grant-role none shop; user grant-role shop none; user revoke-role tenant more; user delete none
root role grant-permission shop read shop/ --prefix; role grant-permission shop readwrite shop/ --prefix
root role grant-permission shop read a f; role grant-permission more read f m
root role grant-permission more write out; role grant-permission more read x --from-key; user get shop --detail
root role revoke-permission shop a g; role grant-permission none read a; put b 1; put g 2; auth enable
shop:wrong get b
none:pw get b
shop:pw get a m; get a n; get y --from-key; get w --from-key; put b 2; put shop/a 1; get shop/ --prefix; del shop --prefix
shop:pw put out 1; get out; put out 2 --prev-kv; del out --prev-kv; del out
shop:pw user get shop; user get root; role get shop; role get root; user list; role add own; auth disable
tenant get shop/a; get g; user grant-role tenant root
root:pw user delete root; user revoke-role root root; role delete root; role revoke-permission shop a f
shop:pw get b; get g
root role delete more; user get shop; user passwd shop --interactive=false <<<new; user revoke-role tenant shop
shop:pw get shop/a
shop:new get g; get shop/a
tenant get shop/a
root:pw user delete shop; role grant-permission shop read '' --prefix; user grant-role tenant shop
shop:new get shop/a
tenant get '' --prefix; put b 3
root:pw auth disable; get b
tenant put b 3
"""


def etcdctl(host: Host, servers: list[Host]) -> Iterator[tuple[str, list[str]]]:
    """Each command with its output. The servers take turns, so a change must count at all of them at once."""
    turns = itertools.cycle(servers)
    for line in ETCDCTL.strip().splitlines():
        who, commands = line.split(" ", 1)
        for command in commands.split("; "):
            output = host.run(f"{etcdctl_of(who, next(turns))} {command} || echo failed")
            # The client's log has times and addresses.
            yield f"{who} {command}", [text for text in output.splitlines() if not text.startswith('{"level"')]


def etcdctl_of(who: str, server: Host) -> str:
    authority, own, key = certificate("tenant" if ":" in who else who)
    flags = f"--endpoints={endpoints([server], 'https')} --cacert={authority} --cert={own} --key={key}"
    return f"etcdctl --command-timeout=60s --dial-timeout=60s {flags}" + f" --user={who}" * (":" in who)


def compare_with_etcd() -> None:
    etcd = Host("etcd")
    url = endpoints([etcd], "https")
    etcd.start(
        f"etcd --listen-client-urls={url} --advertise-client-urls={url} --client-cert-auth "
        f"--trusted-ca-file={TLS['ca_file']} --cert-file={TLS['cert_file']} --key-file={TLS['key_file']}"
    )
    servers = start_servers("server", 3, acl={}, tls={"etcd": TLS})
    etcd.run(f"{etcdctl_of('root', etcd)} get ready")
    pairs = list(zip(etcdctl(etcd, servers), etcdctl(etcd, [etcd]), strict=True))
    differences = [f"quorate: {ours}\netcd:    {theirs}" for ours, theirs in pairs if ours != theirs]
    assert not differences, "\n".join(differences)
    assert ("shop:pw get a m", ["b", "1", "g", "2"]) in [ours for ours, _ in pairs]
    refused = sum("failed" in output for (_, output), _ in pairs)
    print(f"{len(pairs)} commands of etcdctl print the same as with etcd, which refuses {refused} of them")


def java_host(name: str, common_name: str, sections: dict[str, str]) -> Host:
    """A host with the files that JAVA names."""
    host = Host(name)
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    host.write("jaas", "".join(f"{section} {{ {module} {options}; }};\n" for section, options in sections.items()))
    host.write("hosts", f"127.0.0.1 localhost {socket.gethostname()}")
    authority, own, key = certificate(common_name)
    host.run(f"cat {key} {own} >own.pem && cp {authority} ca.pem")
    return host


def start_zookeeper() -> Host:
    host = java_host("zookeeper", "server", {"Server": " ".join(f'user_{name}="{own}"' for name, own in PASSWORDS.items())})
    settings = f"""dataDir=data admin.enableServer=false superUser=super ssl.hostnameVerification=false
        clientPort=2181 clientPortAddress={host.address} secureClientPort=2281 secureClientPortAddress={host.address}
        serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
        authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
        DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4="""
    host.write("zoo.cfg", "\n".join(settings.split()))
    host.start(f"{JAVA} org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg")
    return host


def compare_with_zookeeper() -> None:
    logins = {name.title(): (name, own) for name, own in PASSWORDS.items()} | {"Wrong": ("kafka", "x"), "Unknown": ("x", "x")}
    client = java_host("java", "tenant", {title: f'username="{name}" password="{own}"' for title, (name, own) in logins.items()})

    def log_in(server: Host, tls_port: int) -> list[str]:
        wait_until("the server", lambda: "Mode" in word(server.address, "srvr"))
        source = Path(__file__).resolve().parent / "jvm/logins/Logins.java"
        output = client.run(f"{JAVA} {source} {server.address}:2181 {server.address}:{tls_port}")
        return [line for line in output.splitlines() if line.startswith("> ")]

    theirs = log_in(start_zookeeper(), 2281)
    assert {"> Latin: SaslAuthenticated", "> Wrong: AuthFailed", "> write: NOAUTH", "> write: 4"} <= set(theirs), theirs
    users = [{"name": name, "password": own, "super": name == "super"} for name, own in PASSWORDS.items()]
    for tls_port in (2281, 2181):
        server = Host(f"tls-at-{tls_port}")
        ports = {"zookeeper": 2181, "zookeeper_tls": tls_port}
        server.configure_agent([server], acl={}, ports=ports, tls={"zookeeper": TLS}, zookeeper={"users": users}).start()
        ours = log_in(server, tls_port)
        assert ours == theirs, f"\nquorate:   {ours}\nZooKeeper: {theirs}"
        print(f"With TLS at port {tls_port}, Java's client gets the same {len(ours)} results as from ZooKeeper")


prepare()
create_certificates(["server", "root", "tenant"])
compare_with_zookeeper()
compare_with_etcd()
