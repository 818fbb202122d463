"""The team `shop` writes in each protocol until its quota refuses it, with that protocol's own error."""

from collections.abc import Callable
from urllib.error import HTTPError

import jute
from loopback import Host
from team import Team

LIMIT = 256 * 1024
VALUE = "x" * 16 * 1024
# The most that a row takes beside its value.
OVERHEAD = 1024
PREFIXES = {"consul": "shop/", "etcd": "/shop/", "zookeeper": "/shop"}
ZOOKEEPER_QUOTA_EXCEEDED = -125


def add_key(shop: Team, number: int) -> bool:
    try:
        assert shop.consul("PUT", f"/v1/kv/shop/flood/{number}", VALUE.encode()) is True
    except HTTPError as error:
        assert error.code == 500 and 'Storage quota exceeded: the prefix "shop/"' in error.msg, error
        return False
    return True


def add_etcd_key(shop: Team, number: int) -> bool:
    done = shop.try_etcdctl("put", f"/shop/flood/{number}", VALUE)
    assert done.returncode == 0 or "database space exceeded" in done.stdout, done.stdout
    return done.returncode == 0


def add_znode(shop: Team, number: int) -> bool:
    connection = shop.zookeeper()
    error: int = connection.call(jute.CREATE, f"/shop/flood{number}", VALUE, jute.OPEN, 0).error
    assert error in (0, ZOOKEEPER_QUOTA_EXCEEDED), error
    assert connection.call(jute.CLOSE).error == 0, "the refusal has ended the session"
    connection.close()
    return error == 0


# Each returns whether the write was accepted.
ADD: dict[str, Callable[[Team, int], bool]] = {"consul": add_key, "etcd": add_etcd_key, "zookeeper": add_znode}


def flood(administrator: Host, shop: Team, space: str) -> None:
    """Lowers the page's quota, and sends twice as much as it allows."""
    administrator.run("quorate", "quota", "set", f"-space={space}", PREFIXES[space], f"{LIMIT // 1024}KiB")
    accepted = [ADD[space](shop, number) for number in range(2 * LIMIT // len(VALUE))]
    assert accepted == sorted(accepted, reverse=True), f"{space} accepts a write after a refusal: {accepted}"
    (quota,) = (quota for quota in administrator.ask("/v1/quotas") if quota["Space"] == space)
    # The last write that is accepted crosses the limit.
    assert quota["Limit"] == LIMIT <= quota["Bytes"] < LIMIT + len(VALUE) + OVERHEAD, quota
    assert LIMIT / 2 < sum(accepted) * len(VALUE) <= quota["Bytes"], (accepted, quota)
    print(f"ok: {space} has accepted {sum(accepted)} of {len(accepted)} writes, and {quota['Prefix']} has {quota['Bytes']} bytes")


def make_room(shop: Team) -> None:
    """The team needs no operator to go on."""
    for number in range(3):
        shop.consul("DELETE", f"/v1/kv/shop/flood/{number}")
        shop.etcdctl("del", f"/shop/flood/{number}")
        shop.znode_call(jute.DELETE, f"/shop/flood{number}", -1)
    for space, add in ADD.items():
        assert add(shop, 0), f"{space} refuses a write after the deletions"
    print("ok: deletions make room in each protocol")
