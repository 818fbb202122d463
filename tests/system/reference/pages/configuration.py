"""The page of the configuration, from the table of keys and its comments."""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .markdown import codes, comment, table

INTRODUCTION = """# Configuration

Configure an agent with files in JSON or HCL, HashiCorp's configuration language. The keys have the same names as Consul's. A
dot in a key stands for a block, so `ports.http` is written like this:

```hcl
data_dir = "/var/lib/quorate"
ports {
  http = 8500
}
```

Save the file as `/etc/quorate.d/quorate.hcl`, check it, and start the agent:

```sh
quorate validate /etc/quorate.d
quorate agent -config-dir=/etc/quorate.d
```

- **Files.** `-config-file` reads one file. `-config-dir` reads all `.hcl` and `.json` files in a directory, sorted by name.
- **Precedence.** A later file overrides single values, merges maps, and appends to lists. A single-valued flag overrides all
  files, and `-hcl 'ports { http = 8501 }'` overrides everything. `quorate agent -help` lists the flags.
- **Errors.** An unknown key is an error. `quorate validate` also warns about anything that would stop the agent from
  starting on this host, such as a missing key file.
- **Secrets.** White space around a secret is removed. An [empty secret](enrollment.md#empty-secrets) never turns
  a protection off silently.
- **Changes.** `quorate reload` or SIGHUP applies the keys that have "yes" in the column *reload*. All other keys need a
  restart.
- **Development.** `-dev` keeps the data only in memory, and changes some defaults: `server`, `ui_config.enabled` and
  `enable_debug` are true, `bind_addr` is `127.0.0.1`, and `log_level` is `debug`.
- **Servers.** Some keys [should be equal on all servers](servers.md#settings-that-servers-share), and some
  [take effect only on servers](servers.md#settings-of-forwarded-requests).

In the table, an empty default means that the key is unset. Write values like this:

| kind of value | example |
|---|---|
| string | `"dc1"` |
| duration | `"1m30s"` |
| list of strings, list of objects | `["a", "b"]`. A single element needs no brackets |
| a size, in bytes | `1048576` |
| addresses to listen on | `"127.0.0.1 10.0.0.1"`. An address can be a [template](servers.md#files-and-systemd) |"""

TABLE = "crates/agent/src/config/keys/table.rs"
KEY = re.compile(
    r'(?P<comment>(?:^ +//.*\n)*)^ +key\("(?P<path>[\w.]+)", (?P<kind>\w+), (?P<fate>\w+)(?:\((?P<argument>.+)\))?\),$', re.M
)
TYPES = {
    "Bool": "bool",
    "Number": "number",
    "Text": "string",
    "Duration": "duration",
    "Texts": "list of strings",
    "Labels": "map",
    "Durations": "map",
    "Services": "list of objects",
    "Checks": "list of objects",
    "Watches": "list of objects",
    "Any": "other",
}


@dataclass
class Key:
    path: str
    kind: str
    fate: str
    argument: str
    description: str


def keys(source: str) -> list[Key]:
    """The keys that take a value, sorted by their paths."""
    constants = dict(re.findall(r'^const (\w+): &str = "(.*)";$', source, flags=re.M))
    rows = {row["path"]: row for row in KEY.finditer(source)}
    if unread := set(re.findall(r'\bkey\(\s*"([^"]+)"', source)) - rows.keys():
        sys.exit(f"{TABLE}: write each of these keys in one line: {codes(sorted(unread))}")
    found = []
    for path, row in sorted(rows.items()):
        section = rows.get(path.rpartition(".")[0], row)
        description = " ".join(comment(row["comment"] or section["comment"]).split())
        argument = row["argument"] or ""
        found.append(Key(path, row["kind"], row["fate"], constants.get(argument, argument.strip('"')), description))
    return [key for key in found if key.kind != "Section"]


def reloadable(root: Path) -> re.Pattern[str]:
    """Matches the paths that `Config::is_live` accepts."""
    source = (root / "crates/agent/src/config/resolved.rs").read_text("utf-8")
    body = source.split("pub fn is_live(")[1].partition("\n    }\n")[0]
    paths = re.findall(r'(starts_with\()?"([\w.]+)"', body)
    return re.compile("|".join(re.escape(path) + (".*" if is_prefix else "") for is_prefix, path in paths))


def page(root: Path) -> Iterator[str]:
    live = reloadable(root)
    used, silent = [], []
    names: dict[str, list[str]] = defaultdict(list)
    reasons: dict[str, list[str]] = defaultdict(list)
    for key in keys((root / TABLE).read_text("utf-8")):
        if key.fate == "Used":
            meaning, _, default = (part.strip() for part in key.description.partition("Default:"))
            if not meaning:
                sys.exit(f"{TABLE}: {key.path} needs a comment with its meaning")
            used.append([f"`{key.path}`", TYPES[key.kind], "yes" if live.fullmatch(key.path) else "", default, meaning])
        elif key.fate == "Moot":
            silent.append(key.path)
        elif key.fate == "Idle":
            reasons[key.argument].append(key.path)
        else:
            names[key.argument].append(f"`{key.path}`" + {"Old": "", "Also": " (no warning)"}[key.fate])
    yield INTRODUCTION
    yield "## Keys"
    yield table(["key", "type", "reload", "default", "meaning"], used)
    yield "## Other names"
    yield "An old name works, with a warning."
    yield table(["name", "of the key"], ([", ".join(names[path]), f"`{path}`"] for path in sorted(names)))
    yield "## Keys without effect"
    yield "These keys of Consul cause a warning, unless their value turns the feature off."
    yield table(["keys", "reason"], ([codes(reasons[reason]), reason] for reason in sorted(reasons)))
    yield f"These are accepted silently, because quorate needs no setting for them: {codes(silent)}."
