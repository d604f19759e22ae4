"""Runs, their questions and their events."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from datetime import datetime, timedelta, timezone
from typing import Any, Literal, NamedTuple, get_args

from .._input.unicode import check_characters
from ..errors import MAX_SECONDS, ConfigurationError
from ..models import WireModel
from ..options import ChildOptions

RunStatus = Literal["queued", "running", "waiting", "done", "stopped", "failed"]
"""The state of a run. The last three are final."""

STATUSES: tuple[RunStatus, ...] = get_args(RunStatus)
# A thread's name is also the value of a tag.
_NAME_BYTES = 256
# The name of a repeated question or sleep has room for its suffix.
_REPEATED_NAME_BYTES = 240
_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f]")


class RunQuestion(WireModel):
    """A question that a handler has asked."""

    id: str
    """Unique within its run."""
    data: Any = None
    """The JSON value that the handler passed to ``ask``."""


class RunAnswer(RunQuestion):
    """A question with its answer."""

    value: Any = None
    """The answer."""
    by: str | None = None
    """The author of the answer: the subject of the token or, on a server without keys, the client's ``actor``."""


class RunWait(WireModel):
    """Something that an unfinished run waits for."""

    type: str
    """``delay``, ``worker``, ``retry``, ``question``, ``sleep``, ``message`` or ``child``."""
    name: str | None = None
    """The name of the question, the sleep, the ``receive`` or the child; for a worker, the agent."""
    until: str | None = None
    """The time at which the wait ends."""


class RunTimelineItem(WireModel):
    """A period in the timeline of a run."""

    type: str
    """``queue``, ``attempt``, ``effect``, ``question``, ``sleep``, ``child``, ``receive`` or ``backoff``.

    Each try of a function of ``once`` is an ``effect``. ``backoff`` is the delay after a failure.
    """
    name: str | None = None
    """The name of an effect or a wait, the number of an attempt, or the agent of a queue."""
    start: str
    """The time at which it began."""
    end: str | None = None
    """The time at which it ended; ``None`` while it is open."""
    error: str | None = None
    """A short text of its error."""
    reason: str | None = None
    """Of a ``queue`` that is not coarse: ``no_worker``, ``thread_busy``, ``limit`` or ``delay``."""
    run: str | None = None
    """Of a ``child``: the id of its run."""
    messages: list[str] = []
    """Of a ``receive``: the ids of the messages that it has taken."""
    coarse: bool = False
    """Whether the item stands for a period without a record."""
    follows_gap: bool = False
    """Whether items before this one were left out, because of the size limit."""


class RunMessage(WireModel):
    """A message that a handler has taken with ``receive``."""

    id: str
    """The id that ``send`` has returned."""
    input: Any = None
    """The JSON value that was sent."""
    metadata: Any = None
    """The JSON value that was sent for the application."""
    by: str | None = None
    """The sender: the subject of the token or, on a server without keys, the client's ``actor``."""


class Run(WireModel):
    """One turn of an agent on a thread."""

    id: str
    """Unique within its namespace."""
    thread: str
    """The thread, whose runs follow each other."""
    input: Any = None
    """The JSON value that was sent."""
    status: RunStatus
    """The state of the run."""
    output: Any = None
    """The result of the handler."""
    error: str | None = None
    """The traceback of the last failed attempt, unless the run is done."""
    attempts: int = 0
    """The number of the current or last attempt; 0 before the first. Waiting and a worker's shutdown use none."""
    questions: list[RunQuestion] = []
    """The open questions."""
    answers: list[RunAnswer] = []
    """The answered questions."""
    worker: str | None = None
    """The name of the current or last worker."""
    retry_of: str | None = None
    """The id of the run whose idempotency keys this one has."""
    agent: str | None = None
    """The agent whose workers serve it."""
    parent: str | None = None
    """The id of the run that has called it."""
    metadata: Any = None
    """The JSON value that was sent for the application."""
    waits_for: list[RunWait] = []
    """The things that it waits for. A run that waits only for a time, a message or children is ``queued``."""
    created_at: str | None = None
    """The time at which it was sent."""
    updated_at: str = ""
    """The time of its last change."""
    namespace: str = ""
    """Its namespace."""
    continues: str | None = None
    """The id of the failed run that this one continues, after ``retry``."""
    successor: str | None = None
    """The id of the run that continues this one, after ``retry``."""
    first_id: str | None = None
    """The id of the first run in its chain of retries; otherwise its own. ``None`` on servers up to version 0.4."""
    topic: str | None = None
    """The topic of a message."""
    taken_by: str | None = None
    """The id of the run that has taken this message. That run has the output."""
    trigger: dict[str, Any] | None = None
    """The firing that has sent it: ``{"id", "due_at", "missed"}``, or ``{"id", "object_id", "commit_seq"}``."""


class RunEvent(NamedTuple):
    """An event of a run."""

    type: Literal["output", "waiting", "restart", "end"]
    """``restart`` voids the earlier ``output`` events with a higher offset than ``data["offset"]``."""
    data: Any
    """The emitted value; the question; ``{"offset"}``; or ``{"status", "output", "error"}``.

    The ``end`` of a taken message also has ``taken_by``, the id of the run to follow.
    A question that accepted no more answers when the event was read has an ``outcome``: ``answered`` or ``unanswered``.
    """
    offset: int
    """The number of the event, from 1."""
    step: str | None = None
    """The step of a framework that has emitted the output."""


class RunTask(NamedTuple):
    """A unit of a framework's work that a replay either runs from its start or skips, such as a node or a tool call."""

    id: str
    """Unique within the run, and the same in every attempt."""
    is_tool: bool = False
    """A replay of a tool must repeat all its recorded calls before it starts a new one."""


def with_suffix(name: str, suffix: str) -> str:
    return name.encode()[:_REPEATED_NAME_BYTES].decode(errors="ignore") + suffix


def checked_name(kind: str, name: object) -> str:
    if isinstance(name, str):
        check_characters(name)
        if 0 < len(name.encode()) <= _NAME_BYTES and not _CONTROL.search(name):
            return name
    raise ConfigurationError(
        f"{name!r} is not a valid {kind}; use a string of 1 to {_NAME_BYTES} bytes without control characters"
    )


def digest_of(text: str) -> str:
    """Returns the first 32 hex digits of the SHA-256 of a text."""
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:32]


def in_seconds(duration: float | timedelta | None) -> float | None:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def checked_seconds(option: str, duration: float | timedelta | None, least: float = 0) -> float | None:
    seconds = in_seconds(duration)
    if seconds is None or (
        type(seconds) is not bool and isinstance(seconds, (int, float)) and least <= seconds <= MAX_SECONDS
    ):
        return seconds
    raise ConfigurationError(f"{option} is {seconds!r}; use {least} seconds to 100 years")


def seconds_from_now(option: str, duration: float | timedelta | None) -> float | None:
    """A time in the past means now, so that ``due - now`` stays valid after an outage."""
    seconds = in_seconds(duration)
    return 0 if isinstance(seconds, (int, float)) and seconds < 0 else checked_seconds(option, seconds)


def checked_time(option: str, time: datetime | str) -> str:
    """The server checks a text."""
    if isinstance(time, str):
        return time
    if isinstance(time, datetime) and time.utcoffset() is not None:
        return time.astimezone(timezone.utc).isoformat()
    raise ConfigurationError(f"{option} is {time!r}; use a datetime with a time zone, or an RFC 3339 string")


def child_fields(options: ChildOptions) -> dict[str, Any]:
    if unknown := options.keys() - ChildOptions.__annotations__.keys():
        raise TypeError(f"unknown option {min(unknown)!r}")
    agent = options.get("agent")
    return {
        "agent": None if agent is None else checked_name("agent", agent),
        "metadata": options.get("metadata"),
        "timeout_seconds": checked_seconds("timeout_seconds", options.get("timeout_seconds"), 0.001),
    }


def valid_output(events: Iterable[RunEvent]) -> list[RunEvent]:
    """Returns the ``output`` events of a run that no ``restart`` has voided."""
    output: list[RunEvent] = []
    for event in events:
        if event.type == "output":
            output.append(event)
        elif event.type == "restart":
            output = [one for one in output if one.offset <= event.data["offset"]]
    return output


class Tenancy(NamedTuple):
    """The lease that the server holds for a namespace until it is removed or rewound."""

    key: str
    token: int
