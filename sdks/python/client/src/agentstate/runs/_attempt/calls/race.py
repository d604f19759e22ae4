"""Runs the branches of ``race``, and closes the waits of those that lose."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Future
from functools import partial
from typing import Any

from ...._concurrency.runtimes import result_of
from ....errors import ConfigurationError
from ..._jobs import Flag, Job
from ..parts import Parts
from ..scopes import Branch, Scope
from ..unread_errors import UnreadErrors

Competitor = Awaitable[Any] | Callable[[], Any]


async def race(is_async: bool, parts: Parts, competitors: Sequence[Competitor], unread: UnreadErrors) -> Any:
    if not competitors or not all(
        callable(given) or (is_async and isinstance(given, Awaitable)) for given in competitors
    ):
        raise ConfigurationError("race needs one or more functions; in an event loop, it also takes coroutines")
    driver = parts.driver
    branches = [Branch() for _ in competitors]
    first = Future[Any]()
    decided = Flag()

    def decide(winner: Branch, settle: Callable[[Any], None], outcome: Any) -> None:
        if not first.done():
            settle(outcome)
            driver.close_branches(
                [branch for branch in branches if branch is not winner], has_winner=first.exception() is None
            )
            decided.set()

    async def compete(competitor: Competitor, branch: Branch) -> None:
        scope = Scope(branch=branch)
        if is_async and (task := asyncio.current_task()):
            scope.cancel = lambda: task.get_loop().call_soon_threadsafe(task.cancel)
        with driver.scopes.within(scope):
            try:
                value = await result_of(competitor() if callable(competitor) else competitor)
                driver.decide(branch, competitor, partial(decide, branch, first.set_result, value))
            except BaseException as error:
                driver.decide(branch, competitor, partial(decide, branch, first.set_exception, error))
                if isinstance(error, Exception):
                    await decided.wait(is_async)
                    if branch.has_lost:
                        unread.report(error)

    jobs = [Job(is_async, compete(*pair)) for pair in zip(competitors, branches, strict=True)]
    try:
        await decided.wait(is_async)
    except asyncio.CancelledError:
        first.cancel()
        decided.set()
        for job in jobs:
            job.cancel()
        for job in jobs:
            await job.ended.wait(is_async)
        raise
    # A task has begun outside its branch, so only its cancellation closes its waits.
    for competitor in competitors:
        if isinstance(competitor, asyncio.Future):
            competitor.cancel()
    if first.exception():
        unread.watch_task()
    return first.result()
