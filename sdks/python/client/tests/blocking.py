"""Wraps the asyncio client in a synchronous interface, so that one test covers both clients."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from types import AsyncGeneratorType, TracebackType
from typing import Any, cast

import agentstate

_WRAPPED = (
    agentstate.AsyncClaimed,
    agentstate.AsyncClient,
    agentstate.AsyncLease,
    agentstate.AsyncMirror,
    agentstate.AsyncNamespace,
    agentstate.AsyncPages,
    agentstate.AsyncRuns,
    agentstate.AsyncStream,
    agentstate.AsyncStreamReader,
    agentstate.AsyncTriggers,
    agentstate.AsyncWatch,
    AsyncGeneratorType,
)


class _Blocking:
    """Calls its target in an event loop and waits for the results."""

    def __init__(self, loop: asyncio.AbstractEventLoop, target: Any) -> None:
        self._loop = loop
        self._target = target

    def __getattr__(self, name: str) -> Any:
        member = getattr(self._target, name)
        return self._synchronous(member) if callable(member) else self._wrapped(member)

    def __iter__(self) -> Iterator[Any]:
        events = self._target.__aiter__()
        while True:
            try:
                yield self._synchronous(events.__anext__)()
            except StopAsyncIteration:
                return

    def __len__(self) -> int:
        return len(self._target)

    def __enter__(self) -> _Blocking:
        self._synchronous(self._target.__aenter__)()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._synchronous(self._target.__aexit__)(kind, error, trace)

    def _synchronous(self, function: Any) -> Any:
        def call(*args: Any, **options: Any) -> Any:
            async def in_loop() -> Any:
                # Some functions create tasks when they are called, which requires a running event loop.
                named = {name: unwrapped(value) for name, value in options.items()}
                result = function(*map(unwrapped, args), **named)
                return await result if inspect.isawaitable(result) else result

            result = self._loop.run_until_complete(in_loop())
            return self._wrapped(result)

        return call

    def _wrapped(self, value: Any) -> Any:
        if isinstance(value, list):
            return [self._wrapped(item) for item in value]
        return _Blocking(self._loop, value) if isinstance(value, _WRAPPED) else value


def unwrapped(value: Any) -> Any:
    """Returns the wrapped object of the asyncio client, or the value itself."""
    return value._target if isinstance(value, _Blocking) else value


@contextmanager
def blocking(client: agentstate.AsyncClient) -> Iterator[agentstate.Client]:
    """Wraps a client in the interface of the synchronous one, and closes it at the end."""
    loop = asyncio.new_event_loop()
    try:
        with _Blocking(loop, client) as wrapped:
            yield cast(agentstate.Client, wrapped)
        loop.run_until_complete(_cancel_tasks())
    finally:
        loop.close()


def either(kind: str, *args: Any, **options: Any) -> AbstractContextManager[agentstate.Client]:
    """Creates a ``Client`` or a wrapped ``AsyncClient``."""
    client = getattr(agentstate, kind)(*args, **options)
    return client if kind == "Client" else blocking(client)


async def _cancel_tasks() -> None:
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
