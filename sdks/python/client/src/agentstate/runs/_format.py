"""Runs, and the objects that store them; see sdks/runs/FORMAT.md."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Mapping
from typing import Any, Literal, NamedTuple, get_args

from .._calls import random_name
from .._input.unicode import check_characters
from ..errors import ConfigurationError, ProtocolError
from ..models import Filter, StoredObject, WireModel

RunStatus = Literal["queued", "running", "waiting", "done", "stopped", "failed"]
"""The state of a run. The last three are final."""
Operation = dict[str, Any]

FORMAT = 1
RUN, QUEUE, RESULT = "runs.run", "runs.queue", "runs.result"
STATUSES: tuple[RunStatus, ...] = get_args(RunStatus)
READY: Filter = {"type": QUEUE, "tags": {"state": "ready"}}
# A thread's name is also the value of a tag.
_NAME_BYTES = 256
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
    created_at: str | None = None
    """The time at which it was sent."""
    updated_at: str = ""
    """The time of its last change."""


class RunEvent(NamedTuple):
    """An event of a run."""

    type: Literal["output", "waiting", "restart", "end"]
    """``restart`` voids the earlier ``output`` events with a higher offset than ``data["offset"]``."""
    data: Any
    """The emitted value; the question; ``{"offset"}``; or ``{"status", "output", "error"}``."""
    offset: int
    """The number of the event, from 1."""
    step: str | None = None
    """The step of a framework that has emitted the output."""


class StoredRun:
    """One version of a run's object."""

    def __init__(self, stored: StoredObject) -> None:
        if stored.type != RUN or stored.body.get("format") != FORMAT:
            raise ProtocolError(f"{stored.id} is not a run of format {FORMAT}; upgrade agentstate-client")
        self.stored = stored
        self.body: dict[str, Any] = stored.body
        self.id: str = self.body["id"]
        self.thread: str = self.body["thread"]
        self.status: RunStatus = self.body["status"]
        self.key: str = self.body["key"]
        self.events = stored.tags["events"]
        self.is_finished = is_final(self.status)
        self.is_stopping = "stopping" in stored.tags
        # Only the server can name an author. The next write copies it from the version that added the answer.
        self.answers: list[dict[str, Any]] = [{"by": stored.by, **one} for one in self.body["answers"]]

    def public(self) -> Run:
        fields = {name: self.body[name] for name in Run.model_fields if name in self.body}
        times = {"created_at": self.stored.created_at, "updated_at": self.stored.ts}
        return Run.model_validate({**fields, "answers": self.answers, **times})

    def change(self, fields: Mapping[str, Any], *, stopping: bool = False) -> Operation:
        """Returns the operation that sets fields of this version."""
        if self.answers != self.body["answers"]:
            fields = {"answers": self.answers, **fields}
        values = {f"/body/{name}": value for name, value in fields.items()}
        values["/tags"] = _tags({**self.body, **fields}, stopping)
        if is_final(fields.get("status")):
            values |= {"/ttl_seconds": self.body["retention_seconds"], "/body/questions": []}
        patch = [{"op": "add", "path": path, "value": value} for path, value in values.items()]
        return {"op": "patch", "id": self.stored.id, "patch": patch, "if_match": self.stored.commit_seq}

    def once_key(self, name: str) -> str:
        return hashlib.sha256(f"{self.key}/{name}".encode()).hexdigest()[:32]

    @property
    def results(self) -> str:
        """The prefix of the results of ``once``."""
        return f"runs/result/{self.key}/"


def is_final(status: object) -> bool:
    return status in ("done", "stopped", "failed")


def checked_name(kind: str, name: object) -> str:
    if isinstance(name, str):
        check_characters(name)
        if 0 < len(name.encode()) <= _NAME_BYTES and not _CONTROL.search(name):
            return name
    raise ConfigurationError(
        f"{name!r} is not a valid {kind}; use a string of 1 to {_NAME_BYTES} bytes without control characters"
    )


def run_id(id: str) -> str:
    return f"runs/run/{checked_name('id of a run', id)}"


def queue_id(thread: str) -> str:
    """Also the key of the thread's lease."""
    return f"runs/queue/{checked_name('thread', thread)}"


def new_run(id: str, thread: str, input: Any, retention_seconds: int) -> Operation:
    body = {
        "format": FORMAT,
        "id": id,
        "thread": thread,
        "key": random_name(),
        "input": input,
        "status": "queued",
        "attempts": 0,
        "failures": 0,
        "interrupted": False,
        "questions": [],
        "answers": [],
        "retention_seconds": retention_seconds,
    }
    return {"op": "put", "id": run_id(id), "type": RUN, "body": body, "tags": _tags(body), "if_none_match": "*"}


def new_queue(thread: str, id: str) -> Operation:
    body, tags = {"thread": thread, "runs": [id]}, {"thread": thread, "state": "ready"}
    return {"op": "put", "id": queue_id(thread), "type": QUEUE, "body": body, "tags": tags, "if_none_match": "*"}


def queue_state(thread: str, state: Literal["ready", "waiting"], not_before: str | None = None) -> Operation:
    return {"op": "patch", "id": queue_id(thread), "patch": {"tags": {"state": state}, "not_before": not_before}}


def event_of(message: Mapping[str, Any], offset: int) -> RunEvent:
    return RunEvent(message["type"], message.get("data"), offset, message.get("step"))


def valid_output(events: Iterable[RunEvent]) -> list[RunEvent]:
    """Returns the ``output`` events of a run that no ``restart`` has voided."""
    output: list[RunEvent] = []
    for event in events:
        if event.type == "output":
            output.append(event)
        elif event.type == "restart":
            output = [one for one in output if one.offset <= event.data["offset"]]
    return output


def _tags(body: Mapping[str, Any], stopping: bool = False) -> dict[str, str]:
    tags = {"thread": body["thread"], "status": body["status"], "events": f"runs/events/{body['key']}"}
    return {**tags, "stopping": "true"} if stopping else tags
