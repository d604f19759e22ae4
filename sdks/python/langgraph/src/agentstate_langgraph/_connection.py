"""Runs one implementation with either client.

The package is written as coroutines. With the synchronous client they never suspend, so they need no event loop.
"""

import asyncio
import concurrent.futures
import copy
import itertools
import threading
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, TypeVar, cast

from agentstate import AsyncClient, Client, Query, StoredObject
from agentstate.adapters import PerProcess, Threads, Turn, WriteOrder, Writer

T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, T]]

PAGE_OBJECTS = 1_000
THREADS = Threads()
_LOOP_CHECK_SECONDS = 0.5
_PUT_NUMBERS = itertools.count()


async def result(value: Awaitable[T] | T) -> T:
    """Returns the result of a call to either client."""
    return cast(T, await value if hasattr(value, "__await__") else value)


async def items(source: AsyncIterable[T] | Iterable[T]) -> list[T]:
    """Returns all items of a listing of either client."""
    return [item async for item in source] if hasattr(source, "__aiter__") else list(source)


class Connection:
    """One namespace. Reads are linearizable: a client with a session would miss the writes of other workers."""

    def __init__(self, client: Client | AsyncClient | str, namespace: str) -> None:
        self.client = Client(client) if isinstance(client, str) else client
        self._owns_client = isinstance(client, str)
        self.namespace = self.client.namespace(namespace)
        self.is_async = isinstance(client, AsyncClient)
        self.writer = Writer(self.client, namespace, "langgraph", blocks=True)
        # The first two loops that have used the client. A forked child inherits loops that only seem to run.
        self._loops: PerProcess[set[asyncio.AbstractEventLoop]] = PerProcess(set)
        self._note_loop()
        self.min_seq: int | None = None
        """While it is set, ``get`` and ``query`` need no quorum. A write clears it."""

    def of(self, namespace: str) -> "Connection":
        """Returns a connection to a namespace with the same client."""
        if namespace == self.namespace.name:
            return self
        other = copy.copy(self)
        other.namespace = self.client.namespace(namespace)
        other.writer = Writer(self.client, namespace, "langgraph", blocks=True)
        return other

    @property
    def _freshness(self) -> dict[str, Any]:
        return {"consistency": "linearizable"} if self.min_seq is None else {"min_seq": self.min_seq}

    def close(self) -> None:
        if self._owns_client and isinstance(self.client, Client):
            self.client.close()

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        """Runs the work of a synchronous method."""
        if self.is_async:
            return self._run_in_a_loop(work)
        try:
            work.send(None)
        except StopIteration as end:
            return cast(T, end.value)
        raise AssertionError("a call to the synchronous client was suspended")

    def _run_in_a_loop(self, work: Coroutine[Any, Any, T]) -> T:
        """Uses the loop of the program if it has only one, because its own HTTP client may be bound to that loop."""
        loops = list(self._loops.get())
        loop = loops[0] if len(loops) == 1 and loops[0].is_running() else None
        if (current := _running_loop()) and loop in (None, current):
            work.close()
            raise RuntimeError("an AsyncClient cannot run this synchronous call; use the async method, or a Client")
        future = asyncio.run_coroutine_threadsafe(work, loop or _SPARE_LOOP.get())
        while not future.done() and (loop is None or loop.is_running()):
            with suppress(concurrent.futures.TimeoutError, concurrent.futures.CancelledError):
                future.exception(_LOOP_CHECK_SECONDS)
        if future.cancelled() or not future.done():
            raise RuntimeError("the event loop of the AsyncClient ended during this call; repeat it, or use a Client")
        return future.result()

    def _note_loop(self) -> None:
        if self.is_async and (loop := _running_loop()) and len(loops := self._loops.get()) < 2:
            loops.add(loop)

    async def arun(self, work: Coroutine[Any, Any, T]) -> T:
        """Runs the work of an asynchronous method."""
        if not self.is_async:
            return await THREADS.run(self.run, work)
        self._note_loop()
        return await work

    def write(self, prefix: str, work: Work[T], *, is_put: bool = False) -> T:
        """Like ``run``, after the earlier writes to ids with a prefix. Puts run together, and can share a commit."""
        if self.is_async:
            return self.run(self.awrite(prefix, work, is_put=is_put))
        with self._turn(WriteOrder.of_threads(), prefix, is_put) as turn:
            return self._run_in_turn(turn, prefix, work)

    async def awrite(self, prefix: str, work: Work[T], *, is_put: bool = False) -> T:
        """Like ``write``. In a thread, the work outlasts a cancellation, and keeps its turn."""
        if self.is_async:
            with self._turn(WriteOrder.of_loop(), prefix, is_put) as turn:
                await turn.wait()
                return await self.arun(self._settled(prefix, work))
        turn = self._turn(WriteOrder.of_threads(), prefix, is_put)
        running: concurrent.futures.Future[T] = THREADS.start(self._run_in_turn, turn, prefix, work)
        running.add_done_callback(turn.end)
        return await asyncio.wrap_future(running)

    def _turn(self, order: WriteOrder, prefix: str, is_put: bool) -> Turn:
        return order.turn(self, [f"{prefix}{next(_PUT_NUMBERS)}"]) if is_put else order.turn(self, prefix=prefix)

    def _run_in_turn(self, turn: Turn, prefix: str, work: Work[T]) -> T:
        turn.block()
        return self.run(self._settled(prefix, work))

    async def _settled(self, prefix: str, work: Work[T]) -> T:
        await self.writer.settle(prefix)
        return await work()

    async def get(self, ids: Sequence[str]) -> Sequence[StoredObject | None]:
        return await result(self.namespace.get_many(ids, **self._freshness)) if ids else []

    async def query(self, query: Mapping[str, Any], limit: int = 2**53) -> list[StoredObject]:
        pages = self.namespace.query(cast(Query, query), limit=limit, page_size=PAGE_OBJECTS, **self._freshness)
        return await result(pages.all())

    async def count(self, filter: Mapping[str, Any]) -> int:
        return await result(self.namespace.count(cast(Query, filter), consistency="linearizable"))

    async def scan(
        self, query: Mapping[str, Any], page_objects: int, take: Callable[[Sequence[StoredObject]], Awaitable[bool]]
    ) -> None:
        """Passes pages to ``take`` while it returns true. They grow, because a caller that continues skips many."""
        position: dict[str, Any] = {"consistency": "linearizable"}
        while True:
            size = min(page_objects, PAGE_OBJECTS)
            pages = self.namespace.query(cast(Query, query), page_size=size, **position).pages()
            page = await anext(pages) if isinstance(pages, AsyncIterator) else next(pages)
            if not await take(page.items) or page.next_cursor is None:
                return
            # The server ends a page of large objects early; the next one only completes it.
            position["cursor"], page_objects = page.next_cursor, size - len(page.items) or size * 4


def _start_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="agentstate-langgraph", daemon=True).start()
    return loop


_SPARE_LOOP = PerProcess(_start_loop)


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None
