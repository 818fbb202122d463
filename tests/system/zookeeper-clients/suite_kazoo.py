"""The tests of kazoo. They start servers with the `java` on the PATH, which here is bin/zkServer.sh.

Build: cd "$BUILT" && python3 -m venv venv && export PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1
Build: venv/bin/pip install pytest==9.2.0 pytest-timeout==2.4.0 objgraph==3.7.0 gevent==26.9.0 eventlet==0.41.4
Build: venv/bin/pip install pyjks==20.0.0 pyopenssl==24.2.1
Build: venv/bin/pip download --no-deps --no-binary kazoo kazoo==2.11.0
Build: mkdir source && tar -xf kazoo-*.tar.gz -C source --strip-components 1
"""

import os

from judge import BUILT, HERE, judge, output

# With CI set, the tests would not ask the server for its version.
os.environ.pop("CI", None)
os.environ |= {"PATH": f"{HERE / 'bin'}:{os.environ['PATH']}", "ZOOKEEPER_VERSION": "3.9.0", "ZOOKEEPER_CLASSPATH": "none"}
os.environ["PYTHONPATH"] = str(BUILT / "source")

# One cluster serves all classes, which saves minutes. Each test has its own chroot anyway.
start = "import kazoo.testing, pytest; del kazoo.testing.KazooTestCase.tearDownClass; exit(pytest.main())"
pytest = [BUILT / "venv/bin/python", "-u", "-c", start, "--rootdir=.", "-p", "no:cacheprovider"]
# Kazoo's own options print logs and colours between a test's name and its result.
pytest += ["-o", "addopts=", "-o", "log_cli=false"]
directory = BUILT / "source/kazoo/tests"
judge(
    "kazoo",
    [line for line in output([*pytest, "--collect-only", "-q", "."], cwd=directory).splitlines() if ".py::" in line],
    lambda names: [*pytest, "-v", *names],
    r"(?P<name>\S+::\S+) (<- \S+ )?(?P<result>PASSED|FAILED|ERROR|SKIPPED)",
    cwd=directory,
)
