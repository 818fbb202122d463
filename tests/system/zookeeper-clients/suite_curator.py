"""The tests of Curator's recipes. One class of curator-test starts their servers, and ours comes before it.

Sources: curator
Build: mvn -q -B -f curator dependency:copy-dependencies -DoutputDirectory="$BUILT"
Build: javac -cp "$BUILT/*" -d "$BUILT/classes" curator/*.java
"""

from judge import BUILT, HERE, WORK, judge, output

java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-ea", "-cp", f"{BUILT}/classes:{BUILT}/*"]
java += [f"-Djava.io.tmpdir={WORK}", f"-Dquorate.server={HERE / 'bin/zkServer.sh'}"]
java += ["-Djunit.jupiter.execution.timeout.default=5m", "Tests"]
judge(
    "curator",
    sorted(output([*java, "list"]).split()),
    lambda names: [*java, "run", *names],
    r"--- (?P<result>PASS|FAIL|SKIP): (?P<name>\S+)",
    # As in Curator's own build, because its tests have races.
    reruns=2,
)
