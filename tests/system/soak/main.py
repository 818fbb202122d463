"""Runs two datacenters with a fault every minute. Nothing acknowledged may be lost, and resource use must level off.

Packages: iproute2
"""

import argparse
import csv
import random
import sys
import threading
import time
import traceback

import faults
import usage
import workloads
from federation import Federation
from harness import LOGS, make_networks, wait_until

SAMPLE_INTERVAL = 10


class Soak:
    def __init__(self, options):
        self.minutes, self.draw, self.federation = options.minutes, random.Random(options.seed), Federation()
        self.clients = workloads.clients(self.federation, options.speed, lambda: random.Random(self.draw.random()))
        self.began, self.finished, self.problems, self.samples = time.monotonic(), threading.Event(), [], []

    def minute(self):
        return (time.monotonic() - self.began) / 60

    def guarded(self, title, work, *arguments):
        """The first failure ends the run."""
        try:
            work(*arguments)
        except Exception:
            self.problems.append(f"{title}, at minute {self.minute():.1f}:\n{traceback.format_exc()}")
            self.finished.set()

    def sample(self):
        with open(f"{LOGS}/usage.csv", "w", buffering=1) as file:
            table = csv.writer(file)
            table.writerow(["minute", "node", *(measure.title for measure in usage.MEASURES)])
            while not self.finished.is_set():
                for node in self.federation.nodes:
                    if node.is_permanent:
                        self.samples.append(sample := usage.Sample(self.minute(), node.name, usage.measure(node)))
                        table.writerow([f"{sample.minute:.2f}", node.name, *(f"{value:.1f}" for value in sample.values)])
                self.finished.wait(SAMPLE_INTERVAL)

    def inject(self):
        for minute, (description, fault) in zip(range(self.minutes), faults.schedule(self.federation, self.draw), strict=False):
            if self.finished.wait(60 * (minute + 0.25 - self.minute())):
                return
            rounds = sum(client.rounds for client in self.clients)
            print(f"minute {minute + 1} of {self.minutes}, after {rounds:,} rounds: {description}")
            fault()
            self.federation.wait_until_healthy()
        self.finished.wait(60 * (self.minutes - self.minute()))

    def converge(self, client):
        client.audit()
        wait_until("all copies", lambda: not any(map(client.difference, client.copies(self.federation))), seconds=120, pause=1)

    def run(self):
        jobs = [("the samples", self.sample), *((client.title, client.run, self.finished) for client in self.clients)]
        threads = [threading.Thread(target=self.guarded, args=job, daemon=True) for job in jobs]
        for thread in threads:
            thread.start()
        self.guarded("the faults", self.inject)
        self.finished.set()
        for thread in threads:
            thread.join()
        for client in self.clients:
            if isinstance(client, workloads.Collection) and not self.problems:
                self.guarded(client.title, self.converge, client)
        self.problems += [f"{node.name} has panicked" for node in self.federation.nodes if "panicked" in node.said()]

    def report(self):
        print(f"\n{'client':32} {'rounds':>8} {'failed requests':>16} {'longest wait':>13}")
        for client in self.clients:
            print(f"{client.title:32} {client.rounds:8,} {client.failures:16,} {client.longest:11.1f} s")
        with open(f"{LOGS}/usage.svg", "w") as file:
            file.write(usage.plot(self.samples, self.minutes))
        if self.minutes >= usage.SHORTEST and self.minute() >= self.minutes:
            print(f"\n{'node':12} {'measure':14} {'middle':>8} {'end':>8}")
            for node, title, middle, end, is_level in usage.levels(self.samples, self.minutes):
                print(f"{node:12} {title:14} {middle:8.0f} {end:8.0f}")
                self.problems += [] if is_level else [f"{title} of {node} still grows"]
        else:
            print(f"\nGrowth is judged only after a whole run of at least {usage.SHORTEST} minutes.")
        print(f"\nThe logs and usage.svg are in {LOGS}.", *(self.problems or ["Passed."]), sep="\n")


def main():
    parser = argparse.ArgumentParser("tests/run soak", description=__doc__.splitlines()[0])
    parser.add_argument("--minutes", type=int, default=60, help="the length of the run (default: 60)")
    parser.add_argument("--seed", type=int, default=1, help="draws the faults (default: 1)")
    parser.add_argument("--speed", type=float, default=1, help="multiplies the rates of the clients; try 0.2 with a debug build")
    options = parser.parse_args()
    make_networks()
    soak = Soak(options)
    soak.run()
    soak.report()
    return bool(soak.problems)


sys.exit(main())
