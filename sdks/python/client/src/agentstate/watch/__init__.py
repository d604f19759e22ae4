"""Watches on a namespace, which reconnect as needed."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Generator, Iterator
from types import TracebackType

from .._carriers.open_streams import OpenStream
from .._concurrency.per_loop import PerLoop
from .._concurrency.per_process import PerProcess
from .._token_failures import is_call_failure
from .._transport import AsyncTransport, Transport
from ..errors import ConnectionError
from ..models import LeaveEvent, WatchEvent
from ..options import WatchOptions
from ._core import Copy, WatchCore, with_version
from ._event_stream import EventStreamParser


class Watch:
    """Yields every change once and in order, until it is closed.

    It reads only on demand: a slow loop slows down the node instead of filling memory. A forked child continues
    over a connection of its own.
    """

    def __init__(self, transport: Transport, ns: str, options: WatchOptions, copy: Copy | None = None) -> None:
        self._transport = transport
        self._core = WatchCore(ns, options, transport.settings.retry, copy)
        self._is_closed = False
        self._wake = PerProcess(threading.Event)
        self._stream: OpenStream | None = None
        self._events = PerProcess(self._run)

    def __iter__(self) -> Iterator[WatchEvent]:
        return self

    def __next__(self) -> WatchEvent:
        return next(self._events.get())

    def __enter__(self) -> Watch:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Ends the watch. Another thread that loops over it leaves the loop without an error."""
        self._is_closed = True
        self._wake.get().set()
        stream = self._stream
        if stream is not None:
            stream.interrupt()
        try:
            self._events.get().close()
        except ValueError:
            pass  # Another thread is still in the loop and leaves it now.

    def _run(self) -> Generator[WatchEvent, None, None]:
        core = self._core
        try:
            while not self._is_closed:
                resync = core.resync()
                if resync is not None:
                    yield resync
                try:
                    yield from self._connection()
                except Exception as error:
                    if self._is_closed and is_call_failure(error):
                        return
                    core.handle_error(error)
                self._wake.get().wait(core.pause())
        finally:
            core.writer.flush()

    def _connection(self) -> Generator[WatchEvent, None, None]:
        core = self._core
        self._stream = stream = self._transport.open(core.request(), core.silence)
        try:
            core.connected(stream.content_type)
            parser = EventStreamParser(core.max_event_bytes)
            for chunk in stream.chunks():
                for streamed in parser.push(chunk):
                    for event, position in core.process(streamed):
                        if event is not None:
                            yield self._completed(event) if isinstance(event, LeaveEvent) else event
                        if position is not None:
                            core.writer.processed(position)
                        if self._is_closed:
                            return
        except ConnectionError:
            stream.avoid_node()
            raise
        finally:
            self._stream = None
            stream.close()

    def _completed(self, event: LeaveEvent) -> LeaveEvent:
        failures = 0
        while (call := self._core.lookup(event)) is not None:
            try:
                return with_version(event, self._transport.run(call))
            except Exception as error:
                if not is_call_failure(error):
                    raise
                failures += 1
                pause = self._core.lookup_failed(error, failures)
                if pause is None:
                    break
                if self._wake.get().wait(pause):
                    raise
        return event


class AsyncWatch:
    """Yields every change once and in order, until it is closed. A later event loop continues where it stopped."""

    def __init__(self, transport: AsyncTransport, ns: str, options: WatchOptions, copy: Copy | None = None) -> None:
        self._transport = transport
        self._core = WatchCore(ns, options, transport.settings.retry, copy)
        self._is_closed = False
        self._events = PerLoop(self._run)

    def __aiter__(self) -> AsyncIterator[WatchEvent]:
        return self

    async def __anext__(self) -> WatchEvent:
        return await self._events.get().__anext__()

    async def __aenter__(self) -> AsyncWatch:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Ends the watch. To stop a task that waits for the next event, cancel that task."""
        self._is_closed = True
        await self._events.get().aclose()

    async def _run(self) -> AsyncGenerator[WatchEvent, None]:
        core = self._core
        try:
            while not self._is_closed:
                resync = core.resync()
                if resync is not None:
                    yield resync
                try:
                    stream = await self._transport.open(core.request(), core.silence)
                    try:
                        core.connected(stream.content_type)
                        parser = EventStreamParser(core.max_event_bytes)
                        async for chunk in stream.chunks():
                            for streamed in parser.push(chunk):
                                for event, position in core.process(streamed):
                                    if event is not None:
                                        yield await self._completed(event) if isinstance(event, LeaveEvent) else event
                                    if position is not None:
                                        core.writer.processed(position)
                    except ConnectionError:
                        stream.avoid_node()
                        raise
                    finally:
                        await stream.close()
                except Exception as error:
                    core.handle_error(error)
                await asyncio.sleep(core.pause())
        finally:
            core.writer.flush()

    async def _completed(self, event: LeaveEvent) -> LeaveEvent:
        failures = 0
        while (call := self._core.lookup(event)) is not None:
            try:
                return with_version(event, await self._transport.run(call))
            except Exception as error:
                if not is_call_failure(error):
                    raise
                failures += 1
                pause = self._core.lookup_failed(error, failures)
                if pause is None:
                    break
                await asyncio.sleep(pause)
        return event
