"""The session that the SDK gets in a run."""

from __future__ import annotations

from typing import Any

from agents import TResponseInputItem

from ._session import AgentStateSession


class HeldSession:
    """Holds new items back until a checkpoint has them, because a repeated step would append them again."""

    def __init__(self, stored: AgentStateSession) -> None:
        self.stored = stored
        self.session_id = stored.session_id
        self.session_settings = stored.session_settings
        self.held: list[Any] = []

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        items = [*await self.stored.get_items(limit), *self.held]
        return items if limit is None else items[max(len(items) - limit, 0) :]

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        self.held += items

    async def pop_item(self) -> TResponseInputItem | None:
        return self.held.pop() if self.held else await self.stored.pop_item()

    async def clear_session(self) -> None:
        self.held = []
        await self.stored.clear_session()
