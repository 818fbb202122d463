"""A gRPC server that answers with its name: `backend.py NAME ADDRESS`.

It reports itself as unhealthy while the file `NAME.sick` exists. The method `Slow` takes three seconds, and `Flaky` fails
every second time.
"""

import itertools
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import grpc

NAME, ADDRESS = sys.argv[1:]
# A HealthCheckResponse with each status.
SERVING, NOT_SERVING = b"\x08\x01", b"\x08\x02"
flaky_calls = itertools.count()


def answer(method: str, _request: bytes, context: grpc.ServicerContext) -> bytes:
    if method == "/grpc.health.v1.Health/Check":
        return NOT_SERVING if Path(f"{NAME}.sick").exists() else SERVING
    if method.endswith("/Slow"):
        time.sleep(3)
    if method.endswith("/Flaky") and next(flaky_calls) % 2 == 0:
        context.abort(grpc.StatusCode.UNAVAILABLE, "try again")
    return NAME.encode()


class Handler(grpc.GenericRpcHandler):
    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        return grpc.unary_unary_rpc_method_handler(partial(answer, details.method))


server = grpc.server(ThreadPoolExecutor(32), handlers=[Handler()])
server.add_insecure_port(ADDRESS)
server.start()
server.wait_for_termination()
