"""Two nodes of SolrCloud keep their state in quorate, which denies by default. They present a token as their digest.

Several times, the leader is killed while Solr creates a collection, indexes documents and finds them. No node may lose its
session. Solr's status page must understand the four-letter words. Then the node of the overseer is killed, and the other
one must take over.

Packages: iproute2
Sources: jvm/solr
Build: mvn -q -B -f jvm/solr dependency:copy-dependencies -DoutputDirectory="$BUILT"
Build: javac -proc:none -cp "$BUILT/*" -d "$BUILT" jvm/solr/*.java
"""

import io
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor

from ensemble import DENY, Ensemble, Machine
from harness import call, make_networks, wait_until

KILLS, DOCUMENTS = 4, 100
NODE = """<solr><solrcloud>
  <str name="host">${host}</str> <int name="hostPort">8983</int> <str name="hostContext">solr</str>
  <int name="zkClientTimeout">15000</int>
  <str name="zkCredentialsProvider">${zkCredentialsProvider}</str>
  <str name="zkACLProvider">${zkACLProvider}</str>
  <str name="zkCredentialsInjector">${zkCredentialsInjector}</str>
</solrcloud></solr>"""
CONFIG = """<config>
  <luceneMatchVersion>9.12</luceneMatchVersion> <schemaFactory class="ClassicIndexSchemaFactory"/>
  <updateHandler><updateLog/></updateHandler> <requestHandler name="/select" class="solr.SearchHandler"/>
</config>"""
SCHEMA = """<schema name="plain" version="1.7">
  <fieldType name="string" class="solr.StrField"/> <fieldType name="long" class="solr.LongPointField"/>
  <field name="id" type="string"/> <field name="_version_" type="long"/> <uniqueKey>id</uniqueKey>
</schema>"""


def start(node):
    node.write_lines("solr.xml", NODE)
    # Solr connects once before it reads that file, so the classes for credentials must be properties.
    classes = "org.apache.solr.common.cloud"
    properties = {
        "solr.solr.home": node.files, "solr.install.dir": node.files, "solr.log.dir": node.files, "host": node.shared,
        "zkHost": ",".join(ensemble.addresses), "zkDigestUsername": "quorate", "zkDigestPassword": token,
        "zkCredentialsProvider": f"{classes}.DigestZkCredentialsProvider", "zkACLProvider": f"{classes}.DigestZkACLProvider",
        "zkCredentialsInjector": f"{classes}.VMParamsZkCredentialsInjector", "solr.http1": "true",
    }  # fmt: skip
    node.start_java(*(f"-D{name}={value}" for name, value in properties.items()), "Node")


def ask(node, path, body=None, kind="json"):
    url = f"http://{node.address}:8983/solr/{path}"
    return call("POST" if body else "GET", url, body, {"Content-Type": f"application/{kind}"} if body else {}, timeout=200)


def upload_config():
    with zipfile.ZipFile(packed := io.BytesIO(), "w") as files:
        files.writestr("solrconfig.xml", CONFIG)
        files.writestr("schema.xml", SCHEMA)
    ask(nodes[0], "admin/configs?action=UPLOAD&name=plain", packed.getvalue(), "octet-stream")


def count(node, collection):
    return ask(node, f"{collection}/select?q=*:*&rows=0")["response"]["numFound"]


def fill(collection, live):
    """Solr may refuse requests while it has no connection, so its users repeat them."""

    def create():
        if collection in ask(live[0], "admin/collections?action=LIST")["collections"]:
            ask(live[0], f"admin/collections?action=DELETE&name={collection}")
        shape = f"numShards=1&replicationFactor={len(live)}&collection.configName=plain"
        return ask(live[0], f"admin/collections?action=CREATE&name={collection}&{shape}")

    def repeat(what, request):
        def attempt():
            try:
                return request()
            except OSError as error:
                print(f"{what}: {' '.join(str(error).split())[:400]}")
                raise

        wait_until(what, attempt, pause=2)

    repeat("a collection", create)
    documents = [{"id": str(number)} for number in range(DOCUMENTS)]
    repeat("an update", lambda: ask(live[-1], f"{collection}/update?commit=true", documents))
    repeat("the documents", lambda: all(count(node, collection) == DOCUMENTS for node in live))
    print(f"{collection} has its documents")


def check_status():
    leader, status = ensemble.settle(), ask(nodes[0], "admin/zookeeper/status")["zkStatus"]
    assert (status["status"], status["mode"], status.get("errors", [])) == ("green", "ensemble", []), status
    leaders = [server["host"] for server in status["details"] if server["zk_server_state"] == "leader"]
    assert leaders == [f"{leader.shared}:2181"], status
    print("the status page is green, and names the leader")


def live_nodes(node):
    return ask(node, "admin/collections?action=CLUSTERSTATUS")["cluster"]["live_nodes"]


def overseer():
    """The name of the overseer has its session's id."""
    return ask(nodes[0], "admin/zookeeper?detail=true&path=/overseer_elect/leader")["znode"]["data"]


make_networks()
ensemble = Ensemble(DENY)
token = ensemble.create_token('znode_prefix "/" { policy = "write" }')
nodes = [Machine("solr0"), Machine("solr1")]
for node in nodes:
    start(node)
    node.wait_for("a node", lambda node=node: node.get(8983, "/solr/admin/info/health"))
upload_config()
collections, before = [f"books{number}" for number in range(KILLS + 1)], overseer()
fill(collections[0], nodes)
for number, collection in enumerate(collections[1:]):
    filled = ThreadPoolExecutor().submit(fill, collection, nodes)
    time.sleep(0.2 + 0.4 * number)
    ensemble.kill_leader()
    filled.result()
assert overseer() == before and not any("session was expired" in node.said() for node in nodes)
check_status()

old, new = sorted(nodes, key=lambda node: node.shared not in before)
old.kill()
wait_until("the end of the session", lambda: len(live_nodes(new)) == 1, pause=1)
fill("last", [new])
for collection in collections:
    wait_until("an update", lambda name=collection: ask(new, f"{name}/update?commit=true", [{"id": "more"}]), pause=1)
    assert count(new, collection) == DOCUMENTS + 1
print(f"killed the overseer {old.name}, and {new.name} has taken over all collections")
