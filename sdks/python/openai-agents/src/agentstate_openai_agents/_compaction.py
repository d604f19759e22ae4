"""Reads the items that ``OpenAIResponsesCompactionSession`` replaces in a session that has a ``limit``."""

from __future__ import annotations

import json
from typing import NamedTuple

from agents import TResponseInputItem
from agentstate.session_log import SessionLog


class Suffix(NamedTuple):
    """The latest items of a log."""

    items: list[TResponseInputItem]
    keep: int
    """The number of chunks that have none of them."""
    rest: list[TResponseInputItem]
    """The earlier items of their first chunk."""


async def read_suffix(log: SessionLog, count: int) -> Suffix:
    """Reads up to ``count`` items. No chunk is empty, so as many chunks are enough."""
    items: list[TResponseInputItem] = []
    keep = log.length
    for text in reversed(await log.read(max(log.length - count, 0))):
        if len(items) >= count:
            break
        items[:0] = json.loads(text)
        keep -= 1
    start = max(len(items) - count, 0)
    return Suffix(items[start:], keep, items[:start])
