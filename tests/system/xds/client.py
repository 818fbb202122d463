"""A gRPC client for `tests/run xds`. It reads and prints the same lines as client.go."""

import sys
from functools import cache

import grpc


@cache
def channel(target: str) -> grpc.Channel:
    return grpc.insecure_channel(target)


def call(target: str, method: str, headers: list[str]) -> str:
    metadata = [tuple(header.split("=", 1)) for header in headers]
    try:
        return str(channel(target).unary_unary(method)(b"", timeout=30, metadata=metadata).decode())
    except grpc.RpcError as error:
        print(error, file=sys.stderr, flush=True)
        return f"error-{error.code().value[0]}"


for line in sys.stdin:
    target, method, count, *headers = line.split()
    print(*(call(target, method, headers) for _ in range(int(count))), flush=True)
