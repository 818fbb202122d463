"""One connection to the guest's agent."""

import http.client
from pathlib import Path

ADMIN_ENV = Path("/var/lib/quorate/admin.env")


def admin_token() -> str:
    return ADMIN_ENV.read_text().split("CONSUL_HTTP_TOKEN=")[1].split()[0].strip("'\"")


class Client:
    def __init__(self, token: str) -> None:
        self.connection, self.headers = http.client.HTTPConnection("127.0.0.1", 8500), {"X-Consul-Token": token}

    def attempt(self, method: str, path: str, body: bytes | None = None) -> tuple[int, bytes]:
        self.connection.request(method, f"/v1/{path}", body, self.headers)
        response = self.connection.getresponse()
        return response.status, response.read()

    def call(self, method: str, path: str, body: bytes | None = None) -> bytes:
        status, response = self.attempt(method, path, body)
        assert status == 200, (method, path, status, response)
        return response
