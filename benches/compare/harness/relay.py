"""A slow link between the WAN ports of servers."""

import asyncio
import contextlib
import socket
import threading
from collections.abc import Callable
from typing import Any

WAN_PORT = 8302


class Relay:
    """A slow link to the WAN ports of servers. It delays TCP and UDP by `delay` seconds each way, and counts them."""

    def __init__(self, stack: contextlib.ExitStack, routes: dict[str, str], delay: float) -> None:
        self.delay = delay
        self.tcp_bytes = self.udp_bytes = 0
        self.loop = asyncio.new_event_loop()
        self.sockets: list[socket.socket] = []
        # The loop itself has only weak references to them.
        self.streams: list[asyncio.StreamWriter] = []
        self.servers = [self.loop.run_until_complete(self.listen(*route)) for route in routes.items()]
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()
        stack.callback(self.close)

    def close(self) -> None:
        async def drain() -> None:
            for server in self.servers:
                server.close()
            for stream in self.streams:
                stream.transport.abort()
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)

        asyncio.run_coroutine_threadsafe(drain(), self.loop).result()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()
        for udp in self.sockets:
            udp.close()

    async def listen(self, front: str, back: str) -> asyncio.Server:
        # Each sender gets a socket of its own, so that an answer finds its way back.
        senders: dict[Any, socket.socket] = {}

        def forward(data: bytes, sender: Any) -> None:
            if sender not in senders:
                senders[sender] = self.udp((front, 0), lambda answer, _: public.sendto(answer, sender))
            senders[sender].sendto(data, (back, WAN_PORT))

        async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.suppress(OSError), contextlib.closing(writer):
                far_reader, far_writer = await asyncio.open_connection(back, WAN_PORT)
                self.streams += [writer, far_writer]
                with contextlib.closing(far_writer):
                    await asyncio.gather(self.pipe(reader, far_writer), self.pipe(far_reader, writer))

        public = self.udp((front, WAN_PORT), forward)
        return await asyncio.start_server(connect, front, WAN_PORT)

    def udp(self, address: tuple[str, int], deliver: Callable[[bytes, Any], object]) -> socket.socket:
        udp = socket.socket(type=socket.SOCK_DGRAM)
        self.sockets.append(udp)
        udp.bind(address)

        def receive() -> None:
            data, sender = udp.recvfrom(65536)
            self.udp_bytes += len(data)
            self.loop.call_later(self.delay, deliver, data, sender)

        self.loop.add_reader(udp, receive)
        return udp

    async def pipe(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Reading goes on while earlier bytes are under way. Otherwise their delays would add up.
        under_way: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

        async def read() -> None:
            with contextlib.suppress(OSError):
                while data := await reader.read(65536):
                    self.tcp_bytes += len(data)
                    under_way.put_nowait((self.loop.time() + self.delay, data))
            under_way.put_nowait((self.loop.time() + self.delay, b""))

        async def write() -> None:
            with contextlib.suppress(OSError):
                while True:
                    due, data = await under_way.get()
                    await asyncio.sleep(due - self.loop.time())
                    if not data or writer.is_closing():
                        return writer.write_eof()
                    writer.write(data)

        await asyncio.gather(read(), write())
