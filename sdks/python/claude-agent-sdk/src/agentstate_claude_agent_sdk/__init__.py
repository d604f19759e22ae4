"""Stores the sessions of the Claude Agent SDK in AgentState."""

from __future__ import annotations

import json
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from typing import NoReturn

from agentstate import AsyncClient, Client, Erasure, StoredObject, current_run
from agentstate.adapters import ScopedStore
from agentstate.session_log import (
    Result,
    ScopedLogs,
    SessionLog,
    active_at,
    backfill_logs,
    json_text,
    segment,
)
from claude_agent_sdk import (
    SessionKey,
    SessionListSubkeysKey,
    SessionStore,
    SessionStoreEntry,
    SessionStoreListEntry,
    SessionSummaryEntry,
    fold_session_summary,
)

from ._summary import messages_of, status_of

__all__ = ["AgentStateSessionStore", "backfill_sessions"]

# Transcripts whose uuids stay in memory. An append to another transcript reads it first.
_CACHED_TRANSCRIPTS = 1_000
# A larger summary isn't stored; the SDK then derives it from the transcript.
_SUMMARY_CHARACTERS = 32_768


class AgentStateSessionStore(ScopedStore, SessionStore):
    """Stores transcripts, so that any machine can resume them. Pass it as ``session_store``. Needs asyncio."""

    def __init__(
        self,
        client: Client | AsyncClient,
        namespace: str = "claude-agent-sdk",
        *,
        ttl_minutes: float | None = None,
        shared: bool = False,
    ) -> None:
        """Opens a store. A ``Client`` sends its requests from threads, and works with any number of event loops.

        A session expires with all its subpaths ``ttl_minutes`` after the last append to any of them. Default: never.

        With a pattern as ``namespace``, such as ``t/*``, use the result of ``for_run``. In a pool, a fixed namespace
        other than the run's fails the run, unless ``shared`` lets all tenants use it.
        """
        self._tenants: ScopedLogs = ScopedLogs(
            client, namespace, framework="claude-agent-sdk", ttl_minutes=ttl_minutes, shared=shared
        )
        # By namespace, tenancy and prefix, least recently used first. After a rewind, a log can regain its length.
        self._indexes: OrderedDict[tuple[str, object, str], _TranscriptIndex] = OrderedDict()

    async def append(self, key: SessionKey, entries: list[SessionStoreEntry]) -> None:
        """Appends entries of any size atomically, in call order. Drops those whose ``uuid`` is already stored."""
        run = self._tenants.bound_run or current_run()

        async def write(log: SessionLog) -> None:
            # The index leaves the cache while it is used, so that two threads never share it.
            name = self._tenants.objects.name, getattr(run, "tenancy", None), _prefix(key)
            index = self._indexes.pop(name, None)
            if index is None or index.generation != log.generation or index.length > log.length:
                index = _TranscriptIndex(log.generation)
            try:
                await _append(log, index, key, entries, run.thread if run else None)
            finally:
                self._indexes[name] = index
                if len(self._indexes) > _CACHED_TRANSCRIPTS:
                    self._indexes.popitem(last=False)

        if entries:
            await self._transact(key, write)

    async def load(self, key: SessionKey) -> list[SessionStoreEntry] | None:
        """Returns all entries of a transcript in order, or ``None`` if it doesn't exist."""
        texts = await self._transact(key, lambda log: log.read(0), load=True)
        return [entry for text in texts for entry in json.loads(text)] or None

    async def list_sessions(self, project_key: str) -> list[SessionStoreListEntry]:
        """Lists a project's sessions. ``mtime`` is the server's time of the last append, in milliseconds since 1970."""
        heads = await self._tenants.objects.tagged({"parent": segment(project_key)})
        return [{"session_id": _name(head), "mtime": _mtime(head)} for head in heads]

    async def list_session_summaries(self, project_key: str) -> list[SessionSummaryEntry]:
        """Lists the stored summaries of a project. The SDK derives missing ones, such as those of TypeScript."""
        return [
            {"session_id": _name(head), "mtime": _mtime(head), "data": json.loads(head.body["python_summary"])}
            for head in await self._tenants.objects.tagged({"parent": segment(project_key)})
            if "python_summary" in head.body
        ]

    async def list_subkeys(self, key: SessionListSubkeysKey) -> list[str]:
        """Lists the subpaths of a session, such as the transcripts of its subagents."""
        heads = await self._tenants.objects.tagged({"parent": _session_path(key)})
        return [_name(head) for head in await self._tenants.logs.unexpired(heads, _main_prefix(key))]

    async def delete(self, key: SessionKey) -> None:
        """Deletes only the subpath that the key names or, if it has none, the session with all its subpaths.

        The deletion of a session ends the runs whose thread is its id.
        """
        await self._delete(key)

    async def _delete(self, key: SessionKey) -> str | None:
        """Returns the thread whose runs it has ended."""
        if "subpath" in key and not key["subpath"]:
            raise ValueError(f"subpath is {key['subpath']!r}; to delete the whole session, leave the key out")
        async with self._tenants.order.lock(_session_path(key)):
            if key.get("subpath"):
                await self._tenants.logs.delete(_prefix(key))
                return None
            runs_of = await self._tenants.objects.end_runs(key["session_id"])
            prefix = f"{_session_path(key)}/"
            await self._tenants.objects.settle(prefix)
            # The main transcript is last, so that an interrupted deletion leaves the session in the list.
            for name in reversed(await self._tenants.objects.segments(prefix)):
                await self._tenants.logs.delete(f"{prefix}{name}/")
            return runs_of

    async def erase(self, key: SessionKey, *, wait: bool = False) -> Erasure:
        """Like ``delete``, and also erases the history and the runs from the files of every node.

        With ``wait``, it waits for the receipt, which needs every node to be up.
        """
        runs_of = await self._delete(key)
        prefix = _prefix(key) if key.get("subpath") else f"{_session_path(key)}/"
        return await self._tenants.logs.erase(prefix, wait=wait, runs_of=runs_of)

    async def _transact(
        self, key: SessionKey, work: Callable[[SessionLog], Awaitable[Result]], load: bool = False
    ) -> Result:
        async with self._tenants.order.lock(_session_path(key)):
            return await self._tenants.logs.transact(_prefix(key), work, load=load, main=_main_prefix(key))


async def backfill_sessions(client: Client | AsyncClient, namespace: str = "claude-agent-sdk") -> int:
    """Adds the sessions of earlier releases to lists and searches, and returns their number.

    Skips unreadable sessions with a warning. Workers can keep running. After a failure, call it again.
    """
    return await backfill_logs(
        client,
        namespace,
        framework="claude-agent-sdk",
        head_id="[^/]+/([^/]+)/main/head",
        describe=lambda entries, before: (messages_of(entries), status_of(entries, before)),
    )


@dataclass
class _TranscriptIndex:
    """The uuids and the summary of the first ``length`` chunks of a transcript."""

    generation: str
    uuids: set[str] = field(default_factory=set)
    length: int = 0
    summary: SessionSummaryEntry | None = None

    def add_chunk(self, key: SessionKey, entries: list[SessionStoreEntry]) -> None:
        self.uuids.update(filter(None, map(_uuid, entries)))
        if not key.get("subpath"):
            self.summary = fold_session_summary(self.summary, key, entries)
        self.length += 1

    def without_repeats(self, entries: list[SessionStoreEntry]) -> Iterator[SessionStoreEntry]:
        seen: set[str] = set()
        for entry in entries:
            uuid = _uuid(entry)
            if not uuid or (uuid not in self.uuids and uuid not in seen):
                seen.add(uuid)
                yield entry


async def _append(
    log: SessionLog, index: _TranscriptIndex, key: SessionKey, entries: list[SessionStoreEntry], thread: str | None
) -> None:
    for text in await log.read(index.length):
        index.add_chunk(key, json.loads(text))
    added = list(index.without_repeats(entries))
    if not added:
        return
    text = json_text(added)
    if "NaN" in text or "Infinity" in text:
        json.loads(text, parse_constant=_refuse_number)
    subpath = key.get("subpath")
    fields = {}
    if not subpath:
        summary = json_text(fold_session_summary(index.summary, key, added)["data"])
        if len(summary) <= _SUMMARY_CHARACTERS:
            fields["python_summary"] = summary
    parent = _session_path(key) if subpath else segment(key["project_key"])
    await log.commit(
        text,
        name=subpath or key["session_id"],
        messages=messages_of(added),
        status=status_of(added, log.status),
        fields=fields,
        tags={"parent": parent, **({} if subpath else _thread_tag(log, thread))},
    )
    index.add_chunk(key, added)


def _thread_tag(log: SessionLog, thread: str | None) -> dict[str, str]:
    """Names the thread whose run has created a session. The erasure of an ancestor finds the session by this tag."""
    if log.head is not None and log.length > 0:
        thread = log.head.tags.get("run_thread")
    return {"run_thread": thread} if thread else {}


def _refuse_number(number: str) -> NoReturn:
    """Neither Claude Code nor the TypeScript adapter could read the transcript."""
    raise ValueError(f"a session cannot store {number}, which is not a JSON number; use None or a string")


def _uuid(entry: SessionStoreEntry) -> str:
    uuid = entry.get("uuid")
    return uuid if isinstance(uuid, str) else ""


def _session_path(key: SessionListSubkeysKey) -> str:
    return f"{segment(key['project_key'])}/{segment(key['session_id'])}"


def _prefix(key: SessionKey) -> str:
    subpath = key.get("subpath")
    return f"{_session_path(key)}/sub-{segment(subpath)}/" if subpath else _main_prefix(key)


def _main_prefix(key: SessionListSubkeysKey) -> str:
    return f"{_session_path(key)}/main/"


def _name(head: StoredObject) -> str:
    return str(json.loads(head.body["name"]))


def _mtime(head: StoredObject) -> int:
    return round(active_at(head).timestamp() * 1_000)
