"""Starts calls so that they gather in a known order, whatever the scheduler does."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any
from urllib.parse import quote

import pytest
from blocking import unwrapped

import agentstate
from agentstate._sharing import gathering as rules
from agentstate._answers import Request

Start = Callable[[Any], Any]
Outcome = tuple[Any, BaseException | None]
POLL_SECONDS = 0.001


@contextmanager
def busy(client: Any, ns: str) -> Iterator[Callable[[], int]]:
    """Makes calls gather as if requests were under way. Yields a function that counts the calls that have joined."""
    gathering = client._transport._sharing._gatherings.get()
    path = f"/v1/{quote(ns, safe='')}/objects/a"
    ops = ["get", "put"] * rules._REQUESTS_BEFORE_GATHERING
    senders = [rules.Member(Request("", path, {}, op=op)) for op in ops]
    joined: list[object] = []
    join = gathering.join

    def counting(*args: Any) -> Any:
        joined.append(group := join(*args))
        return group

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(rules, "_WAIT_PER_REQUEST", 600)
        patch.setattr(rules, "_MAX_WAIT", 600)
        patch.setattr(gathering, "join", counting)
        client._transport._sharing._under_way.append(None)
        assert all(gathering.start_alone(one) for one in senders)
        try:
            yield joined.__len__
        finally:
            client._transport._sharing._under_way.pop()
            for one in senders:
                gathering.leave(one)


def together(client: Any, ns: str, calls: Sequence[Start]) -> list[Outcome]:
    """Runs the calls concurrently with a ``Client`` or a blocking ``AsyncClient``. Returns the results and errors."""
    target = unwrapped(client)
    if isinstance(target, agentstate.Client):
        with ThreadPoolExecutor(len(calls)) as threads:
            done: Sequence[Any] = gathered_threads(target, ns, calls, threads)
    else:
        done = client._loop.run_until_complete(gathered_tasks(target, ns, calls))
        client._loop.run_until_complete(asyncio.wait(done))
    return [(None, one.exception()) if one.exception() else (one.result(), None) for one in done]


def gathered_threads(
    client: agentstate.Client, ns: str, calls: Sequence[Start], threads: ThreadPoolExecutor
) -> list[Future[Any]]:
    """Starts each call after the previous one has joined a group or has ended."""
    started: list[Future[Any]] = []
    with busy(client, ns) as joined:
        for call in calls:
            before = joined()
            started.append(threads.submit(call, client))
            while joined() == before and not started[-1].done():
                time.sleep(POLL_SECONDS)
    return started


async def gathered_tasks(client: agentstate.AsyncClient, ns: str, calls: Sequence[Start]) -> list[asyncio.Task[Any]]:
    """Like ``gathered_threads``. When it returns, the group has not been sent yet."""
    started: list[asyncio.Task[Any]] = []
    with busy(client, ns) as joined:
        for call in calls:
            before = joined()
            started.append(asyncio.ensure_future(call(client)))
            while joined() == before and not started[-1].done():
                await asyncio.wait(started[-1:], timeout=POLL_SECONDS)
    return started
