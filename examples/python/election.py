"""Waits to be elected, leads for some seconds, and resigns: `python3 examples/python/election.py NAME [SECONDS]`."""

import argparse
import sys
import time

import fenced

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("name")
parser.add_argument("seconds", nargs="?", type=int, default=2)
options = parser.parse_args()

with fenced.lock("example/leader") as lock:
    lock.put("example/leader", options.name)
    print(f"{options.name} leads under fence {lock.fence}", flush=True)
    for _ in range(options.seconds * 10):
        # Work that carries no fence must check the lease before each short step.
        if not lock.session.is_alive():
            sys.exit("the lease has ended")
        time.sleep(0.1)
    print(f"{options.name} resigns", flush=True)
