"""Lists and searches the threads of a namespace."""

import html
import json
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timezone
from typing import Any, Literal, NamedTuple, cast, get_args

from agentstate import CompactedError, StoredObject
from agentstate.adapters import waiting_threads

from ._connection import Connection, result
from ._expiry import time_of
from ._ids import summary_id
from ._json import well_formed
from ._readable_fields import metadata_tags
from ._summaries import BACKFILLED, CHECKPOINT, THREAD, active_at, check_format

ThreadStatus = Literal["idle", "unfinished", "waiting", "failed"]
Scalar = str | int | float | bool
_FIRST_PAGE_THREADS = 100
# The most results that the server returns. One thread can have many of them.
_MAX_HITS = 1_000
_HITS_PER_THREAD = 5
# The stored statuses of a thread whose node waits in `ask`: it has no result yet, and may have failed before.
_ASKING: tuple[ThreadStatus, ...] = ("unfinished", "failed")
_MARK = re.compile("</?mark>")


class MessagePreview(NamedTuple):
    """The role of a message, such as ``human``, ``ai`` or ``tool``, and the first 200 characters of its text."""

    role: str
    text: str


class ThreadSummary(NamedTuple):
    """The state of a thread after its last write."""

    thread_id: str
    status: ThreadStatus
    """``waiting``: a node has called ``interrupt``, or waits in ``ask``. ``failed``: a node has raised an error.
    ``unfinished``: nodes are running, or their run was cancelled or has died. ``idle``: all others."""
    updated_at: datetime
    expires_at: datetime | None
    steps: int
    size: int
    """The bytes of its latest state."""
    owner: str | None
    """The owner of the lease that fenced the last write."""
    last_message: MessagePreview | None
    metadata: dict[str, Scalar]
    """The strings, numbers and booleans in the metadata of its runs."""


class ThreadMatch(NamedTuple):
    """A thread, and a passage of its messages that has one of the words."""

    thread: ThreadSummary
    text: str


async def list_threads(
    connection: Connection,
    status: ThreadStatus | None,
    metadata: Mapping[str, Scalar] | None,
    active: tuple[datetime | None, datetime | None],
    limit: int,
) -> list[ThreadSummary]:
    query, (after, before) = _query_for(status, metadata or {}), active
    _check_limit(limit)
    if any(time and time.tzinfo is None for time in active):
        raise ValueError("the time has no time zone; use datetime.now(timezone.utc), for example")
    threads: list[ThreadSummary] = []

    async def take(summaries: Sequence[StoredObject]) -> bool:
        stored = [_summary_of(one) for one in summaries if "checkpoint_id" in one.body]
        # A thread whose status changes can be in two scans.
        listed = {thread.thread_id for thread in threads}
        for thread in await _with_status_of_runs(connection, stored):
            is_outside = (after and thread.updated_at <= after) or (before and thread.updated_at >= before)
            if not is_outside and status in (None, thread.status) and thread.thread_id not in listed:
                threads.append(thread)
        # A backfilled summary is newer than its thread's last write, so later pages can have more recent threads.
        threads[:] = sorted(threads, key=lambda thread: thread.updated_at, reverse=True)[:limit]
        floor = threads[-1].updated_at if len(threads) == limit else after
        return not (summaries and floor and time_of(summaries[-1].ts) <= floor)

    async def take_unchanged(past: Sequence[StoredObject]) -> bool:
        past = [one for one in past if "backfilled" not in one.tags]
        current = zip(past, await connection.get([one.id for one in past]), strict=True)
        return await take([summary for then, summary in current if summary and summary.commit_seq == then.commit_seq])

    page = min(limit, _FIRST_PAGE_THREADS)
    # A query of the past starts at that time, but has no indexes for the other conditions.
    if before and not status and not metadata:
        moment = before.astimezone(timezone.utc).isoformat()
        with suppress(CompactedError):
            await connection.scan({**query, "at": moment, "fields": []}, page, take_unchanged)
            await connection.scan({**query, "tags": BACKFILLED}, page, take)
            return threads
        threads.clear()
    await connection.scan(query, page, take)
    for asking in _ASKING if status == "waiting" else ():
        await connection.scan(_query_for(asking, metadata or {}), _FIRST_PAGE_THREADS, take)
    return threads


async def _with_status_of_runs(connection: Connection, threads: Sequence[ThreadSummary]) -> list[ThreadSummary]:
    waiting = await waiting_threads(connection.get, (one.thread_id for one in threads if one.status in _ASKING))
    return [one._replace(status="waiting") if one.thread_id in waiting else one for one in threads]


def _query_for(status: ThreadStatus | None, metadata: Mapping[str, Scalar]) -> dict[str, Any]:
    if status not in (None, *get_args(ThreadStatus)):
        raise ValueError(f"unknown status {status!r}; use 'idle', 'unfinished', 'waiting' or 'failed'")
    for name, value in metadata.items():
        if not isinstance(value, (str, int, float)):
            raise ValueError(f"metadata[{name!r}] must be a string, number or boolean, but is {value!r}")
    where = {f"$.metadata[{json.dumps(name)}]": value for name, value in metadata.items()}
    return {
        "type": THREAD,
        "order": "-commit_seq",
        "tags": {**metadata_tags(metadata), **({"status": status} if status else {})},
        **({"where": where, "allow_scan": True} if where else {}),
    }


async def search_threads(
    connection: Connection, words: str, limit: int, current_text: Callable[[str], Awaitable[str | None]]
) -> list[ThreadMatch]:
    """Earlier checkpoints also have edited and removed messages, and other branches, so each hit is verified."""
    _check_limit(limit)
    wanted = min(limit * _HITS_PER_THREAD, _MAX_HITS)
    texts: dict[str, str | None] = {}
    while True:
        passages, hits = await _passages(connection, words, wanted)
        matches: list[ThreadMatch] = []
        for id, summary in zip(passages, await connection.get([summary_id(id) for id in passages]), strict=True):
            if summary is None or summary.type != THREAD or len(matches) == limit:
                continue
            if id not in texts:
                text = None if summary.body.get("opaque") else await current_text(id)
                texts[id] = text and well_formed(text)
            if current := [one for one in passages[id] if (text := texts[id]) is None or one in text]:
                matches.append(ThreadMatch(_summary_of(summary), current[0]))
        if len(matches) == limit or hits < wanted or wanted == _MAX_HITS:
            threads = await _with_status_of_runs(connection, [match.thread for match in matches])
            return [ThreadMatch(thread, match.text) for thread, match in zip(threads, matches, strict=True)]
        wanted = min(wanted * _HITS_PER_THREAD, _MAX_HITS)


async def _passages(connection: Connection, words: str, limit: int) -> tuple[dict[str, list[str]], int]:
    """Returns the passages of each thread, the best first, and the number of hits."""
    options: Any = {"filter": {"type": CHECKPOINT}, "fields": ["thread_id", "text"], "highlight": True, "limit": limit}
    hits = await result(connection.namespace.search(words, consistency="linearizable", **options))
    passages: dict[str, list[str]] = {}
    for hit in hits:
        # A fragment can span several messages, of which only some remain.
        parts = [part for one in hit.highlights or () for part in (one, *one.split("\n")) if _MARK.search(part)]
        for part in parts:
            # Without search settings, the server also matches names and encoded data.
            if (passage := html.unescape(_MARK.sub("", part)).strip("… ")) in hit.object.body.get("text", ""):
                passages.setdefault(hit.object.body["thread_id"], []).append(passage)
    return passages, len(hits)


def _check_limit(limit: int) -> None:
    if not isinstance(limit, int) or limit < 1:
        raise ValueError(f"limit must be an integer of at least 1, but is {limit!r}")


def _summary_of(summary: StoredObject) -> ThreadSummary:
    check_format(summary)
    body, status = summary.body, summary.tags.get("status")
    return ThreadSummary(
        thread_id=body["thread_id"],
        status=cast(ThreadStatus, status) if status in get_args(ThreadStatus) else "idle",
        updated_at=time_of(active_at(summary)),
        expires_at=time_of(summary.expires_at) if summary.expires_at else None,
        steps=body.get("steps", 0),
        size=body.get("size", 0),
        owner=body.get("owner"),
        last_message=MessagePreview(**body["message"]) if body.get("message") else None,
        metadata=body.get("metadata", {}),
    )
