"""The JSON forms of LangGraph's values, as its clients expect them."""

import dataclasses
import json
from base64 import b64encode
from collections.abc import Mapping
from datetime import timedelta
from decimal import Decimal
from typing import Any

from langgraph.types import PregelTask, Send, StateSnapshot
from pydantic import BaseModel
from pydantic_core import to_jsonable_python

from .._json import plain, well_formed

_ADDRESS = ("thread_id", "checkpoint_ns", "checkpoint_id", "checkpoint_map")
OWN_PREFIX = "agentstate_"
"""Begins the keys of metadata that belong to the adapter."""


def jsonable(value: Any) -> Any:
    """Returns a copy with only the types of JSON. Bytes become base64, and NaN becomes null."""
    try:
        text = _ENCODER.encode(value)
    except TypeError:
        # A key is no string or number.
        text = _ENCODER.encode(plain(value))
    return _DECODER.decode(text)


def response_text(value: Any) -> str:
    """Takes JSON. Python's client refuses half of a character, even as an escape."""
    return well_formed(_ENCODER.encode(value))


def _json_form(value: Any) -> Any:
    if isinstance(value, BaseModel):
        return value.model_dump(warnings=False)
    if isinstance(value, (bytes, bytearray)):
        return b64encode(value).decode()
    if isinstance(value, BaseException):
        return error_json(value)
    if isinstance(value, Send):
        return {"node": value.node, "input": value.arg}
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, Decimal):
        return float(value)
    if isinstance(value, timedelta):
        return value.total_seconds()
    return value.tolist() if hasattr(value, "tolist") else to_jsonable_python(value, fallback=plain)


_ENCODER = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=_json_form)
_DECODER = json.JSONDecoder(parse_constant=lambda _: None)


def error_json(error: BaseException) -> dict[str, str]:
    return {"error": type(error).__name__, "message": str(error)}


def with_interrupts(values: Any, interrupts: list[Any]) -> dict[str, Any]:
    return {**(values if isinstance(values, Mapping) else {}), "__interrupt__": interrupts}


def address_of(config: Mapping[str, Any] | None) -> dict[str, Any] | None:
    """Returns the fields of a config that name a checkpoint."""
    fields = (config or {}).get("configurable", {})
    return {name: fields[name] for name in _ADDRESS if name in fields} or None


def visible_metadata(metadata: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in metadata.items() if not name.startswith(OWN_PREFIX)}


def state_json(state: StateSnapshot | None) -> dict[str, Any]:
    if state is None or state.metadata is None:
        absent = ("metadata", "created_at", "checkpoint", "parent_checkpoint", "checkpoint_id", "parent_checkpoint_id")
        return {"values": {}, "next": [], "tasks": [], "interrupts": [], **dict.fromkeys(absent)}
    checkpoint, parent = address_of(state.config), address_of(state.parent_config)
    return {
        "values": jsonable(state.values),
        "next": [*state.next],
        "tasks": [_task_json(task) for task in state.tasks],
        "interrupts": jsonable(state.interrupts),
        "metadata": jsonable(visible_metadata(state.metadata)),
        "created_at": state.created_at,
        "checkpoint": checkpoint,
        "parent_checkpoint": parent,
        "checkpoint_id": checkpoint and checkpoint["checkpoint_id"],
        "parent_checkpoint_id": parent and parent["checkpoint_id"],
    }


def _task_json(task: PregelTask) -> dict[str, Any]:
    inner = task.state
    return {
        "id": task.id,
        "name": task.name,
        "path": jsonable(task.path),
        "error": error_of(task),
        "interrupts": jsonable(task.interrupts),
        "checkpoint": None if isinstance(inner, StateSnapshot) else address_of(inner),
        "state": state_json(inner) if isinstance(inner, StateSnapshot) else None,
        "result": jsonable(task.result),
    }


def error_of(task: PregelTask) -> str | None:
    """A checkpoint has the ``repr`` of an error. A cancellation is no failure of the task."""
    error: object = task.error
    text = error if error is None or isinstance(error, str) else repr(error)
    return None if text is None or text.startswith("CancelledError(") else text
