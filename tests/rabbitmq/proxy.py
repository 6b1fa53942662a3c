"""A TCP proxy in front of RabbitMQ that can reset connections or simulate a partition."""

import asyncio
import contextlib
import threading


class Proxy:
    """Listens on `port` of the target's host, which its certificate names. It runs in its own thread."""

    def __init__(self, host, target_port):
        self.host, self._target_port = host, target_port
        self._loop = asyncio.new_event_loop()
        self._open = asyncio.Event()
        self._open.set()
        self._writers = set()
        self._started = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()
        self._started.wait()

    def cut(self):
        """Reset all connections. New ones are still accepted."""
        self._call(self._cut)

    def hold(self):
        """Block traffic in both directions without closing connections."""
        self._call(self._open.clear)

    def release(self):
        """Resume blocked traffic."""
        self._call(self._open.set)

    def close(self):
        """Stop the proxy."""
        self._call(self._end.set)
        self._thread.join()

    def _call(self, callback):
        self._loop.call_soon_threadsafe(callback)

    def _cut(self):
        for writer in list(self._writers):
            writer.transport.abort()

    def _run(self):
        with contextlib.closing(self._loop):
            self._loop.run_until_complete(self._serve())

    async def _serve(self):
        self._end = asyncio.Event()
        server = await asyncio.start_server(self._join, self.host, 0)
        self.port = server.sockets[0].getsockname()[1]
        self._started.set()
        await self._end.wait()
        self._open.set()
        server.close()
        self._cut()
        pending = [task for task in asyncio.all_tasks() if task is not asyncio.current_task()]
        for task in pending:
            task.cancel()
        await asyncio.gather(*pending, return_exceptions=True)

    async def _join(self, reader, writer):
        try:
            far_reader, far_writer = await asyncio.open_connection(self.host, self._target_port)
        except OSError:
            writer.transport.abort()
            return
        self._writers |= {writer, far_writer}
        try:
            await asyncio.gather(self._pump(reader, far_writer), self._pump(far_reader, writer))
        finally:
            for stream in (writer, far_writer):
                self._writers.discard(stream)
                stream.transport.abort()

    async def _pump(self, reader, writer):
        with contextlib.suppress(OSError):
            while data := await reader.read(65536):
                await self._open.wait()
                writer.write(data)
                await writer.drain()
        writer.transport.abort()
