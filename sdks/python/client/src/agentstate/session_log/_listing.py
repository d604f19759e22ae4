"""Lists and searches the sessions of a namespace."""

from __future__ import annotations

import html
import json
import re
from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple, cast, get_args

from .._frameworks.waiting_threads import waiting_threads
from ..async_client import AsyncClient
from ..client import Client
from ..models import Filter, Query, StoredObject
from ..search import SearchHit
from ._log import CHUNK, HEAD, OWNER, check_format
from ._objects import Objects, time_of
from ._texts import Message, SessionStatus, segment

# The most results that the server returns. One session can have many of them.
_MAX_HITS = 1_000
# A short list can have to read many backfilled heads.
_PAGE_HEADS = 100
_HITS_PER_SESSION = 5
_SEARCHED_ID = re.compile(r"(.+/)(?:log/([^/]+)/chunk/(\d+)|head)")
_MARK = re.compile("</?mark>")


class SessionSummary(NamedTuple):
    """The state of a session after its last write."""

    session_id: str
    """The id that the adapter received."""
    prefix: str
    """The beginning of the ids of its main log."""
    status: SessionStatus
    """``waiting`` for an approval or other input, ``failed``, or ``idle``, also during a run."""
    updated_at: datetime
    """The server's time of the last write."""
    expires_at: datetime | None
    """``None`` if it doesn't expire."""
    steps: int
    """The number of stored appends."""
    size: int
    """The bytes of its items as JSON."""
    owner: str | None
    """The user or scope, from the framework or the application."""
    last_message: Message | None
    """The last item with a text."""
    title: str | None = None
    """The title that the application has set."""
    cursor: str = ""
    """As the argument ``cursor`` of a list, it selects the sessions after this one."""


class SessionMatch(NamedTuple):
    """A result of ``search_sessions``."""

    session: SessionSummary
    """The session that has one of the words."""
    text: str
    """The passage with that word."""


async def list_sessions(
    client: Client | AsyncClient,
    namespace: str,
    *,
    owner: str | None = None,
    words: str | None = None,
    cursor: str | None = None,
    status: SessionStatus | None = None,
    active_after: datetime | None = None,
    active_before: datetime | None = None,
    limit: int = 100,
) -> list[SessionSummary]:
    """Lists sessions, the one with the latest write first. The two times limit the time of that write.

    With ``words``, it lists only the sessions that ``search_sessions`` finds. ``cursor`` is that of the last session
    of the previous page.
    """
    if cursor is not None and not re.match("[0-9]{32}", cursor):
        raise ValueError("the cursor is invalid; pass that of a listed session")
    _check_limit(limit)
    if status is not None and status not in get_args(SessionStatus):
        raise ValueError(f"unknown status {status!r}; use 'idle', 'waiting' or 'failed'")
    if any(time and time.tzinfo is None for time in (active_after, active_before)):
        raise ValueError("the time has no time zone; use datetime.now(timezone.utc), for example")
    sessions: list[SessionSummary] = []

    def add(session: SessionSummary) -> None:
        time = session.updated_at
        is_outside = (active_after and time <= active_after) or (active_before and time >= active_before)
        if not is_outside and status in (None, session.status) and (cursor is None or session.cursor < cursor):
            at = len(sessions)
            while at > 0 and sessions[at - 1].cursor < session.cursor:
                at -= 1
            sessions.insert(at, session)
            del sessions[limit:]

    if words is not None:
        for match in await search_sessions(client, namespace, words, owner=owner, limit=_MAX_HITS):
            add(match.session)
        return sessions
    objects = Objects(client, namespace)
    # A head lacks the tag while its run waits. An owner has few sessions to read, and a namespace has few waiting runs.
    reads_all_of_owner = status == "waiting" and owner is not None
    tags = {**_owner_tag(owner), **({"status": status} if status and not reads_all_of_owner else {})}
    query: Query = {"type": HEAD, "order": "-commit_seq", "tags": tags}
    page_size = _MAX_HITS if active_before or cursor else max(limit + 1, _PAGE_HEADS)
    async for heads in objects.pages(query, page_size):
        for session in await _with_status_of_runs(objects, [_summary_of(head) for head in heads]):
            add(session)
        # A backfilled head is newer than its session's last write, so more recent sessions can follow it.
        floor = sessions[-1].updated_at if len(sessions) == limit else active_after
        if floor and heads and time_of(heads[-1].ts) < floor:
            break
    if status == "waiting" and not reads_all_of_owner:
        listed = {session.prefix for session in sessions}
        for session in await _sessions_of_waiting_runs(objects):
            if session.prefix not in listed:
                add(session)
    return sessions


def _prefixes_of(thread: str) -> tuple[str, ...]:
    """The adapters that serve runs store the session of a thread under one of these prefixes."""
    return f"{segment(thread)}/", f"chat/{segment(thread)}/"


async def _with_status_of_runs(objects: Objects, sessions: Sequence[SessionSummary]) -> list[SessionSummary]:
    def may_wait(session: SessionSummary) -> bool:
        return session.status != "waiting" and session.prefix in _prefixes_of(session.session_id)

    waiting = await waiting_threads(objects.get, (one.session_id for one in sessions if may_wait(one)))
    return [one._replace(status="waiting") if one.session_id in waiting and may_wait(one) else one for one in sessions]


async def _sessions_of_waiting_runs(objects: Objects) -> list[SessionSummary]:
    where = {"$.questions[0]": {"exists": True}}
    threads: set[str] = set()
    # A run with an open question is running or queued while another of its branches has work.
    for status in ("waiting", "running", "queued"):
        query: Query = {
            "type": "runs.run",
            "tags": {"status": status},
            "where": where,
            "allow_scan": True,
            "fields": [],
        }
        threads.update(run.tags["thread"] for run in await objects.query(query))
    ids = [f"{prefix}head" for thread in threads for prefix in _prefixes_of(thread)]
    heads = await objects.get(ids) if ids else []
    return [_summary_of(head)._replace(status="waiting") for head in heads if head and head.type == HEAD]


async def search_sessions(
    client: Client | AsyncClient, namespace: str, words: str, *, owner: str | None = None, limit: int = 10
) -> list[SessionMatch]:
    """Returns the sessions whose messages best match the words, the best first."""
    _check_limit(limit)
    objects, wanted, tags = Objects(client, namespace), limit, _owner_tag(owner)
    while True:
        wanted = min(wanted * _HITS_PER_SESSION, _MAX_HITS)
        hits = await _search(objects, words, {"tags": tags} if tags else {"type": CHUNK}, wanted)
        found = [(_SEARCHED_ID.fullmatch(hit.object.id), _passage(hit)) for hit in hits]
        passages = [(id, text) for id, text in found if id and text]
        matches: dict[str, SessionMatch] = {}
        for (id, text), head in zip(passages, await objects.get([f"{id[1]}head" for id, _ in passages]), strict=True):
            if head is None or head.type != HEAD or not tags.items() <= head.tags.items():
                continue
            if id[2] is None or (head.body["generation"] == id[2] and int(id[3]) < head.body["length"]):
                matches.setdefault(head.id, SessionMatch(_summary_of(head), text))
        if len(matches) >= limit or len(hits) < wanted or wanted == _MAX_HITS:
            best = list(matches.values())[:limit]
            sessions = await _with_status_of_runs(objects, [match.session for match in best])
            return [SessionMatch(session, match.text) for session, match in zip(sessions, best, strict=True)]


async def _search(objects: Objects, words: str, filter: Filter, limit: int) -> list[SearchHit]:
    return await objects.call(
        lambda ns: ns.search(
            words, filter=filter, fields=["words"], highlight=True, limit=limit, consistency="linearizable"
        )
    )


def _passage(hit: SearchHit) -> str | None:
    """Without search settings, the server also matches the JSON of the items."""
    passages = (html.unescape(_MARK.sub("", fragment)).strip("… ") for fragment in hit.highlights or ())
    return next((passage for passage in passages if passage in hit.object.body.get("words", "")), None)


def _owner_tag(owner: str | None) -> dict[str, str]:
    if owner == "":
        raise ValueError("the owner is empty; pass a name, or omit the argument")
    return {} if owner is None else {OWNER: segment(owner)}


def _check_limit(limit: int) -> None:
    if not isinstance(limit, int) or limit < 1:
        raise ValueError(f"limit must be an integer of at least 1, but is {limit!r}")


def active_at(head: StoredObject) -> datetime:
    """Returns the time of the last write to a log, apart from a backfill."""
    return time_of(head.tags.get("active_at", head.ts) if head.body["format"] == 1 else head.ts)


def _summary_of(head: StoredObject) -> SessionSummary:
    check_format(head)
    body, prefix = head.body, head.id.removesuffix("head")
    return SessionSummary(
        session_id=json.loads(body["name"]),
        prefix=prefix,
        status=cast(SessionStatus, head.tags["status"]),
        updated_at=active_at(head),
        expires_at=time_of(head.expires_at) if head.expires_at else None,
        steps=body["steps"],
        size=body["size"],
        owner=body["owner"],
        last_message=Message(**body["message"]) if body["message"] else None,
        title=body.get("title"),
        cursor=f"{round(active_at(head).timestamp() * 1_000):016}{head.commit_seq:016}{prefix}",
    )
