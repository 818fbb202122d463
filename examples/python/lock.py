"""Increments a counter under a lock: `python3 examples/python/lock.py`."""

import fenced

with fenced.lock("example/lock") as lock:
    count = int(fenced.get("example/count") or 0) + 1
    # If the lock has passed on since the read, the server refuses this write.
    lock.put("example/count", str(count))
    print(f"counted to {count} under fence {lock.fence}")
