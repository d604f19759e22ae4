"""The session that the SDK gets in a run."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from agents import TResponseInputItem

from ._session import AgentStateSession


class HeldSession:
    """Holds new items back until a checkpoint has them, because a repeated step would append them again."""

    def __init__(self, stored: AgentStateSession, lock: asyncio.Lock) -> None:
        self.stored = stored
        self.session_id = stored.session_id
        self.session_settings = stored.session_settings
        self.held: list[Any] = []
        self.provisional: dict[str, Any] | None = None
        """The ``id`` and the ``items`` of an unfinished step at the end of the stored session. ``lock`` guards it."""
        self._lock = lock

    async def withdraw(self) -> None:
        """Removes the provisional items. The caller holds the lock."""
        if self.provisional:
            id, items = self.provisional["id"], self.provisional["items"]
            # A crash may have preceded their append.
            await self.stored._add_once(id, items)
            await self.stored._remove_once(f"{id}/undo", items)
            self.provisional = None

    @asynccontextmanager
    async def settled(self) -> AsyncIterator[AgentStateSession]:
        """Yields the stored session, without provisional items."""
        async with self._lock:
            await self.withdraw()
            yield self.stored

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        async with self.settled() as stored:
            items = [*await stored.get_items(limit), *self.held]
        return items if limit is None else items[max(len(items) - limit, 0) :]

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        self.held += items

    async def pop_item(self) -> TResponseInputItem | None:
        async with self.settled() as stored:
            return self.held.pop() if self.held else await stored.pop_item()

    async def clear_session(self) -> None:
        self.held = []
        async with self.settled() as stored:
            await stored.clear_session()
