"""Append-only streams."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from typing_extensions import Self, Unpack

from .._answers import Answer, Request
from .._calls import fence_headers
from .._concurrency.per_loop import PerLoop
from .._concurrency.per_process import PerProcess
from .._concurrency.runtimes import complete, result_of
from .._concurrency.threads import THREADS
from .._retries.attempts import is_transient
from .._transport import AsyncTransport, Transport
from ..errors import AgentStateError, ApiError, CompactedError, ConflictError, ConnectionError, NotFoundError
from ..models import StreamInfo
from ..options import CreateStreamOptions, Fence, ForkStreamOptions, StreamReadOptions
from . import _core
from ._appends import Appends
from ._content import Kind
from ._core import Reading, info_of, stream_path
from ._files import Download, FileChecks, FileSource, check_end, chunks_of, opened, upload_start


class _Producer:
    """The appends of one process. With its parent's producer id, the server would drop a child's appends as repeats."""

    def __init__(self) -> None:
        self.appends: Appends | None = None
        self.preparing = threading.Lock()
        self.sending = threading.Lock()


class _AsyncProducer:
    """The appends of one event loop."""

    def __init__(self) -> None:
        self.appends: Appends | None = None
        self.preparing = asyncio.Lock()
        self.sender: asyncio.Task[None] | None = None


class _Reader:
    def __init__(
        self, transport: Transport | AsyncTransport, path: str, options: StreamReadOptions, kind: Kind | None = None
    ) -> None:
        self._transport = transport
        self._path = path
        self._options = options
        self._kind = kind
        self._reading = Reading(path, transport.settings.retry, options, kind)

    @property
    def offset(self) -> str:
        """The offset after the last chunk. Store it once the chunk is processed, and later continue from it."""
        return self._reading.offset

    def _resume(self) -> Reading:
        options: StreamReadOptions = {**self._options, "offset": self.offset}
        self._reading = Reading(self._path, self._transport.settings.retry, options, self._kind)
        return self._reading

    async def _next_chunks(self, reading: Reading) -> Iterable[Any]:
        """Returns none after a failure that the next call retries."""
        try:
            response: Answer = await result_of(self._transport.send(reading.request()))
        except Exception as error:
            await self._transport.runtime.sleep(reading.pause(error))
            return ()
        return reading.chunks(response)


class StreamReader(_Reader):
    """Yields the content of a stream: the values of a JSON stream, the text of a text stream, the bytes of any other.

    After a failure, it continues where it stopped. A second loop continues where the first one ended.
    """

    def __iter__(self) -> Iterator[Any]:
        reading = self._resume()
        while not reading.is_over:
            yield from complete(self._next_chunks(reading))


class Stream:
    """An append-only stream. Created by ``client.stream(ns, id)``, which sends no request. Threads can share it.

    A loop over it yields all content, then new content as it arrives, and ends when the stream is closed.

    ```python
    import agentstate
    client = agentstate.Client("http://127.0.0.1:8080")
    answer = client.stream("agent://demo", "answer-1").create(content_type="text/plain")
    answer.append_all(["Hello", ", ", "world"])
    answer.close()
    print("".join(answer))
    # Hello, world
    ```
    """

    def __init__(self, transport: Transport, ns: str, id: str, lease: Fence | None = None) -> None:
        self._transport = transport
        self._fence = fence_headers(lease)
        self._ns = ns
        self._path = stream_path(ns, id)
        self._producers = PerProcess(_Producer)
        self.id = id
        """The id of the stream."""

    def create(self, **options: Unpack[CreateStreamOptions]) -> Self:
        """Creates the stream, and returns this object.

        Does nothing if it exists, is open and has the same options.
        """
        response = self._transport.send(_core.create(self._path, options))
        content_type = response.headers.get("content-type", "")
        producer = self._producers.get()
        with producer.preparing:
            producer.appends = producer.appends or Appends(self._path, content_type, self._fence)
        return self

    def append(self, data: Any) -> None:
        """Appends data, and returns once it is durable on a quorum.

        Each append is applied once. Appends that other threads make while one is in progress share a request, in the
        order of the calls. If one fails, those that were waiting fail, too.
        """
        appends = self._writer()
        self._send_until(appends, appends.add(data))

    def append_all(self, source: Iterable[Any]) -> None:
        """Appends everything that a source yields, for example the tokens of a model.

        It doesn't wait for each part, and reads the source only as fast as the server accepts the data.
        """
        appends = self._writer()
        epoch = appends.epoch
        with ThreadPoolExecutor(1, "agentstate-stream") as sender:
            for data in source:
                appends.raise_if_failed(epoch)
                sender.submit(self._send_until, appends, appends.add(data))
                while (blocker := appends.blocker()) is not None:
                    blocker.exception()
        appends.raise_if_failed(epoch)

    def close(self, last: Any = None) -> None:
        """Closes the stream, optionally after a last append. Without one, it does nothing if the stream is closed."""
        if last is None and self._producers.get().appends is None:
            self._transport.send(Request("POST", self._path, {**self._fence, "stream-closed": "true"}))
            return
        appends = self._writer()
        self._send_until(appends, appends.close() if last is None else appends.add(last, True))

    def head(self) -> StreamInfo:
        """Returns the state of the stream. Raises ``NotFoundError`` if there is none."""
        try:
            return info_of(self._transport.send(Request("HEAD", self._path, {})))
        except ApiError as error:
            # The response to a HEAD has no body that describes the error.
            if not is_transient(error):
                self._transport.send(_core.page(self._path, {"offset": "now"}))
            raise

    def read(self, **options: Unpack[StreamReadOptions]) -> StreamReader:
        """Reads the stream from its beginning or from an offset."""
        return StreamReader(self._transport, self._path, options)

    def __iter__(self) -> Iterator[Any]:
        return iter(self.read())

    def fork(self, id: str, **options: Unpack[ForkStreamOptions]) -> Stream:
        """Creates a stream with the same content up to an offset.

        Both then continue independently, and share the content in storage.
        """
        fork = Stream(self._transport, self._ns, id)
        creation = _core.ForkCreation(self._path, self.head(), fork._path, options)
        copied = None if creation.copied is None else self._transport.send(creation.copied)
        self._transport.send(creation.request(copied))
        return fork

    def delete(self) -> None:
        """Deletes the stream. Does nothing if there is none."""
        try:
            self._transport.send(_core.delete(self._path))
        except (NotFoundError, CompactedError):
            pass  # The first of several attempts may have deleted it.
        # A stream that is created again may have another content type.
        self._producers.get().appends = None

    def put_file(self, source: FileSource, content_type: str = "application/octet-stream") -> None:
        """Stores a file as a closed stream, with its length and digest. Needs little memory, whatever the size.

        ``source`` is a path, or a file opened in binary mode that can seek. ``content_type`` can be any type except
        JSON. After a failure, call it again with the same file: it continues where it stopped. Two programs must not
        store the same file at once. To store data of unknown length without a digest, use ``append_all``.
        """
        with opened(source) as file:
            checks = FileChecks.of(file)
            full_type = checks.content_type(content_type)
            try:
                self.create(content_type=full_type)
            except ConflictError:
                pass  # A complete file is closed, so its configuration differs.
            start = upload_start(self.id, full_type, self.head())
            if start is None:
                return
            self.append_all(chunks_of(file, start))
        check_end(self.id, checks, self.head())
        self.close()

    def get_file(self, target: FileSource) -> None:
        """Writes a stored file to a path, once its length and digest are correct, or to a file opened in binary mode.

        After a failure, call it again: with a path, it continues with the part that it has received, which is next to
        the path. Raises an ``IntegrityError`` if the length or digest is wrong.
        """
        with Download(self.id, FileChecks.parse(self.head().content_type), target) as download:
            options: StreamReadOptions = {"offset": download.offset, "live": False}
            for chunk in StreamReader(self._transport, self._path, options, "bytes"):
                download.write(chunk)

    def _writer(self) -> Appends:
        """The content type decides how data is sent."""
        producer = self._producers.get()
        with producer.preparing:
            if producer.appends is None:
                producer.appends = Appends(self._path, self.head().content_type, self._fence)
            return producer.appends

    def _send_until(self, appends: Appends, done: Future[None]) -> None:
        """Sends requests until an append is done. One thread sends at a time, also the appends of the others."""
        with self._producers.get().sending:
            while not done.done():
                request = appends.next_request()
                assert request is not None, "an append that isn't done is in the queue"
                try:
                    self._transport.send(request)
                except AgentStateError as error:
                    appends.failed(error)
                except BaseException:
                    appends.failed(ConnectionError("the append was interrupted"))
                    raise
                else:
                    appends.succeeded()
        done.result()


class AsyncStreamReader(_Reader):
    """Yields the content of a stream: the values of a JSON stream, the text of a text stream, the bytes of any other.

    After a failure, it continues where it stopped. A second loop continues where the first one ended.
    """

    async def __aiter__(self) -> AsyncIterator[Any]:
        reading = self._resume()
        while not reading.is_over:
            for chunk in await self._next_chunks(reading):
                yield chunk


class AsyncStream:
    """An append-only stream. Created by ``client.stream(ns, id)``, which sends no request.

    A loop over it yields all content, then new content as it arrives, and ends when the stream is closed.
    """

    def __init__(self, transport: AsyncTransport, ns: str, id: str, lease: Fence | None = None) -> None:
        self._transport = transport
        self._fence = fence_headers(lease)
        self._ns = ns
        self._path = stream_path(ns, id)
        self._producers = PerLoop(_AsyncProducer)
        self.id = id
        """The id of the stream."""

    async def create(self, **options: Unpack[CreateStreamOptions]) -> Self:
        """Creates the stream, and returns this object.

        Does nothing if it exists, is open and has the same options.
        """
        response = await self._transport.send(_core.create(self._path, options))
        content_type = response.headers.get("content-type", "")
        producer = self._producers.get()
        producer.appends = producer.appends or Appends(self._path, content_type, self._fence)
        return self

    async def append(self, data: Any) -> None:
        """Appends data, and returns once it is durable on a quorum.

        Each append is applied once, in the order of the calls. Appends that are made while an earlier one is in
        progress share a request. If one fails, those after it that were waiting fail, too.
        """
        appends = await self._writer()
        await self._sent(appends, appends.add(data))

    async def append_all(self, source: AsyncIterable[Any] | Iterable[Any]) -> None:
        """Appends everything that a source yields, for example the tokens of a model.

        It doesn't wait for each part, and reads the source only as fast as the server accepts the data.
        """
        appends = await self._writer()
        epoch = appends.epoch
        last: Future[None] | None = None
        async for data in _async_iterator(source):
            appends.raise_if_failed(epoch)
            last = appends.add(data)
            self._start_sending(appends)
            while (blocker := appends.blocker()) is not None:
                await asyncio.wait([asyncio.wrap_future(blocker)])
        if last is not None:
            await self._sent(appends, last)
        appends.raise_if_failed(epoch)

    async def close(self, last: Any = None) -> None:
        """Closes the stream, optionally after a last append. Without one, it does nothing if the stream is closed."""
        if last is None and self._producers.get().appends is None:
            await self._transport.send(Request("POST", self._path, {**self._fence, "stream-closed": "true"}))
            return
        appends = await self._writer()
        await self._sent(appends, appends.close() if last is None else appends.add(last, True))

    async def head(self) -> StreamInfo:
        """Returns the state of the stream. Raises ``NotFoundError`` if there is none."""
        try:
            return info_of(await self._transport.send(Request("HEAD", self._path, {})))
        except ApiError as error:
            # The response to a HEAD has no body that describes the error.
            if not is_transient(error):
                await self._transport.send(_core.page(self._path, {"offset": "now"}))
            raise

    def read(self, **options: Unpack[StreamReadOptions]) -> AsyncStreamReader:
        """Reads the stream from its beginning or from an offset."""
        return AsyncStreamReader(self._transport, self._path, options)

    def __aiter__(self) -> AsyncIterator[Any]:
        return self.read().__aiter__()

    async def fork(self, id: str, **options: Unpack[ForkStreamOptions]) -> AsyncStream:
        """Creates a stream with the same content up to an offset.

        Both then continue independently, and share the content in storage.
        """
        fork = AsyncStream(self._transport, self._ns, id)
        creation = _core.ForkCreation(self._path, await self.head(), fork._path, options)
        copied: Answer | None = None
        if creation.copied is not None:
            copied = await self._transport.send(creation.copied)
        await self._transport.send(creation.request(copied))
        return fork

    async def delete(self) -> None:
        """Deletes the stream. Does nothing if there is none."""
        try:
            await self._transport.send(_core.delete(self._path))
        except (NotFoundError, CompactedError):
            pass  # The first of several attempts may have deleted it.
        # A stream that is created again may have another content type.
        self._producers.get().appends = None

    async def put_file(self, source: FileSource, content_type: str = "application/octet-stream") -> None:
        """Stores a file as a closed stream, with its length and digest. Needs little memory, whatever the size.

        ``source`` is a path, or a file opened in binary mode that can seek. ``content_type`` can be any type except
        JSON. After a failure, call it again with the same file: it continues where it stopped. Two programs must not
        store the same file at once. To store data of unknown length without a digest, use ``append_all``.
        """
        with opened(source) as file:
            checks = await THREADS.run(FileChecks.of, file)
            full_type = checks.content_type(content_type)
            try:
                await self.create(content_type=full_type)
            except ConflictError:
                pass  # A complete file is closed, so its configuration differs.
            start = upload_start(self.id, full_type, await self.head())
            if start is None:
                return
            await self.append_all(_in_thread(chunks_of(file, start)))
        check_end(self.id, checks, await self.head())
        await self.close()

    async def get_file(self, target: FileSource) -> None:
        """Writes a stored file to a path, once its length and digest are correct, or to a file opened in binary mode.

        After a failure, call it again: with a path, it continues with the part that it has received, which is next to
        the path. Raises an ``IntegrityError`` if the length or digest is wrong.
        """
        checks = FileChecks.parse((await self.head()).content_type)
        with await THREADS.run(Download, self.id, checks, target) as download:
            options: StreamReadOptions = {"offset": download.offset, "live": False}
            async for chunk in AsyncStreamReader(self._transport, self._path, options, "bytes"):
                await THREADS.run(download.write, chunk)

    async def _writer(self) -> Appends:
        """The content type decides how data is sent."""
        producer = self._producers.get()
        async with producer.preparing:
            if producer.appends is None:
                producer.appends = Appends(self._path, (await self.head()).content_type, self._fence)
            return producer.appends

    async def _sent(self, appends: Appends, done: Future[None]) -> None:
        self._start_sending(appends)
        await asyncio.wrap_future(done)

    def _start_sending(self, appends: Appends) -> None:
        producer = self._producers.get()
        if producer.sender is None or producer.sender.done():
            producer.sender = asyncio.create_task(self._send(appends))

    async def _send(self, appends: Appends) -> None:
        """Sends requests until no append waits. A cancelled call thus doesn't stop the appends of others."""
        while (request := appends.next_request()) is not None:
            try:
                await self._transport.send(request)
            except AgentStateError as error:
                appends.failed(error)
            except BaseException:
                appends.failed(ConnectionError("the append was interrupted"))
                raise
            else:
                appends.succeeded()


async def _async_iterator(source: AsyncIterable[Any] | Iterable[Any]) -> AsyncIterator[Any]:
    if isinstance(source, AsyncIterable):
        async for data in source:
            yield data
    else:
        for data in source:
            yield data


async def _in_thread(chunks: Iterator[bytes]) -> AsyncIterator[bytes]:
    """Reads a file without blocking the event loop."""
    while (chunk := await THREADS.run(next, chunks, None)) is not None:
        yield chunk
