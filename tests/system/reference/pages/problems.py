"""The page of problems, from the table of their kinds and its comments."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

from .markdown import codes, comment, link, prose, table

INTRODUCTION = """# Problems

A *problem* is a lasting fault that `quorate doctor` reports. This page explains each kind of problem. To start from a symptom
instead, see [Troubleshooting](../operate/troubleshooting.md).

A problem has three parts. The *kind* is a name such as `server_unreachable`. The *subject* says what is affected, such as an
address, a file or a limit. The *cause* is the detailed error."""

GENERAL = """## Where problems appear

Each node keeps a list of its current problems in memory.

| place | shows |
|---|---|
| the log | a line with `problem=KIND` when a problem starts, a reminder every hour, and `a problem has ended` |
| the metric `quorate_problems{kind, severity}` | the number of this node's problems |
| the overview of the web UI | the problems of the servers, and of the agent that serves the page |
| `GET /v1/agent/problems`, `GET /v1/operator/problems` | the problems of one node, and of all members |

A problem that describes a state, such as `disk_low` or `backup_failed`, lasts until the node sees that it is fixed. A problem
that describes an event, such as `unknown_token`, ends at most a minute after the event last occurred.

One mistyped password or a port scan does not change the exit code of `quorate doctor`. When a client's token, password or TLS
handshake is first refused, the command shows only a `NOTE` (`Transient` in JSON). If the same client fails again between 10 s
and a minute later, the command reports a problem. A missing permission always stays a `NOTE`. If the same client is then refused
something else, the log has another line for it with its last four different refusals, at most every 15 s.

A node lists up to 32 problems of each kind separately, such as 32 clients with a wrong password, and combines the rest as
`others`. Of missing permissions it lists the newest 32 clients. It logs up to ten new problems of each kind per minute.

Nodes fetch each other's problems over the gossip port. Without a gossip key, anybody who can join the cluster can read the
reports.

## When valid requests are refused

quorate refuses valid requests on purpose in the states below. A request that is invalid, or that loses a race such as a
check-and-set, causes no problem.

| state | what clients see | problem |
|---|---|---|
| there is no majority, or no server can be reached | writes and consistent reads fail | [`no_leader`](#this-server-has-no-leader), [`no_server`](#this-agent-has-no-server), [`server_unreachable`](#cannot-connect-to-a-server) |
| the leader does not commit writes | writes fail, or have an unknown outcome | [`writes_fail`](#writes-fail-although-there-is-a-leader) |
| the cluster waits for a restore | all requests for data fail | [`awaiting_restore`](#the-cluster-waits-for-its-data) |
| a restore or a recovery delays locks | locks are not granted, and ZooKeeper's clients cannot connect | [`locks_delayed`](#locks-are-blocked) |
| a rebuild has left hosts behind | requests to these hosts fail | [`host_missing`](#an-enrolled-host-has-not-found-the-servers) |
| an import has had no cutover | writes fail, and reads can be old | [`import_unfinished`](#a-client-writes-to-an-import-before-its-cutover), [`import_stalled`](#no-importer-keeps-an-imported-copy-current) |
| not all servers are upgraded | new features are refused | [`upgrade_unfinished`](#a-request-needs-a-newer-cluster-version) |
| the quota, the memory or another limit is used up | writes that add data fail | [`limit_reached`](#a-limit-is-reached) |
| a disk is full | writes that add data fail | [`write_failed`](#cannot-write-to-the-disk) |
| a node has more work or connections than it can take | status 503, or a closed connection | [`overloaded`](#this-node-refuses-requests-because-it-is-overloaded), [`connection_rejected`](#rejected-a-connection) |
| a secondary datacenter has no copy of the tokens | requests with a token fail | [`replication_failed`](#cannot-replicate-from-another-datacenter) |"""

TABLE = "crates/world/src/world/problems/kind.rs"
ITEM = re.compile(
    r"^ +// --- (?P<title>.+?) -+$"
    r'|(?P<comment>(?:^ +///.*\n)+) +\w+, "(?P<name>\w+)", (?P<severity>\w+), \w+,\s+"(?P<summary>[^"]+)",\s+"(?P<cure>[^"]+)"'
    r'(?:,\s+"(?P<with_join_tokens>[^"]+)")?;',
    re.M,
)


def page(root: Path) -> Iterator[str]:
    source = (root / TABLE).read_text("utf-8").split("\nkinds! {")[1]
    items = list(ITEM.finditer(source))
    kinds = {item["name"]: item for item in items if item["name"]}
    if unread := set(re.findall(r'^ +\w+,\s+"(\w+)",', source, flags=re.M)) - kinds.keys():
        sys.exit(f"{TABLE}: these kinds need a comment, and the same form as the others: {codes(sorted(unread))}")
    yield INTRODUCTION
    yield table(
        ["kind", "severity", "message"],
        ([f"`{name}`", kind["severity"].lower(), link(kind["summary"])] for name, kind in sorted(kinds.items())),
    )
    yield GENERAL
    for item in items:
        if item["title"]:
            yield f"## {item['title']}"
            continue
        cure, other = (prose(re.sub(r"\\\n *", "", item[name] or "")) for name in ("cure", "with_join_tokens"))
        yield f"### {item['summary']}"
        yield f"`{item['name']}`, {item['severity'].lower()}. {comment(item['comment'])}"
        if other:
            yield f"**Cure with join tokens:** {other}."
        yield f"**Cure{' without join tokens' if other else ''}:** {cure}."
