"""The JSON forms of LangGraph's values, as its clients expect them."""

from collections.abc import Mapping
from typing import Any

from langgraph.types import PregelTask, Send, StateSnapshot
from pydantic_core import to_jsonable_python

from .._json import plain

_ADDRESS = ("thread_id", "checkpoint_ns", "checkpoint_id", "checkpoint_map")
OWN_PREFIX = "agentstate_"
"""Begins the keys of metadata that belong to the adapter."""


def jsonable(value: Any) -> Any:
    """Returns a copy with only the types of JSON. Bytes become base64, and NaN becomes null."""
    try:
        return to_jsonable_python(value, inf_nan_mode="null", bytes_mode="base64", fallback=_fallback)
    except ValueError:
        # A model with a field that it can't serialize, or a key with half of a character.
        return to_jsonable_python(plain(value), inf_nan_mode="null")


def _fallback(value: Any) -> Any:
    if isinstance(value, BaseException):
        return error_json(value)
    if isinstance(value, Send):
        return {"node": value.node, "input": value.arg}
    if isinstance(value, Mapping):
        return dict(value)
    return value.tolist() if hasattr(value, "tolist") else plain(value)


def error_json(error: BaseException) -> dict[str, str]:
    return {"error": type(error).__name__, "message": str(error)}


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
