"""The readable fields of a thread: its summary for lists, and the text of its messages for searches."""

import math
import zlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from langgraph.checkpoint.serde.types import TASKS

from ._json import is_well_formed, well_formed

_PREVIEW_CHARACTERS = 200
_TEXT_CHARACTERS = 32_768
_NAME_CHARACTERS = 128
_METADATA_CHARACTERS = 2_048
# An object has at most 64 tags, whose names and values have at most 256 bytes.
_METADATA_NAMES = 60
_TAG_BYTES = 256
_REMEMBERED_CHECKPOINTS = 1_000
_OWN_METADATA = frozenset(("source", "step", "thread_id", "checkpoint_id", "checkpoint_ns"))
_ROLES = {"user": "human", "assistant": "ai"}
_NULL_TASK = "00000000-0000-0000-0000-000000000000"
_REMOVE_ALL = "__remove_all__"
SUMMARY_FIELDS = ("checkpoint_id", "steps", "size", "opaque", "message", "metadata", "pause", "unfinished")


def updated(body: dict[str, Any], updates: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Adds fields to a summary. They can arrive in any order, so those of an earlier checkpoint are ignored."""
    for fields in updates:
        if "pause" in fields and fields["pause"][0] >= body.get("pause", [""])[0]:
            body["pause"] = fields["pause"]
        if "checkpoint_id" in fields and fields["checkpoint_id"] >= body.get("checkpoint_id", ""):
            metadata = _merged(body.get("metadata", {}), fields.get("metadata", {}))
            body.update({name: value for name, value in fields.items() if name != "pause"}, metadata=metadata)
            if body.get("opaque"):
                body.update(message=None, metadata={})
    return body


def status_of(body: Mapping[str, Any]) -> str:
    (checkpoint_id, status), latest = body.get("pause", ("", "idle")), body.get("checkpoint_id", "")
    if status != "idle" and checkpoint_id >= latest:
        return str(status)
    return "unfinished" if body.get("unfinished") == latest else "idle"


def has_next_nodes(values: Mapping[str, Any]) -> bool:
    """Whether a channel of a checkpoint triggers a node. The saver lacks the graph, and relies on their names."""
    return any(
        name == "__start__"
        or name.startswith("branch:to:")
        or (name == TASKS and bool(value))
        or (name.startswith("join:") and isinstance(value, set) and len(value) > name.count("+"))
        for name, value in values.items()
    )


def tags_of(body: Mapping[str, Any]) -> dict[str, str]:
    return {"status": status_of(body), **metadata_tags(body.get("metadata", {}))}


def metadata_tags(metadata: Mapping[str, object]) -> dict[str, str]:
    """Returns a tag for each short string and each integer. Unlike fields of the body, tags are always indexed."""
    tags = {}
    for name, value in metadata.items():
        text = int(value) if isinstance(value, float) and value.is_integer() else value
        if isinstance(text, (str, int)) and not isinstance(text, bool):
            tag = f"metadata.{name}", str.__str__(text) if isinstance(text, str) else f"{text:d}"
            if all(len(part.encode(errors="replace")) <= _TAG_BYTES for part in tag):
                tags[tag[0]] = tag[1]
    return tags


def summary_fields_of_writes(checkpoint_id: str, task_id: str, writes: Sequence[tuple[str, Any]]) -> dict[str, Any]:
    channels = dict(writes)
    if "__error__" in channels:
        # A cancellation is no failure of the node.
        is_cancelled = isinstance(error := channels["__error__"], BaseException) and not isinstance(error, Exception)
        return {} if is_cancelled else {"pause": [checkpoint_id, "failed"]}
    if "__interrupt__" in channels:
        return {"pause": [checkpoint_id, "waiting"]}
    return {"pause": [checkpoint_id, "idle"]} if "__resume__" in channels and task_id == _NULL_TASK else {}


def readable_summary_fields(messages: object, metadata: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the last message, and the user's metadata that JSON can hold."""
    fields: dict[str, Any] = {"metadata": {name: value for name, value in metadata.items() if _is_listed(name, value)}}
    if isinstance(messages, list):
        fields["message"] = _preview(messages[-1]) if messages else None
    return fields


def texts_of(messages: Sequence[object]) -> list[str]:
    # Each step reads all messages, and most have a string as their content.
    return [text if type(text := getattr(one, "content", None)) is str else _text_of(one) for one in messages]


def searchable(
    texts: Sequence[str], parent: Sequence[int] | None, parent_texts: Callable[[], Sequence[str]], keep_last: int | None
) -> dict[str, Any]:
    """Returns the fields ``said`` and ``text`` of a checkpoint. ``parent`` is the ``said`` of its parent."""
    count, parent_checksum, age = parent or (0, 0, 0)
    checksum = _checksum(texts[:count])
    if parent is None or (keep_last and age + 1 >= keep_last):
        added, age = texts, -1
    elif checksum == parent_checksum:
        added = texts[count:]
    else:
        known = set(parent_texts())
        added = [text for text in texts if text not in known]
    said = {"said": [len(texts), _checksum(texts[count:], checksum), age + 1]}
    return {**said, "text": text} if (text := joined(added)) else said


def joined(texts: Sequence[str]) -> str:
    """Returns the last texts that fit into a checkpoint."""
    kept: list[str] = []
    room = _TEXT_CHARACTERS
    for text in filter(None, reversed(texts)):
        kept.append(text[:room])
        if (room := room - len(text) - 1) <= 0:
            break
    return well_formed("\n".join(reversed(kept)))


def _checksum(texts: Sequence[str], start: int = 0) -> int:
    return zlib.crc32("\0".join([*texts, ""]).encode(errors="surrogatepass"), start)


def replayed(values: Iterable[object]) -> list[object]:
    """Applies a snapshot and writes of a delta channel. The saver lacks its reducer, and assumes ``add_messages``."""
    messages: dict[object, object] = {}
    for value in values:
        if _replacement(value) is not None:
            messages.clear()
        for message in _messages_in(value):
            id = _field(message, "id") or object()
            if _role_of(message) != "remove":
                messages[id] = message
            elif id == _REMOVE_ALL:
                messages.clear()
            else:
                messages.pop(id, None)
    return list(messages.values())


def _replacement(value: object) -> object:
    """Returns the content of a snapshot or of an ``Overwrite``."""
    return value.get("__overwrite__") if isinstance(value, dict) else getattr(value, "value", None)


def _messages_in(value: object) -> list[object]:
    content = value if (replacement := _replacement(value)) is None else replacement
    return content if isinstance(content, list) else [content]


class WrittenMessages:
    """The recent writes to ``messages``. If that is a delta channel, the next checkpoint does not contain them."""

    def __init__(self) -> None:
        self._writes: dict[tuple[str, str | None], dict[tuple[str, str], list[object]]] = {}

    def add(
        self, thread_id: str, checkpoint_id: str, task: Mapping[str, str], writes: Sequence[tuple[str, object]]
    ) -> None:
        if values := [value for channel, value in writes if channel == "messages"]:
            if len(self._writes) >= _REMEMBERED_CHECKPOINTS:
                self._writes.clear()
            self._writes.setdefault((thread_id, checkpoint_id), {})[task["task_path"], task["task_id"]] = values

    def after(self, thread_id: str, parent: str | None, value: object) -> object:
        """Returns the ``value`` of a new checkpoint if it is a list, and otherwise the messages that its step wrote."""
        tasks = self._writes.pop((thread_id, parent), {})
        if isinstance(value, list):
            return value
        # A snapshot of the channel can take the place of the writes.
        values = [one for task in sorted(tasks) for one in tasks[task]] or [value]
        written = [message for one in values for message in _messages_in(one)]
        return [
            {"role": role, "content": _text_of(one)}
            for one in written
            if (role := _role_of(one)) != "remove" and (isinstance(one, str) or _field(one, "content") is not None)
        ] or None


def _is_listed(name: object, value: object) -> bool:
    if not isinstance(name, str) or name in _OWN_METADATA or name.startswith(("langgraph_", "ls_", "__")):
        return False
    if isinstance(value, float):
        return math.isfinite(value) and is_well_formed(name)
    return isinstance(value, (str, int)) and is_well_formed(f"{name}{value}")


def _merged(old: dict[str, Any], new: Mapping[str, Any]) -> dict[str, Any]:
    """Keeps the keys of earlier runs while there is room."""
    merged: dict[str, Any] = {}
    room = _METADATA_CHARACTERS
    for name, value in {**new, **old, **new}.items():
        if (size := len(name) + len(str(value))) <= room and len(merged) < _METADATA_NAMES:
            merged[name] = value
            room -= size
    return merged


def _preview(message: object) -> dict[str, str]:
    return {"role": _role_of(message), "text": well_formed(_text_of(message)[:_PREVIEW_CHARACTERS])}


def _role_of(message: object) -> str:
    role = _field(message, "role") or _field(message, "type")
    role = well_formed(role[:_NAME_CHARACTERS]) if isinstance(role, str) else "human"
    return _ROLES.get(role, role)


def _text_of(message: object) -> str:
    content = message if isinstance(message, str) else _field(message, "content")
    if not isinstance(content, list):
        return content if isinstance(content, str) else ""
    texts = (block if isinstance(block, str) else _field(block, "text") for block in content)
    return "\n".join(text for text in texts if isinstance(text, str))


def _field(message: object, name: str) -> object:
    """A message is an object, a dictionary, or a pair of role and content."""
    if isinstance(message, (tuple, list)):
        message = dict(zip(("role", "content"), message, strict=False))
    # Unlike getattr, this is quick for a field that a pydantic model lacks.
    return (message if isinstance(message, dict) else getattr(message, "__dict__", {})).get(name)
