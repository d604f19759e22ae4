"""The errors of handlers as JSON."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from pydantic_core import InitErrorDetails, PydanticCustomError, ValidationError

from .._calls import json_of

_VALUE_BYTES = 16_384
_FIELDS = 32
_CAUSES = 2
# These attributes of an HTTP client's errors can contain credentials.
_PRIVATE_FIELDS = ("config", "headers", "options", "request")
_OnMissing = Callable[[str], Exception]
"""Returns the error that fails a run whose handler needs something that was not stored."""


def causes_of(error: BaseException) -> list[BaseException]:
    """Returns an error, its causes, and the members of a group."""
    found = [error]
    for one in found:
        members = getattr(one, "exceptions", ())
        for cause in (one.__cause__, *(members if isinstance(members, tuple) else ())):
            if isinstance(cause, BaseException) and not any(cause is known for known in found):
                found.append(cause)
    return found


def _is_storable(value: Any) -> bool:
    try:
        return len(content := json_of(value)) <= _VALUE_BYTES and json.loads(content) == value
    except Exception:
        return False


def stored_error(error: BaseException, depth: int = 0) -> dict[str, Any]:
    """Of an attribute that is not JSON, such as a response, it keeps only the numbers, such as the status."""
    attributes = dict([*vars(error).items()][:_FIELDS])
    fields = {name: one for name, one in attributes.items() if name not in _PRIVATE_FIELDS and _is_storable(one)}
    return {
        "class": type(error).__name__,
        "python": [[kind.__module__, kind.__qualname__] for kind in type(error).__mro__ if issubclass(kind, Exception)],
        "message": str(error)[:_VALUE_BYTES],
        "args": [_stored_argument(one, depth) for one in [*_arguments_of(error)][:_FIELDS]],
        "fields": fields,
        "parts": {name: _numbers_of(one) for name, one in attributes.items() if name not in fields},
        **({"cause": stored_error(error.__cause__, depth + 1)} if error.__cause__ and depth < _CAUSES else {}),
    }


def _arguments_of(error: BaseException) -> Any:
    if isinstance(error, ValidationError):
        lines = [{"type": one["type"], "loc": [*one["loc"]], "msg": one["msg"]} for one in error.errors()[:_FIELDS]]
        return [error.title, lines]
    # ``OSError`` has its file name only here.
    return error.__reduce__()[1] if isinstance(error, OSError) else error.args


def _stored_argument(value: Any, depth: int) -> Mapping[str, Any]:
    if isinstance(value, bytes):
        return {"bytes": value[:_VALUE_BYTES].decode("latin-1")}
    if isinstance(value, (list, tuple)) and value and all(isinstance(one, Exception) for one in value):
        return {"errors": [stored_error(one, depth + 1) for one in value[:_FIELDS]]}
    return {"value": value if _is_storable(value) else str(value)[:_VALUE_BYTES]}


def _numbers_of(value: Any) -> dict[str, Any]:
    members = getattr(value, "__dict__", {}).items()
    return dict([(name, one) for name, one in members if isinstance(one, int) and name[0] != "_"][:_FIELDS])


class _Part:
    """Stands in for an attribute that was not stored whole."""

    def __init__(self, name: str, numbers: Mapping[str, Any], on_missing: _OnMissing) -> None:
        vars(self).update(numbers, _missing=lambda member: on_missing(f"its attribute {name}.{member}"))

    def __getattr__(self, member: str) -> Any:
        raise AttributeError(member) if member.startswith("_") else self._missing(member)

    def __getitem__(self, key: Any) -> Any:
        raise self._missing(key)


def _subclasses(kind: type[Exception]) -> Iterator[type[Exception]]:
    yield kind
    for subclass in kind.__subclasses__():
        yield from _subclasses(subclass)


def rebuilt_error(stored: Mapping[str, Any], on_missing: _OnMissing) -> Exception | None:
    """Returns ``None`` if the class can't be rebuilt. It imports nothing, because clients can write results."""
    names, loaded = [tuple(name) for name in stored.get("python", ())], {*_subclasses(Exception)}
    found = [[kind for kind in loaded if (kind.__module__, kind.__qualname__) == name] for name in names]
    # An ``except`` can't name a class whose module is not imported, but it can name its bases.
    if not names or any(len(kinds) != 1 and name[0] in sys.modules for name, kinds in zip(names, found, strict=True)):
        return None
    try:
        kind = found[0][0] if found[0] else type(stored["class"], tuple(kinds[0] for kinds in found if kinds), {})
        error = _instance_of(kind, [_rebuilt_argument(one, on_missing) for one in stored["args"]])
        vars(error).update({name: _Part(name, numbers, on_missing) for name, numbers in stored["parts"].items()})
        vars(error).update(stored["fields"])
    except Exception:
        return None
    error.__cause__ = rebuilt_error(stored["cause"], on_missing) if "cause" in stored else None
    return error


def _rebuilt_argument(stored: Mapping[str, Any], on_missing: _OnMissing) -> Any:
    if "errors" in stored:
        return [rebuilt_error(one, on_missing) for one in stored["errors"]]
    return stored["bytes"].encode("latin-1") if "bytes" in stored else stored["value"]


def _instance_of(kind: type[Exception], arguments: Sequence[Any]) -> Exception:
    if kind is ValidationError:
        title, lines = arguments
        details = [
            InitErrorDetails(type=PydanticCustomError(one["type"], one["msg"]), loc=tuple(one["loc"]), input=None)
            for one in lines
        ]
        return ValidationError.from_exception_data(title, details)
    # The constructor of a subclass can need other arguments than ``args``.
    error = kind.__new__(kind, *arguments)
    next(base for base in kind.__mro__ if base.__module__ == "builtins").__init__(error, *arguments)  # type: ignore[misc]
    return error
