"""nginx and Traefik follow synced directories through a good push, a broken one, a deletion and a rollback.

The example in Python follows a third folder. One push changes all three.

Packages: nginx
Conda: traefik=3.7.1
"""

import json
import os
import urllib.error

from harness import send, wait_until
from loopback import Host, prepare

NGINX, TRAEFIK, BACKEND = 8001, 8002, 8003

prepare()
host = Host("web")
host.start_dev_agent()


def write_route(name: str, text: str) -> None:
    """Both programs answer /NAME with /TEXT. Traefik gets that from a backend that echoes its path."""
    host.write(f"source/nginx/routes/{name}.conf", f"location /{name} {{ return 200 /{text}; }}\n")
    route = {
        "routers": {name: {"rule": f"Path(`/{name}`)", "middlewares": [name], "service": name}},
        "middlewares": {name: {"replacePath": {"path": f"/{text}"}}},
        "services": {name: {"loadBalancer": {"servers": [{"url": f"http://127.0.0.1:{BACKEND}"}]}}},
    }
    host.write(f"source/traefik/{name}.yml", {"http": route})
    host.write(f"source/python/{name}.json", json.dumps(text))


def get(port: int, name: str) -> str:
    try:
        return send("GET", f"http://127.0.0.1:{port}/{name}")[0].decode().lstrip("/")
    except urllib.error.HTTPError as error:
        return str(error.code)


def expect(step: str, **routes: str) -> None:
    wait_until(step, lambda: all(get(port, name) == text for port in (NGINX, TRAEFIK) for name, text in routes.items()), 60)
    with open(host.log("python3")) as log:
        assert log.readlines()[-1].strip() == str({f"{name}.json": text for name, text in routes.items() if text != "404"})
    print(f"nginx, Traefik and the example are right after {step}")


def states() -> list[str]:
    return [one["State"] for one in host.ask("/v1/folder/rollout/edge/")["Hosts"]]


host.write(
    "source/nginx/nginx.conf",
    f"""pid {host.files}/nginx.pid; error_log stderr; daemon off; events {{}}
http {{
    access_log off;
    server {{ listen 127.0.0.1:{BACKEND}; return 200 $uri; }}
    server {{ listen 127.0.0.1:{NGINX}; include routes/*.conf; location / {{ return 404; }} }}
}}
""",
)
host.write(
    "traefik.yaml",
    {
        "global": {"checkNewVersion": False, "sendAnonymousUsage": False},
        "entryPoints": {"http": {"address": f"127.0.0.1:{TRAEFIK}"}},
        "providers": {"providersThrottleDuration": "100ms", "file": {"directory": "traefik", "watch": True}},
    },
)
# Traefik has no command that tests its files.
host.write("check-traefik", 'for file in "$QUORATE_SYNC_DIR"/*.yml; do python3 -m json.tool "$file" >/dev/null; done')
write_route("admin", "one")
write_route("shop", "one")
host.run("quorate kv push source edge/; quorate kv sync -once -host=nginx edge/nginx/ nginx")
nginx = host.start("nginx -c $PWD/nginx/nginx.conf")
wait_until("nginx", lambda: get(NGINX, "shop"))
host.start(
    "quorate kv sync -host=nginx -check='nginx -t -c $QUORATE_SYNC_DIR/nginx.conf' -revert edge/nginx/ nginx"
    " nginx -c $PWD/nginx/nginx.conf -s reload"
)
host.start("quorate kv sync -host=traefik -only-current -check='sh -e check-traefik' edge/traefik/ traefik")
host.start(f"python3 {os.path.abspath('../../../examples/follow-folder.py')} edge/python/ example")
host.run("quorate kv status -wait -hosts=3 edge/")
traefik = host.start("traefik --configFile=traefik.yaml")
expect("their start", admin="one", shop="one")

write_route("shop", "two")
assert "3 of 3 hosts" in host.run("quorate kv push -wait source edge/")
expect("a good push", admin="one", shop="two")
good = host.ask("/v1/folder/content/edge/")["Revision"]

for broken in ("nginx/routes/shop.conf", "traefik/shop.yml", "python/shop.json"):
    host.write(f"source/{broken}", "{ broken")
assert "exit 2" in host.run("quorate kv push -wait source edge/ || echo exit $?")
wait_until("three failures", lambda: states() == ["failed"] * 3)
for program in (nginx, traefik):
    program.terminate()
    program.wait()
host.start("nginx -c $PWD/nginx/nginx.conf")
host.start("traefik --configFile=traefik.yaml")
expect("a broken push and a restart", admin="one", shop="two")

write_route("shop", "three")
host.run("find source -name 'admin.*' -delete; quorate kv push -prune -wait source edge/")
expect("a deletion", admin="404", shop="three")

host.run(f"quorate kv rollback -to={good} -wait edge/")
expect("a rollback", admin="one", shop="two")
