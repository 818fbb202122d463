"""Spring Cloud Consul reads a pushed folder, and refreshes a bean after a push, a published draft and a rollback.

Sources: jvm/spring
Build: mvn -q -B -f jvm/spring dependency:copy-dependencies -DoutputDirectory="$BUILT"
Build: javac -proc:none -cp "$BUILT/*" -d "$BUILT" jvm/spring/*.java
"""

from harness import send, wait_until
from loopback import Host, prepare

prepare()
host = Host("shop")
host.start_dev_agent()


def expect(step: str, text: str) -> None:
    wait_until(step, lambda: send("GET", f"http://{host.address}:8080/")[0].decode() == text)
    print(f"Spring has {text!r} after {step}")


host.write("source/application.yml", "greeting: hello\ndb:\n  pool: 1\n")
host.write("source/shop.properties", "db.pool=5\n")
host.run("quorate kv rule set -format=auto config/; quorate kv push source config/")
first = host.ask("/v1/folder/content/config/")["Revision"]
host.write(
    "application.properties",
    f"""server.address={host.address}
spring.main.cloud-platform=none
spring.application.name=shop
spring.config.import=consul:{host.address}:8500
spring.cloud.consul.config.format=files
spring.cloud.consul.config.watch.wait-time=1
""",
)
host.start('java -XX:TieredStopAtLevel=1 -cp "$BUILT:$BUILT/*" shop.Shop')
expect("its start", "hello 5")

host.write("source/shop.properties", "db.pool=10\n")
host.run("quorate kv push source config/")
expect("a push", "hello 10")

host.write("source/application.yml", "greeting: welcome\n")
host.run("quorate kv push -draft=greeting source config/; quorate kv draft publish config/ greeting")
expect("a published draft", "welcome 10")

host.run(f"quorate kv rollback -to={first} config/")
expect("a rollback", "hello 5")
