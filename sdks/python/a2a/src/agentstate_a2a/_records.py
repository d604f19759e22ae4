"""A task is a session log with one record for each version. See FORMAT.md."""

import hashlib
import json
from collections.abc import Iterable
from typing import Any, NamedTuple

from a2a.server.events import Event
from a2a.types.a2a_pb2 import StreamResponse, Task, TaskArtifactUpdateEvent, TaskStatusUpdateEvent
from a2a.utils.proto_utils import to_stream_response
from agentstate.session_log import json_text, segment
from google.protobuf.json_format import MessageToDict, ParseDict

FRAMEWORK = "a2a"
# The parser's default of 100 would refuse nested data that was saved without an error.
_PARSING: dict[str, Any] = {"ignore_unknown_fields": True, "max_recursion_depth": 1_000}


class Record(NamedTuple):
    """The event of a version. The whole task is only needed if it doesn't follow from the event."""

    event: Event | None
    snapshot: Task | None

    def encode(self) -> str:
        item = {}
        if self.event is not None:
            item["event"] = MessageToDict(to_stream_response(self.event))
        if self.snapshot is not None:
            item["snapshot"] = MessageToDict(self.snapshot)
        return json_text([item])

    @classmethod
    def decode(cls, text: str) -> "Record":
        [item] = json.loads(text)
        response = ParseDict(item.get("event", {}), StreamResponse(), **_PARSING)
        kind = response.WhichOneof("payload")
        snapshot = ParseDict(item["snapshot"], Task(), **_PARSING) if "snapshot" in item else None
        return cls(getattr(response, kind) if kind else None, snapshot)


def prefix_of(owner: str, task_id: str) -> str:
    return f"{segment(owner)}/{segment(task_id)}/"


def digest_of(task: Task) -> str:
    return hashlib.sha256(task.SerializeToString(deterministic=True)).hexdigest()


def replay(records: Iterable[Record]) -> Task:
    """Returns the task after these records. The rules belong to the format, so they aren't taken from the A2A SDK."""
    task = Task()
    for event, snapshot in records:
        if snapshot is not None:
            task.CopyFrom(snapshot)
        elif isinstance(event, Task):
            task.CopyFrom(event)
        elif isinstance(event, TaskStatusUpdateEvent):
            _update_status(task, event)
        elif isinstance(event, TaskArtifactUpdateEvent):
            _update_artifact(task, event)
    return task


def _update_status(task: Task, event: TaskStatusUpdateEvent) -> None:
    if task.status.HasField("message"):
        task.history.append(task.status.message)
    task.status.CopyFrom(event.status)
    for key, value in event.metadata.fields.items():
        task.metadata.fields[key].CopyFrom(value)


def _update_artifact(task: Task, event: TaskArtifactUpdateEvent) -> None:
    artifact = next((one for one in task.artifacts if one.artifact_id == event.artifact.artifact_id), None)
    if artifact is None:
        task.artifacts.append(event.artifact)
    elif event.append:
        artifact.parts.extend(event.artifact.parts)
        for key, value in event.artifact.metadata.fields.items():
            artifact.metadata.fields[key].CopyFrom(value)
    else:
        artifact.CopyFrom(event.artifact)
