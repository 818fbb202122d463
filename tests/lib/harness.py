"""Processes, requests and waiting, for the scripts that test real programs.

The script that starts a test puts this directory on PYTHONPATH. The module needs only Python's standard library.
"""

import http.client
import json
import os
import subprocess
import time
import urllib.error
import urllib.request

# Set by `tests/run programs quick`. A test then leaves out its slow parts, and those that need a quiet machine.
QUICK = bool(os.environ.get("QUICK"))

# No proxy of the environment applies to the addresses of a test.
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def run(*command, check=True, timeout=900, **options):
    """Returns what a command has printed. With `check=False`, returns the whole result."""
    defaults = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    done = subprocess.run([str(word) for word in command], timeout=timeout, **defaults | options)
    if not check:
        return done
    assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr or ''}"
    return done.stdout


def spawn(log, *command, **options):
    """Starts a command that appends its output to the file `log`, and returns its process."""
    with open(log, "ab") as file:
        words = [str(word) for word in command]
        return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=file, stderr=file, **options)


def send(method, url, body=None, headers=None, timeout=60):
    """Returns the body and the headers of the response. A body that is not bytes is sent as JSON.

    Every failure is an OSError. If the response reports one, it is an HTTPError with the response's text."""
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    try:
        try:
            with OPENER.open(urllib.request.Request(url, data, headers or {}, method=method), timeout=timeout) as response:
                return response.read(), response.headers
        except urllib.error.HTTPError as error:
            error.msg = f"{method} {url}: {error.read().decode(errors='replace')}"
            raise
    except http.client.HTTPException as error:
        raise OSError(f"{method} {url}: {error!r}") from error


def call(method, url, body=None, headers=None, timeout=60):
    """Like `send`, but returns the decoded JSON of the response."""
    return json.loads(send(method, url, body, headers, timeout)[0] or "null")


def wait_until(what, ready, seconds=240, pause=0.1):
    """Waits until `ready()` is true, and returns its value. An OSError, such as a failed request, counts as false.

    The limit only reports a test that hangs."""
    end, last = time.monotonic() + seconds, None
    while time.monotonic() < end:
        try:
            if last := ready():
                return last
        except OSError as error:
            last = error
        time.sleep(pause)
    raise TimeoutError(f"waited {seconds} s for {what}, and last got: {last}")
