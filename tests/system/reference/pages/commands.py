"""The page of commands, from `-help`."""

import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from .markdown import link, prose, table

INTRODUCTION = """# Commands

This page has the text of `quorate COMMAND -help` for every command. Flags have one dash or two, and come before arguments:

```sh
quorate kv get -recurse web/
```

A flag that takes a duration accepts values such as `500ms`, `1h30m` and `30d`. A day has 24 hours."""

FORMATS = """## Output formats

Commands print text for people. With `-format=json`, they print one JSON document for scripts:

```sh
quorate members -format=json | jq -r '.[].Name'
quorate kv get -format=json web/port | jq -r '.Value | @base64d'
```

- Fields have the names of the [HTTP API](http-types.md) where it has them, and the values of keys are in base64. A command
  that changes something prints an object that says what it has changed.
- Standard output has only JSON. Errors, warnings, progress, and the output of the program that `kv sync` runs go to standard
  error.
- The exit code is the same in both formats, so check it even if there is a document. A list without elements is `[]`.
- The JSON leaves out the secrets that the text hides. In a difference, a secret key has no `Value` without `-show-secrets`.
- `exec`, `monitor`, `rotate`, `watch -type=events`, `kv sync` without `-once`, and an import with `-follow` print each result
  as soon as they have it, with one document in each line.

The commands `agent`, `completion`, `connect envoy`, `connect proxy`, `lock` and `man` have no `-format`. In `kv rule set`,
`-format` is the format of the values."""

FLAGS = """## Empty and misplaced flags

A command refuses an empty flag that would change what the command does, such as `keyring -remove=`, `exec -node=` or
`kv push -draft=`. Flags for which an empty value is harmless may be empty, such as `-token`, `-datacenter`, `-filter` and
`-description`. A few, such as `kv sync -check=`, get only a warning. `quorate agent` has
[its own rules](enrollment.md#empty-secrets).

Flags end at the first argument, so a command refuses a later flag. To pass it as a value, put `--` before the arguments:

```sh
quorate kv put app/args -token=abc       # refused, because it would store the token
quorate kv put -- app/args -token=abc    # stores "-token=abc"
```

The arguments of a program that `lock`, `exec`, `watch` or `kv sync` runs are not checked."""


def section(title: str, text: str) -> str:
    found = re.search(rf"^{title}:\n(?: .*\n)+", text, flags=re.M)
    return found[0] if found else ""


def helps(program: Path, words: list[str]) -> Iterator[tuple[str, str]]:
    # Neither the name of the program's file, the caller's variables nor the width of a terminal may reach the text.
    text = subprocess.check_output(
        ["quorate", *words, "-help"],
        executable=program,
        env={"COLUMNS": "120"},
        stdin=subprocess.DEVNULL,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
    )
    if words:
        yield " ".join(words), re.sub(r" +$", "", text, flags=re.M)
    # The program groups its commands by task, and this page sorts them by name.
    lists = "".join(re.findall(r"^(?:\w+ c|C)ommands[\w ]*:\n((?: .*\n)+)", text, flags=re.M))
    names = re.findall(r"^  (\S+)", lists, flags=re.M)
    for word in names if words else sorted(names):
        if word != "help":
            yield from helps(program, [*words, word])


def page(program: Path) -> Iterator[str]:
    texts = dict(helps(program, []))
    summaries = {name: " ".join(text.partition("\n\n")[0].split()) for name, text in texts.items()}
    [(shared, _)] = Counter(filter(None, (section("HTTP options", text) for text in texts.values()))).most_common(1)
    yield INTRODUCTION
    yield table(["command", "description"], ([link(f"`{name}`"), text] for name, text in summaries.items() if " " not in name))
    yield FORMATS
    yield FLAGS
    yield f"## HTTP options\n\nThe commands that connect to an agent share these flags.\n\n```text\n{shared}```"
    for name, text in texts.items():
        yield f"{'###' if ' ' in name else '##'} `{name}`"
        usage = text.partition("\n\n")[2]
        summary = prose(summaries[name]).rstrip(".") + "."
        if section("HTTP options", usage) == shared:
            usage = usage.replace("\n" + shared, "")
            summary += f" Accepts the {link('HTTP options')}."
        usage = re.sub(r"^  (-h, --help\s+Print help|help +Print this message).*\n", "", usage, flags=re.M)
        usage = re.sub(r"\nOptions:\n(?! )", "", usage)
        yield f"{summary}\n\n```text\n{usage.strip()}\n```"
