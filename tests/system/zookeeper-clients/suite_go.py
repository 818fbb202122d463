"""The tests of go-zookeeper. They start servers with the zkServer.sh in ZOOKEEPER_BIN_PATH.

Build: cd "$BUILT" && go mod init suite && go get github.com/go-zookeeper/zk@v1.0.4
Build: go test -vet=off -c -o tests github.com/go-zookeeper/zk
"""

import os

from judge import BUILT, HERE, judge, output

os.environ |= {"ZOOKEEPER_BIN_PATH": str(HERE / "bin"), "ZK_VERSION": "3.9.0"}
judge(
    "go",
    # The other tests need no server.
    output([BUILT / "tests", "-test.list=^TestIntegration_"]).split(),
    lambda names: [BUILT / "tests", "-test.v", "-test.timeout=20m", f"-test.run=^({'|'.join(names)})$"],
    r"--- (?P<result>PASS|FAIL|SKIP): (?P<name>\S+)",
)
