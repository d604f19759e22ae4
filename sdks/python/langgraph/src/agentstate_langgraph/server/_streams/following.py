"""Reads the record of a run while it grows."""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import Any

from agentstate import NotFoundError

from .._json import with_interrupts
from .._resources.tenants import Tenant
from .record import Entry, RecordReader

_LOST_RUN = {
    "error": "RunFailed",
    "message": "the run has failed outside its graph, for example with its workers; the console has the reason",
}
_DELETED = "the run was deleted"
_REWOUND = "its namespace was rewound"
"""The ``error`` with which a rewind stops a run."""


def outcome_of(status: str, output: Any) -> str:
    """Returns ``completed``, ``interrupted`` or ``failed`` for a finished run."""
    if status == "done":
        return str(output.get("graph", "completed")) if isinstance(output, Mapping) else "completed"
    return "failed" if status == "failed" else "interrupted"


async def follow(tenant: Tenant, run_id: str) -> AsyncGenerator[Entry, None]:
    """Yields the entries of a run. The last one has the kind ``end``, with ``outcome``, ``error`` and ``taken_by``."""
    reader = RecordReader()
    error = _LOST_RUN
    end: Mapping[str, Any] = {"status": "stopped", "error": _DELETED}
    offset = 0
    events: Any = tenant.runs.events(run_id)
    try:
        async with aclosing(events):
            async for event in events:
                offset = event.offset
                if event.type == "end":
                    end = event.data
                elif not (entry := reader.read(event)):
                    continue
                elif entry.kind == "error":
                    # It counts only if no further attempt follows.
                    error = entry.data
                else:
                    error = _LOST_RUN
                    yield entry
    except NotFoundError:
        offset += 1
    outcome = outcome_of(end["status"], end.get("output"))
    if end["status"] == "stopped" and end.get("error") in (_DELETED, _REWOUND):
        # Unlike after a cancellation, the values that the client has seen may be gone.
        outcome, error = "failed", {"error": "RunRemoved", "message": end["error"]}
    data = {"outcome": outcome, "error": error if outcome == "failed" else None, "taken_by": end.get("taken_by")}
    yield Entry(offset, 0, "end", (), data)


async def follow_answer(tenant: Tenant, run_id: str) -> AsyncGenerator[Entry, None]:
    """Like ``follow``. For a taken message, it yields the entries of the taker from the moment of the take on."""
    async with aclosing(follow(tenant, run_id)) as entries:
        async for entry in entries:
            if entry.kind != "end" or not entry.data["taken_by"]:
                yield entry
                continue
            async with aclosing(_of_taker(tenant, entry.data["taken_by"], run_id)) as later:
                async for one in later:
                    yield one


async def _of_taker(tenant: Tenant, taker_id: str, message_id: str) -> AsyncGenerator[Entry, None]:
    yield Entry(0, 0, "attempt", (), {"attempt": 1})
    has_message = False
    values = None
    async with aclosing(follow(tenant, taker_id)) as entries:
        async for entry in entries:
            has_message |= entry.kind == "steered" and message_id in entry.data
            if entry.kind == "end" and values and not has_message:
                yield values
            if has_message or entry.kind == "end":
                yield entry
            elif entry.kind == "values" and not entry.path:
                values = entry


async def result_of(tenant: Tenant, run_id: str) -> Any:
    """Waits for a run. Returns its last values with its interrupts, or its error."""
    values: Any = None
    interrupts: dict[str, Any] = {}
    async with aclosing(follow_answer(tenant, run_id)) as entries:
        async for entry in entries:
            if entry.kind == "values" and not entry.path:
                values = entry.data
            elif entry.kind == "interrupts" and not entry.path:
                interrupts.update({one["id"]: one for one in entry.data})
            elif entry.kind == "end" and entry.data["error"]:
                return {"__error__": entry.data["error"]}
    return with_interrupts(values, [*interrupts.values()]) if interrupts else {} if values is None else values
