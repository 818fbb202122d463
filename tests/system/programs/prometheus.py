"""Prometheus finds its targets in the catalog, and scrapes the healthy ones.

`prometheus/main.go` explains why the discovery is a separate program here.

Packages: prometheus iproute2
Sources: prometheus
Build: go build -C prometheus -o "$BUILT/discovery" .
"""

import json
import os

from hosts import Host
from services import follow


class Prometheus(Host):
    def __init__(self, server):
        super().__init__("prometheus")
        catalog = {"server": f"{server.shared}:8500", "tags": ["metrics"], "refresh_interval": "1s"}
        targets = {"files": [f"{self.files}/targets.json"], "refresh_interval": "1s"}
        relabel = [
            {"source_labels": ["__meta_consul_health"], "regex": "passing", "action": "keep"},
            {"source_labels": ["__meta_consul_service_id"], "target_label": "instance"},
        ]
        job = {"job_name": "web", "scrape_interval": "1s", "file_sd_configs": [targets], "relabel_configs": relabel}
        for name, config in (("discovery", catalog), ("prometheus", {"scrape_configs": [job]})):
            with open(f"{self.files}/{name}.yml", "w") as file:
                json.dump(config, file)
        self.start(f"{os.environ['BUILT']}/discovery", f"{self.files}/discovery.yml", *targets["files"])
        self.start("prometheus", f"--config.file={self.files}/prometheus.yml", f"--storage.tsdb.path={self.files}/data")

    def known(self):
        """The instances that Prometheus scrapes. If it cannot scrape one, the list contains `None`."""
        answer = self.get(9090, "/api/v1/targets?state=active")
        targets = answer["data"]["activeTargets"] if answer else []
        return {target["labels"]["instance"] if target["health"] == "up" else None for target in targets}


follow(Prometheus)
