"""The errors of handlers as JSON."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

from pydantic_core import InitErrorDetails, PydanticCustomError, ValidationError

from .._calls import json_of
from .._input.unicode import beginning_of

_VALUE_BYTES = 16_384
_SUMMARY_BYTES = 200
_FIELDS = 32
_CAUSES = 2
# These attributes of an HTTP client's errors can contain credentials.
_PRIVATE_FIELDS = ("config", "headers", "options", "request")
# The text of these values restores them exactly.
_PARSERS: dict[type, Callable[[str], Any]] = {
    Decimal: Decimal,
    UUID: UUID,
    date: date.fromisoformat,
    datetime: datetime.fromisoformat,
}
_COLLECTIONS = (list, tuple, set, frozenset)
_OnMissing = Callable[[str], BaseException]
"""Returns the error that ends an attempt whose handler needs something that was not stored."""


def causes_of(error: BaseException, *, with_contexts: bool = False) -> list[BaseException]:
    """Returns an error, its causes, and the members of a group."""
    found = [error]
    for one in found:
        members = getattr(one, "exceptions", ())
        context = one.__context__ if with_contexts else None
        for cause in (one.__cause__, context, *(members if isinstance(members, tuple) else ())):
            if isinstance(cause, BaseException) and not any(cause is known for known in found):
                found.append(cause)
    return found


def message_of(error: BaseException) -> str:
    try:
        return str(error)
    except Exception:
        return "an error without a text"


def summary_of(error: BaseException) -> str:
    """Returns the class of an error, and the beginning of its message."""
    name = type(error).__name__
    message = message_of(error)
    return beginning_of(f"{name}: {message}" if message else name, _SUMMARY_BYTES)


def _is_storable(value: Any) -> bool:
    try:
        return len(content := json_of(value)) <= _VALUE_BYTES and json.loads(content) == value
    except Exception:
        return False


def stored_error(error: BaseException, depth: int = 0) -> dict[str, Any]:
    """Of an attribute that it can't restore, such as a response, it keeps only the numbers, such as the status.

    Workers of 0.3 ignore ``typed``, ``shapes`` and ``details``.
    """
    attributes = dict([*vars(error).items()][:_FIELDS])
    public = {name: value for name, value in attributes.items() if name not in _PRIVATE_FIELDS}
    fields = {name: value for name, value in public.items() if _is_storable(value)}
    parts = {name: value for name, value in attributes.items() if name not in fields}
    stored: dict[str, Any] = {
        "class": type(error).__name__,
        "python": [_name_of(kind) for kind in type(error).__mro__ if issubclass(kind, Exception)],
        "message": message_of(error)[:_VALUE_BYTES],
        "args": [_stored_argument(value, depth) for value in [*_arguments_of(error)][:_FIELDS]],
        "fields": fields,
        "parts": {name: _numbers_of(value) for name, value in parts.items()},
        "shapes": {name: _shape_of(value) for name, value in parts.items()},
        "typed": {name: typed for name, value in public.items() if (typed := _typed(value, depth))},
    }
    if error.__cause__ and depth < _CAUSES:
        stored["cause"] = stored_error(error.__cause__, depth + 1)
    if isinstance(error, ValidationError):
        stored["details"] = _details_of(error)
    return stored


def _name_of(kind: type) -> list[str]:
    return [kind.__module__, kind.__qualname__]


def _arguments_of(error: BaseException) -> Any:
    if isinstance(error, ValidationError):
        lines = [{"type": one["type"], "loc": [*one["loc"]], "msg": one["msg"]} for one in error.errors()[:_FIELDS]]
        return [error.title, lines]
    # ``OSError`` has its file name only here.
    return error.__reduce__()[1] if isinstance(error, OSError) else error.args


def _details_of(error: ValidationError) -> list[Any] | None:
    """Returns the inputs and limits, if they restore the error exactly. They don't if its model hides the inputs."""
    with suppress(Exception):
        details: list[Any] = json.loads(error.json(include_url=False))
        if _is_storable(details) and str(ValidationError.from_exception_data(error.title, details)) == str(error):
            return details
    return None


def _stored_argument(value: Any, depth: int) -> Mapping[str, Any]:
    if isinstance(value, bytes):
        return {"bytes": value[:_VALUE_BYTES].decode("latin-1")}
    if isinstance(value, (list, tuple)) and value and all(isinstance(one, Exception) for one in value):
        return {"errors": [stored_error(one, depth + 1) for one in value[:_FIELDS]]}
    return {"value": value if _is_storable(value) else str(value)[:_VALUE_BYTES], **(_typed(value, depth) or {})}


def _typed(value: Any, depth: int) -> dict[str, Any] | None:
    """Returns the exact form of a value that JSON would change, if it has one."""
    kind = type(value)
    typed: dict[str, Any] | None = None
    if isinstance(value, Enum):
        typed = {"enum": _name_of(kind), "member": value.name}
    elif kind in _PARSERS:
        typed = {"type": kind.__name__, "text": str(value)}
    elif kind is bytes:
        typed = {"bytes": value.decode("latin-1")}
    elif isinstance(value, Exception) and depth < _CAUSES:
        typed = {"error": stored_error(value, depth + 1)}
    elif kind in _COLLECTIONS and depth < _CAUSES and len(value) <= _FIELDS and not _is_storable(value):
        typed = {"type": kind.__name__, "items": [_typed(item, depth + 1) or {"value": item} for item in value]}
    return typed if typed and _is_storable(typed) else None


def _numbers_of(value: Any) -> dict[str, Any]:
    members = getattr(value, "__dict__", {}).items()
    return dict([(name, one) for name, one in members if isinstance(one, int) and name[0] != "_"][:_FIELDS])


def _shape_of(value: Any) -> dict[str, Any]:
    shape: dict[str, Any] = {"class": _name_of(type(value))}
    with suppress(Exception):
        shape["truth"] = bool(value)
    return shape


class _Part:
    """Stands in for an attribute that was not stored whole. It ends the attempt rather than give a wrong result."""

    def __init__(self, name: str, numbers: Mapping[str, Any], shape: Mapping[str, Any], on_missing: _OnMissing) -> None:
        vars(self).update(numbers)
        self._shape = shape
        self._missing: _OnMissing = lambda member: on_missing(f"its attribute {name}{member}")

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """For ``isinstance``."""
        module, name = self._shape.get("class", ("", ""))
        kind = getattr(sys.modules.get(module), "__dict__", {}).get(name)
        return kind if isinstance(kind, type) else _Part

    def __bool__(self) -> bool:
        return bool(self._shape.get("truth", True))

    def __eq__(self, other: object) -> bool:
        if other is self or other is None:
            return other is self
        raise self._missing("")

    __hash__ = object.__hash__

    def __getattr__(self, member: str) -> Any:
        raise AttributeError(member) if member.startswith("_") else self._missing(f".{member}")

    def __getitem__(self, key: Any) -> Any:
        raise self._missing(f".{key}")


def _subclasses(kind: type) -> Iterator[type]:
    if "_is_stand_in" not in vars(kind):
        yield kind
    subclass: type
    for subclass in type.__subclasses__(kind):
        yield from _subclasses(subclass)


class Rebuilder:
    """Rebuilds stored errors. It imports nothing, because clients can write results."""

    def __init__(self, classes: Sequence[type], on_missing: _OnMissing) -> None:
        """``classes`` and their bases take precedence over other classes with their names."""
        self._classes = classes
        self._on_missing = on_missing

    def error(self, stored: Mapping[str, Any]) -> Exception | None:
        """Returns ``None`` if the class can't be rebuilt."""
        try:
            kind = self._class_of(stored)
            error = self._instance_of(kind, stored)
        except Exception:
            return None
        # A message can depend on values that were not stored.
        with suppress(Exception):
            if not self._has_exact_message(kind, stored):
                error = self._instance_of(_with_message(kind, stored["message"]), stored)
        error.__cause__ = self.error(stored["cause"]) if "cause" in stored else None
        return error

    def _has_exact_message(self, kind: type[Exception], stored: Mapping[str, Any]) -> bool:
        try:
            probe = Rebuilder(self._classes, LookupError)._instance_of(kind, stored)
            return bool(str(probe)[:_VALUE_BYTES] == stored["message"])
        except Exception:
            return False

    def _named(self, name: Sequence[str], root: type) -> list[Any]:
        given = {base for kind in self._classes for base in kind.__mro__ if _name_of(base) == name}
        return [*(given or {kind for kind in _subclasses(root) if _name_of(kind) == name})]

    def _class_of(self, stored: Mapping[str, Any]) -> Any:
        names = stored.get("python", ())
        found = [self._named(name, Exception) for name in names]
        if found and len(found[0]) == 1:
            return found[0][0]
        # The class has moved to another module, or the other SDK has stored the error.
        if given := [kind for kind in self._classes if kind.__name__ == stored["class"]]:
            return given[0]
        # An ``except`` can't name a class whose module is not imported, but it can name its bases.
        is_unclear = any(len(kinds) != 1 and name[0] in sys.modules for name, kinds in zip(names, found, strict=True))
        if is_unclear or not names:
            raise LookupError(stored["class"])
        return type(stored["class"], tuple(kinds[0] for kinds in found if kinds), {})

    def _instance_of(self, kind: type[Exception], stored: Mapping[str, Any]) -> Exception:
        arguments = [*map(self._value, stored["args"])] if "args" in stored else [stored["message"]]
        if issubclass(kind, ValidationError):
            title, lines = arguments
            return kind.from_exception_data(title, stored.get("details") or [*map(_custom_line, lines)])
        # The constructor of a subclass can need other arguments than ``args``.
        error = kind.__new__(kind, *arguments)
        builtin: Any = next(base for base in kind.__mro__ if base.__module__ == "builtins")
        builtin.__init__(error, *arguments)
        for name, numbers in stored.get("parts", {}).items():
            vars(error)[name] = _Part(name, numbers, stored.get("shapes", {}).get(name, {}), self._on_missing)
        vars(error).update(stored.get("fields", {}))
        for name, typed in stored.get("typed", {}).items():
            with suppress(LookupError):
                vars(error)[name] = self._value(typed)
        return error

    def _value(self, stored: Mapping[str, Any]) -> Any:
        """Raises ``LookupError`` if the value has neither an exact form nor a plain one."""
        if "errors" in stored:
            return [*map(self.error, stored["errors"])]
        if "bytes" in stored:
            return stored["bytes"].encode("latin-1")
        if "error" in stored and (error := self.error(stored["error"])) is not None:
            return error
        with suppress(LookupError):
            if "enum" in stored and len(kinds := self._named(stored["enum"], Enum)) == 1:
                return kinds[0][stored["member"]]
            kind = {kind.__name__: kind for kind in (*_PARSERS, *_COLLECTIONS)}[stored["type"]]
            return _PARSERS[kind](stored["text"]) if kind in _PARSERS else kind(map(self._value, stored["items"]))
        return stored["value"]


def _custom_line(line: Mapping[str, Any]) -> InitErrorDetails:
    return InitErrorDetails(type=PydanticCustomError(line["type"], line["msg"]), loc=tuple(line["loc"]), input=None)


def _with_message(kind: type[Exception], message: str) -> type[Exception]:
    members = {"__module__": kind.__module__, "__qualname__": kind.__qualname__, "__str__": lambda _: message}
    return type(kind.__name__, (kind,), {"_is_stand_in": True, **members})
