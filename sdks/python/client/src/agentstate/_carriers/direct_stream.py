"""An endless response on a direct connection. Each read needs a fraction of the CPU time of httpx2; see ADR 0180."""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator, Mapping

from .._answers import Answer
from .connections import AsyncConnection
from .messages import ResponseReader

# Above this, a slow program slows down the node instead of filling memory.
_BUFFER_BYTES = 256 * 1024


class DirectStream(asyncio.Protocol):
    """Has the members of an httpx2 response that ``AsyncOpenStream`` uses. Its methods raise ``OSError``."""

    status_code: int
    headers: Mapping[str, str]

    def __init__(self, connection: AsyncConnection, silence: float) -> None:
        self._loop = asyncio.get_running_loop()
        self._silence = silence
        self._reader = ResponseReader("GET", sys.maxsize)
        self._complete: Answer | None = None
        self._error: Exception | None = None
        self._unread_bytes = 0
        self._waiter: asyncio.Future[None] | None = None
        self._transport = connection.hand_over(self)

    async def request(self, message: bytes) -> Answer:
        """Returns the response. Its body is unread if it has a 2xx status."""
        self._transport.write(message)
        while (head := self._complete or self._reader.head_of_success) is None:
            await self._receive()
        self.status_code, self.headers = head.status, head.headers
        return head

    async def aiter_bytes(self) -> AsyncIterator[bytes]:
        while self._complete is None:
            if content := self._reader.take_body():
                yield content
            else:
                await self._receive()
        yield self._complete.content

    async def aclose(self) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            self._transport.abort()

    def data_received(self, data: bytes) -> None:
        if self._complete or self._error:
            return
        try:
            self._complete = self._reader.feed(data)
        except Exception as error:
            self._error = error
        self._unread_bytes += len(data)
        if self._unread_bytes > _BUFFER_BYTES:
            self._transport.pause_reading()
        self._wake()

    def connection_lost(self, error: Exception | None) -> None:
        if error is None:
            self.data_received(b"")
        else:
            self._wake(error)

    async def _receive(self) -> None:
        if self._error:
            raise self._error
        if self._unread_bytes > _BUFFER_BYTES:
            self._transport.resume_reading()
        self._unread_bytes = 0
        self._waiter = self._loop.create_future()
        timer = self._loop.call_later(self._silence, self._on_silence)
        try:
            await self._waiter
        finally:
            timer.cancel()

    def _on_silence(self) -> None:
        if self._waiter and not self._waiter.done():
            self._wake(TimeoutError())

    def _wake(self, error: Exception | None = None) -> None:
        self._error = self._error or error
        if self._waiter and not self._waiter.done():
            self._waiter.set_result(None)
