"""The parts of the client that adapters of frameworks need for their own calls. Applications don't need them."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, TypeVar
from weakref import WeakKeyDictionary

from pydantic_core import to_json

from . import _calls
from ._concurrency.per_process import PerProcess
from ._concurrency.runtimes import result_of
from ._concurrency.threads import THREADS, Threads
from ._concurrency.waiters import AsyncWaiter, Waiter
from ._concurrency.write_order import Turn, WriteOrder
from ._frameworks.namespace_scope import NamespaceScope, ScopedStore
from ._frameworks.sections import Section, SectionTimeoutError
from ._frameworks.tool_errors import error_for_worker
from ._frameworks.turn_saver import TurnSaver
from ._frameworks.waiting_threads import waiting_threads
from ._frameworks.wrappers import wrap_in_sections
from ._input.unicode import well_formed_json
from ._retries.attempts import is_transient
from ._vectors import VectorEncoder
from .async_client import AsyncClient
from .client import Client
from .errors import ApiError, ConfigurationError, StorageFullError, UnknownRouteError
from .models import Deletion, Filter
from .options import Fence
from .runs._attempt.calls.ledger import StepLedger
from .runs._attempt.calls.tries import checked_policy
from .runs._fallbacks.default_executor import exempt_waiting_threads
from .runs._run import Run
from .runs.context import AsyncRunContext, RunContext, current_run

__all__ = [
    "AsyncWaiter",
    "NamespaceScope",
    "PerProcess",
    "ScopedStore",
    "Section",
    "SectionTimeoutError",
    "StepLedger",
    "Threads",
    "Turn",
    "TurnSaver",
    "VectorEncoder",
    "Waiter",
    "WriteOrder",
    "Writer",
    "checked_policy",
    "error_for_worker",
    "exempt_waiting_threads",
    "waiting_threads",
    "wrap_in_sections",
]

Result = TypeVar("Result")
# No network or gateway holds a request for this long.
_LIFETIME_SECONDS = 3600.0
# The namespace, id and time of each idempotency key. An application may create an adapter for each request, so they
# belong to the client's transport.
_UNSETTLED: WeakKeyDictionary[object, dict[str, tuple[str, str, float]]] = WeakKeyDictionary()


class Writer:
    """Writes to a namespace through either client.

    A write that was cancelled, or has failed without a result, may still arrive. ``settle`` prevents that.
    """

    def __init__(self, client: Client | AsyncClient, ns: str, author: str | None, *, blocks: bool = False) -> None:
        """A server without keys records ``author``, unless the client has an ``actor``.

        A ``Client`` sends from other threads. With ``blocks``, it sends from the caller's, and no method suspends.
        """
        self._transport = client._transport
        self._client = client
        self._ns = ns
        self._uses_threads = isinstance(client, Client) and not blocks
        self._headers = {"x-actor": author} if author else {}
        self._unsettled = _UNSETTLED.setdefault(self._transport, {})

    async def batch(
        self, id: str, operations: Sequence[Mapping[str, Any]], lease: Fence | None = None, *, is_checked: bool = False
    ) -> int:
        """Applies operations atomically, and returns their commit position. ``id`` is one of theirs, or a prefix.

        ``is_checked`` means that the adapter has built them from plain JSON values, without NaN and missing conditions.
        """
        if is_checked:
            content = well_formed_json({"ops": operations}, to_json)
        else:
            content = _calls.json_of(_calls.batch_content(operations))
        call = _calls.minimal_batch(self._ns, content, {} if lease is None else {"lease": lease})
        return (await self._write(id, call)).commit_seq

    async def delete_matching(self, filter: Filter, lease: Fence | None = None) -> Deletion:
        """Like ``Namespace.delete_matching``."""
        call = _calls.delete_matching(self._ns, filter, {} if lease is None else {"lease": lease})
        return await self._write(filter.get("prefix", ""), call)

    async def end_runs(self, thread: str, run: RunContext | AsyncRunContext | None = None) -> str | None:
        """Ends the runs of a thread before its deletion, because their worker would write it again.

        Returns the option ``runs_of`` for its erasure. A handler that deletes its own thread keeps running.
        ``run`` is that of a bound store. Default: the current run.
        """
        if (own := run or current_run()) and (own.namespace, own.thread) == (self._ns, thread):
            return None
        terminate: Any = self._client.runs(self._ns).terminate
        try:
            await result_of(THREADS.run(terminate, thread) if self._uses_threads else terminate(thread))
        except (ConfigurationError, UnknownRouteError):
            # No run can have a thread with this name, or the server has no routes for runs.
            return None
        return thread

    async def latest_runs(self, thread: str, limit: int) -> list[Run]:
        """Returns the runs of a thread that have changed last, in the order of sending."""
        listed: Any = partial(self._client.runs(self._ns).list, thread=thread, limit=limit)
        runs: list[Run] = await result_of(THREADS.run(listed) if self._uses_threads else listed())
        return runs

    async def settle(self, prefix: str) -> None:
        """Ensures that no cancelled or failed write of this client to an id with this prefix is applied later.

        Sends a check with its idempotency key: the server runs whichever of the two arrives first, and refuses the
        other.
        """
        for key, (ns, id, failed) in self._unsettled.copy().items():
            if time.monotonic() - failed < _LIFETIME_SECONDS:
                if ns != self._ns or not id.startswith(prefix):
                    continue
                try:
                    await self._run(_calls.batch(ns, [{"op": "check", "id": id}], {"idempotency_key": key}))
                except ApiError as error:
                    if _is_unknown(error):
                        raise
            self._unsettled.pop(key, None)

    async def _write(self, id: str, call: _calls.Call[Result]) -> Result:
        # In a shared request, the write would lose the idempotency key that settles it.
        request = call.request if call.request.op is None else call.request._replace(op=None)
        request.headers.update(self._headers)
        try:
            return await self._run(_calls.Call(call.ns, request, call.parse))
        except BaseException as error:
            if _is_unknown(error):
                self._unsettled[request.headers["idempotency-key"]] = self._ns, id, time.monotonic()
            raise

    async def _run(self, call: _calls.Call[Result]) -> Result:
        run: Any = self._transport.run
        result: Result = await result_of(THREADS.run(run, call) if self._uses_threads else run(call))
        return result


def _is_unknown(error: BaseException) -> bool:
    return not isinstance(error, ApiError) or (is_transient(error) and not isinstance(error, StorageFullError))
