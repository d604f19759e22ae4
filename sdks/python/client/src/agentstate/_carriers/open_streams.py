"""The open response of a watch, or of the events of a run."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from typing import Any, NamedTuple, cast

import httpx2

from .._concurrency.per_process import current_process, keep_in_children
from .._concurrency.runtimes import Runtime, complete
from .._concurrency.signals import raise_if_from_signal
from .._concurrency.waits import Wait
from ..errors import ConnectionError
from .direct_stream import DirectStream
from .sockets import shut_down


class Opened(NamedTuple):
    """A successful response whose body is unread."""

    response: httpx2.Response | DirectStream
    avoid_node: Callable[[], None]
    guard: Callable[[Callable[[Wait], Awaitable[bytes | None]]], Coroutine[Any, Any, bytes | None]] | None
    """Ends a read when the node becomes silent; ``None`` if there is no other endpoint."""


class OpenStream:
    """An open stream. A forked child shares its socket, and therefore neither interrupts nor closes it."""

    def __init__(self, opened: Opened) -> None:
        self._response = response = cast(httpx2.Response, opened.response)
        self._guard = opened.guard
        self.avoid_node = opened.avoid_node
        """Makes the next connection try other nodes first."""
        self.status = response.status_code
        self.content_type: str = response.headers.get("content-type", "")
        self._chunks = response.iter_bytes()
        self._process = current_process()
        keep_in_children(self)

    def chunks(self) -> Iterator[bytes]:
        """Yields the received bytes. Raises ``ConnectionError`` when the stream ends, even without an error."""

        async def read(wait: Wait) -> bytes | None:
            wait.on_end(self.interrupt)
            return next(self._chunks, None)

        guard = self._guard
        try:
            # `yield from` would close the connection together with this generator, in any process.
            while (chunk := complete(guard(read)) if guard else next(self._chunks, None)) is not None:
                yield chunk
        except (httpx2.HTTPError, httpx2.StreamError, OSError) as error:
            raise _failure(error) from error
        raise ConnectionError("the node closed the watch connection")

    def interrupt(self) -> None:
        """Wakes a thread that reads the stream."""
        if self._process != current_process():
            return
        network = self._response.extensions.get("network_stream")
        raw = network.get_extra_info("socket") if network is not None else None
        if raw is not None:
            shut_down(raw)

    def close(self) -> None:
        """Closes the stream and frees its connection."""
        if self._process == current_process():
            self._response.close()


class AsyncOpenStream:
    """An open stream."""

    def __init__(self, opened: Opened, runtime: Runtime) -> None:
        self._runtime = runtime
        self._response = response = opened.response
        self._guard = opened.guard
        self.avoid_node = opened.avoid_node
        """Makes the next connection try other nodes first."""
        self.status = response.status_code
        self.content_type: str = response.headers.get("content-type", "")

    async def chunks(self) -> AsyncIterator[bytes]:
        """Yields the received bytes. Raises ``ConnectionError`` when the stream ends, even without an error."""
        chunks, guard = self._response.aiter_bytes(), self._guard

        async def next_chunk() -> bytes | None:
            return await anext(chunks, None)

        def read(wait: Wait) -> Awaitable[bytes | None]:
            return self._runtime.during(wait, next_chunk())

        try:
            while (chunk := await (guard(read) if guard else next_chunk())) is not None:
                yield chunk
        except (httpx2.HTTPError, httpx2.StreamError, OSError) as error:
            raise _failure(error) from error
        raise ConnectionError("the node closed the watch connection")

    async def close(self) -> None:
        """Closes the stream and frees its connection."""
        await self._response.aclose()


def _failure(error: Exception) -> ConnectionError:
    raise_if_from_signal(error)
    if isinstance(error, (httpx2.TimeoutException, TimeoutError)):
        return ConnectionError("no data on the watch connection for too long")
    return ConnectionError("the watch connection failed")
