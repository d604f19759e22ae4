"""A ``Session`` that keeps its items in a session log."""

from __future__ import annotations

import json
import uuid
from collections.abc import Awaitable, Callable, Generator, Iterable
from typing import Any

from agents import SessionSettings, TResponseInputItem, UserError
from agentstate import AsyncClient, Client, Erasure
from agentstate.adapters import ScopedStore
from agentstate.session_log import Result, ScopedLogs, SessionLog, backfill_logs, json_text, segment

from ._compaction import read_suffix
from ._internals import add_session_methods, take_history_window
from ._summary import messages_of, status_of


async def backfill_sessions(
    client: Client | AsyncClient, namespace: str = "openai-agents", *, session_ids: Iterable[str] = ()
) -> int:
    """Adds the sessions of earlier releases to lists and searches, and returns their number.

    Skips unreadable sessions with a warning. Workers can keep running. After a failure, call it again.
    Earlier releases stored only a digest of ids that don't match ``[A-Za-z0-9_.:@-]{1,120}``: pass those in
    ``session_ids``.
    """
    return await backfill_logs(
        client,
        namespace,
        framework="openai-agents",
        head_id="([^/]+)/head",
        describe=lambda items, _: (messages_of(items), status_of(items)),
        names=session_ids,
    )


class _Closed:
    """The SDK's own sessions differ in whether their ``close`` must be awaited."""

    def __await__(self) -> Generator[None, None, None]:
        yield from ()


class AgentStateSession(ScopedStore):
    """Stores one conversation. Implements the protocol ``agents.Session``; pass it as ``session``.

    Every call is atomic, also if it is cancelled, or if many processes use the same session id.
    """

    session_id: str
    """The id with which another instance can continue the conversation."""
    session_settings: SessionSettings | None
    """Contains the default ``limit`` of ``get_items``."""

    def __init__(
        self,
        client: Client | AsyncClient | str,
        session_id: str | None = None,
        *,
        namespace: str = "openai-agents",
        session_settings: SessionSettings | dict[str, Any] | None = None,
        ttl_minutes: float | None = None,
        shared: bool = False,
    ) -> None:
        """Opens a session. Its id is any string, by default a random UUID. ``client`` can be a URL.

        A ``Client`` sends its requests from threads, and works with any number of event loops. The session expires as
        a whole ``ttl_minutes`` after its last write; by default, it never does.

        With a pattern as ``namespace``, such as ``t/*``, use the result of ``for_run``. In a pool, a fixed namespace
        other than the run's fails the run, unless ``shared`` lets all tenants use it.
        """
        self.session_id = str(uuid.uuid4()) if session_id is None else session_id
        settings = session_settings or {}
        self.session_settings = SessionSettings(**settings) if isinstance(settings, dict) else settings
        self._own_client = None
        if isinstance(client, str):
            client = self._own_client = Client(client)
        self._tenants: ScopedLogs = ScopedLogs(
            client, namespace, framework="openai-agents", ttl_minutes=ttl_minutes, shared=shared
        )
        self._prefix = f"{segment(self.session_id)}/"

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        """Returns all items, or the latest ``limit``, oldest first."""
        if limit is None and self.session_settings is not None:
            limit = self.session_settings.limit
        if window := take_history_window(self):
            window.limit = limit
        if limit is not None and limit <= 0:
            return []
        # No chunk is empty, so `limit` chunks are enough.
        texts = await self._transact(
            lambda log: log.read(0 if limit is None else max(log.length - limit, 0)), load=limit is None
        )
        items = [item for text in texts for item in json.loads(text)]
        return items if limit is None else items[-limit:]

    async def _read_snapshot(self, limit: int) -> object:
        """Returns the latest items, for the SDK's compaction."""

        async def read(log: SessionLog) -> object:
            items, keep, rest = await read_suffix(log, limit)
            version, text = (log.generation, log.length), json_text(items)

            async def replace_suffix(start: int, output: list[TResponseInputItem]) -> bool:
                return await self._transact(lambda log: self._replace(log, version, json.loads(text)[start:], output))

            return {"items": items, "complete": not keep and not rest, "replace_suffix": replace_suffix}

        return await self._transact(read)

    async def _replace(
        self, log: SessionLog, version: tuple[str, int], old: list[TResponseInputItem], new: list[TResponseInputItem]
    ) -> bool:
        current, keep, rest = await read_suffix(log, len(old))
        if not old or (log.generation, log.length) != version or json_text(current) != json_text(old):
            return False
        items = [*rest, *new]
        text, messages, status = json_text(items) if items else None, messages_of(items), status_of(items)
        await log.commit(text, name=self.session_id, keep=keep, messages=messages, status=status)
        return True

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        """Appends items of any size. They stay together, and are stored completely or not at all."""
        if items:
            text, messages, status = json_text(items), messages_of(items), status_of(items)
            await self._transact(lambda log: log.commit(text, name=self.session_id, messages=messages, status=status))

    async def _add_once(self, operation: str, items: list[TResponseInputItem]) -> None:
        """Like ``add_items``, but ignores a repeated operation."""

        async def add(log: SessionLog) -> None:
            id = log.id_of(f"operation/{segment(operation)}")
            if not any(await self._tenants.objects.get([id])):
                mark = {"op": "put", "id": id, "body": ""}
                messages, status = messages_of(items), status_of(items)
                await log.commit(
                    json_text(items), name=self.session_id, messages=messages, status=status, operations=[mark]
                )

        if items:
            await self._transact(add)

    async def _remove_once(self, operation: str, items: list[TResponseInputItem]) -> None:
        """Removes the last items, which must equal ``items``. It ignores a repeated operation."""

        async def remove(log: SessionLog) -> None:
            id = log.id_of(f"operation/{segment(operation)}")
            if any(await self._tenants.objects.get([id])):
                return
            last, keep, rest = await read_suffix(log, len(items))
            if last != items:
                raise UserError("the session was changed while its run waited; send the message again")
            text, mark = json_text(rest) if rest else None, {"op": "put", "id": id, "body": ""}
            await log.commit(text, name=self.session_id, keep=keep, operations=[mark])

        if items:
            await self._transact(remove)

    async def pop_item(self) -> TResponseInputItem | None:
        """Removes and returns the latest item, or ``None`` if there is none. Two callers never get the same item."""

        async def pop(log: SessionLog) -> TResponseInputItem | None:
            if log.length == 0:
                return None
            *earlier, text = await log.read(max(log.length - 2, 0))
            items: list[TResponseInputItem] = json.loads(text)
            latest = items.pop()
            last = items or [item for chunk in earlier for item in json.loads(chunk)]
            await log.commit(
                json_text(items) if items else None,
                name=self.session_id,
                keep=log.length - 1,
                messages=messages_of(last),
                status=status_of(last),
            )
            return latest

        return await self._transact(pop)

    async def clear_session(self) -> None:
        """Deletes all items, and ends the runs whose thread is this session."""
        await self._clear()

    async def _clear(self) -> str | None:
        """Returns the thread whose runs it has ended."""
        async with self._tenants.order.lock(self._prefix):
            runs_of = await self._tenants.objects.end_runs(self.session_id)
            await self._tenants.logs.delete(self._prefix)
            return runs_of

    async def erase(self, *, wait: bool = False) -> Erasure:
        """Deletes the session, and erases its history and its runs from the files of every node.

        With ``wait``, it waits for the receipt, which needs every node to be up.
        """
        return await self._tenants.logs.erase(self._prefix, wait=wait, runs_of=await self._clear())

    def close(self) -> _Closed:
        """Closes the client, if it was created from a URL. The items stay. Awaiting the result is optional."""
        if self._own_client:
            self._own_client.close()
        return _Closed()

    async def _transact(self, work: Callable[[SessionLog], Awaitable[Result]], load: bool = False) -> Result:
        async with self._tenants.order.lock(self._prefix):
            return await self._tenants.logs.transact(self._prefix, work, load=load)


add_session_methods(AgentStateSession, AgentStateSession._read_snapshot)
