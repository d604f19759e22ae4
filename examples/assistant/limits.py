"""Two limits that all workers share. Each is one object, which a write changes only if no other one came between."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from typing import Any

import agentstate
from agentstate import Namespace, RunContext

TWO_DAYS_SECONDS = 172_800


def update(data: Namespace, object_id: str, change: Callable[[Any], Any]) -> Any:
    """Stores and returns ``change(body)``. A missing object has the body ``None``."""
    while True:
        [stored] = data.get_many([object_id])
        before = None if stored is None else stored.body
        body = change(before)
        if body == before:
            return body
        new = {"id": object_id, "body": body, "ttl_seconds": TWO_DAYS_SECONDS}
        try:
            if stored is None:
                return data.put(new, if_none_match="*").body
            return data.put(new, if_match=stored.commit_seq).body
        except agentstate.PreconditionFailedError:
            continue


def spend(run: RunContext, data: Namespace, step: str, *, cents: int, daily_cents: int) -> bool:
    """Reserves money before it is spent. Returns ``False`` if that would exceed the budget of this day in UTC."""

    def reserve(key: str) -> bool:
        # The key is the same after a crash, so a step reserves only once.
        def add(body: dict[str, int] | None) -> dict[str, int]:
            reserved = body or {}
            fits = sum(reserved.values()) + cents <= daily_cents
            return {**reserved, key: cents} if fits else reserved

        return key in update(data, f"limits/budget/{run.now().date()}", add)

    return bool(run.once(step, reserve))


def wait_for_turn(run: RunContext, data: Namespace, step: str, *, calls: int, seconds: float) -> None:
    """Returns at most ``calls`` times within any ``seconds``. A run that must wait uses no slot of its worker."""

    def take_turn(key: str) -> float:
        """Returns 0, or the seconds until the next turn is free."""
        now = run.now().timestamp()

        def add(body: dict[str, float] | None) -> dict[str, float]:
            recent = {holder: time for holder, time in (body or {}).items() if time + seconds > now}
            return {key: now, **recent} if len(recent) < calls else recent

        turns = update(data, "limits/rate", add)
        return 0 if key in turns else float(min(turns.values()) + seconds - now)

    for attempt in itertools.count():
        delay = run.once(f"{step}-{attempt}", take_turn)
        if delay == 0:
            return
        run.sleep(step, delay)
