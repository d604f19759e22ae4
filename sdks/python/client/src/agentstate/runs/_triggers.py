"""Triggers and their requests; see docs/reference/triggers.md."""

from __future__ import annotations

import builtins
import sys
from datetime import timedelta
from typing import Any, Literal
from urllib.parse import quote

from pydantic import TypeAdapter
from typing_extensions import TypedDict, Unpack

from .._answers import Request
from .._calls import Call, Result, _model, _page, json_of, random_name
from .._concurrency.runtimes import complete, result_of
from .._concurrency.write_order import Turn, turn_of
from .._input.conditions import check_filter
from .._transport import AsyncTransport, Transport
from ..errors import UnknownRouteError
from ..models import Filter, WireModel
from ._protocol.routes import namespace_path, needs_namespace
from ._run import checked_name, in_seconds

_PAGE_TRIGGERS = 1_000
_OLD_SERVER = "this server has no triggers; upgrade it"


class TriggerDefinition(TypedDict, total=False):
    """When a trigger fires, and the runs that it sends. Set one of ``cron``, ``every_seconds`` and ``changes``."""

    cron: str | None
    """Five fields, such as ``0 7 * * 1-5``, or six that begin with the seconds."""
    time_zone: str | None
    """The IANA time zone of ``cron``, such as ``Europe/Berlin``. Default: UTC."""
    every_seconds: float | timedelta | None
    """The time between two firings, at least 1."""
    changes: Filter | None
    """Fires for each object that is written and then matches ``prefix``, ``type``, ``tags`` and ``where``."""
    thread: str | None
    """The thread of its runs. Default: the id of the trigger; with ``changes``, a thread for each object."""
    agent: str | None
    """The agent of its runs."""
    input: Any
    """The input of its runs."""
    metadata: Any
    """The metadata of its runs."""
    timeout_seconds: float | timedelta | None
    """A run fails after this much time as ``running``. Default: no limit."""
    retention_seconds: int | None
    """A run expires this long after its end. Default: the option of ``client.runs``."""
    paused: bool | None
    """A paused trigger doesn't fire."""
    keep_paused: bool | None
    """Pauses it until a ``put`` has ``paused=False``, so that the ``put`` of a starting worker doesn't resume it."""
    spread_seconds: float | timedelta | None
    """Delays each firing by a stable offset of up to this time."""
    max_runs_per_hour: int | None
    """Limits the runs within any hour. Default: 10,000 for ``changes``, otherwise no limit."""


class Trigger(WireModel):
    """A stored trigger."""

    id: str
    """Unique within its namespace."""
    namespace: str = ""
    """Its namespace."""
    cron: str | None = None
    """The local times at which it fires."""
    time_zone: str | None = None
    """The time zone of ``cron``."""
    every_seconds: float | None = None
    """The time between two firings."""
    changes: dict[str, Any] | None = None
    """The filter of the objects for which it fires."""
    thread: str | None = None
    """The thread of its runs."""
    agent: str | None = None
    """The agent of its runs."""
    input: Any = None
    """The input of its runs."""
    metadata: Any = None
    """The metadata of its runs."""
    timeout_seconds: float | None = None
    """A run fails after this much time as ``running``."""
    retention_seconds: int | None = None
    """A run expires this long after its end."""
    paused: bool = False
    """Whether it is paused."""
    keep_paused: bool | None = None
    """Whether only ``paused=False`` resumes it."""
    spread_seconds: float | None = None
    """The maximum delay of a firing."""
    max_runs_per_hour: int | None = None
    """The limit of its runs within any hour."""
    state: Literal["active", "paused", "throttled"]
    """A ``throttled`` trigger has a firing that must wait."""
    reason: str | None = None
    """The limit for which a firing waits: ``rate``, ``thread_full`` or ``quota``."""
    next_at: str | None = None
    """The time of a schedule's next firing, or of the next try of a firing that waits."""
    last_run: str | None = None
    """The id of the last run that it has sent."""
    gap_at: str | None = None
    """The last time at which the history no longer had all changes after its cursor."""
    created_at: str | None = None
    """The time of its creation."""
    updated_at: str | None = None
    """The time of its last change."""

    def definition(self, **changed: Unpack[TriggerDefinition]) -> TriggerDefinition:
        """Returns its options for ``put``, with some changed: ``put(id, **trigger.definition(paused=True))``."""
        stored: Any = {name: getattr(self, name) for name in TriggerDefinition.__annotations__}
        definition: TriggerDefinition = stored | changed
        return definition


_TRIGGERS: TypeAdapter[list[Trigger]] = TypeAdapter(list[Trigger])


class _Triggers:
    def __init__(self, transport: Transport | AsyncTransport, ns: str, retention_seconds: int | None) -> None:
        self._transport = transport
        self._ns = ns
        self._retention = retention_seconds

    def _put(self, id: str, definition: TriggerDefinition) -> Call[Trigger]:
        if unknown := definition.keys() - TriggerDefinition.__annotations__.keys():
            raise TypeError(f"unknown option {min(unknown)!r}")
        if (changes := definition.get("changes")) is not None:
            check_filter(changes)
        fields: dict[str, Any] = {} if self._retention is None else {"retention_seconds": self._retention}
        for name, value in definition.items():
            if value is not None:
                fields[name] = in_seconds(value) if isinstance(value, timedelta) else value
        headers = {"content-type": "application/json", "idempotency-key": random_name()}
        request = Request("PUT", self._path_of(id), headers, json_of(fields))
        return Call(self._ns, request, _model(Trigger))

    def _get(self, id: str) -> Call[Trigger]:
        return Call(self._ns, Request("GET", self._path_of(id), {}), _model(Trigger))

    def _delete(self, id: str) -> Call[None]:
        request = Request("DELETE", self._path_of(id), {"idempotency-key": random_name()})
        return Call(self._ns, request, lambda response: None)

    async def _list(self, prefix: str | None, limit: int | None) -> list[Trigger]:
        found: list[Trigger] = []
        most = sys.maxsize if limit is None else limit
        path = f"{self._root}?prefix={quote(prefix, safe='')}&" if prefix else f"{self._root}?"
        cursor = ""
        while len(found) < most:
            request = Request("GET", f"{path}{cursor}limit={min(most - len(found), _PAGE_TRIGGERS)}", {})
            page = await self._run(Call(self._ns, request, _page(_TRIGGERS)))
            found += page.items
            if page.next_cursor is None:
                break
            cursor = f"cursor={quote(page.next_cursor, safe='')}&"
        return found

    async def _run(self, call: Call[Result]) -> Result:
        try:
            result: Result = await result_of(self._transport.run(call))
        except UnknownRouteError as error:
            # The 404 of a gateway has no code.
            raise (UnknownRouteError({**error.problem, "detail": _OLD_SERVER}) if error.code else error) from None
        return result

    @property
    def _root(self) -> str:
        if self._ns.endswith("*"):
            raise needs_namespace(self._ns, "a trigger")
        return f"{namespace_path(self._ns)}/triggers"

    def _path_of(self, id: str) -> str:
        return f"{self._root}/{quote(checked_name('id of a trigger', id), safe='')}"


class AsyncTriggers(_Triggers):
    """The triggers of a namespace, which send runs at a time or after a change: ``client.runs(ns).triggers``.

    A call with an unknown id raises ``NotFoundError``.
    """

    async def put(self, id: str, **definition: Unpack[TriggerDefinition]) -> Trigger:
        """Creates a trigger, or replaces its whole definition. Repeating the call changes nothing."""
        call = self._put(id, definition)
        with self._turn(id) as turn:
            await turn.wait()
            return await self._run(call)

    async def get(self, id: str) -> Trigger:
        """Returns a trigger."""
        return await self._run(self._get(id))

    async def list(self, *, prefix: str | None = None, limit: int | None = None) -> builtins.list[Trigger]:
        """Returns the triggers whose ids have a prefix, in the order of their ids. ``limit`` selects the first ones."""
        return await self._list(prefix, limit)

    async def delete(self, id: str) -> None:
        """Deletes a trigger. The runs that it has sent remain."""
        call = self._delete(id)
        with self._turn(id) as turn:
            await turn.wait()
            await self._run(call)

    def _turn(self, id: str) -> Turn:
        """Concurrent writes of one trigger keep their order."""
        return turn_of((self._transport, self._ns, "triggers"), [{"id": id}])


class Triggers(_Triggers):
    """The triggers of a namespace, which send runs at a time or after a change: ``client.runs(ns).triggers``.

    A call with an unknown id raises ``NotFoundError``.
    """

    def put(self, id: str, **definition: Unpack[TriggerDefinition]) -> Trigger:
        """Creates a trigger, or replaces its whole definition. Repeating the call changes nothing."""
        return complete(self._run(self._put(id, definition)))

    def get(self, id: str) -> Trigger:
        """Returns a trigger."""
        return complete(self._run(self._get(id)))

    def list(self, *, prefix: str | None = None, limit: int | None = None) -> builtins.list[Trigger]:
        """Like ``AsyncTriggers.list``."""
        return complete(self._list(prefix, limit))

    def delete(self, id: str) -> None:
        """Deletes a trigger. The runs that it has sent remain."""
        complete(self._run(self._delete(id)))
