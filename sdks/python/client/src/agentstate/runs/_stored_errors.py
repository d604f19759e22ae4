"""The errors of handlers as JSON."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from .._calls import json_of

_VALUE_BYTES = 16_384
_FIELDS = 32
_CAUSES = 2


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
    """Attributes that are not JSON, such as a response, are left out."""
    # ``OSError`` has its file name only here.
    arguments = error.__reduce__()[1] if isinstance(error, OSError) else error.args
    fields = [(name, value) for name, value in vars(error).items() if _is_storable(value)]
    return {
        "class": type(error).__name__,
        "python": [[kind.__module__, kind.__qualname__] for kind in type(error).__mro__ if issubclass(kind, Exception)],
        "message": str(error)[:_VALUE_BYTES],
        "args": [one if _is_storable(one) else str(one)[:_VALUE_BYTES] for one in [*arguments][:_FIELDS]],
        "fields": dict(fields[:_FIELDS]),
        **({"cause": stored_error(error.__cause__, depth + 1)} if error.__cause__ and depth < _CAUSES else {}),
    }


def _subclasses(kind: type[Exception]) -> Iterator[type[Exception]]:
    yield kind
    for subclass in kind.__subclasses__():
        yield from _subclasses(subclass)


def rebuilt_error(stored: Mapping[str, Any]) -> Exception | None:
    """Returns ``None`` if the class can't be rebuilt. It imports nothing, because clients can write results."""
    names, loaded = [tuple(name) for name in stored.get("python", ())], {*_subclasses(Exception)}
    found = [[kind for kind in loaded if (kind.__module__, kind.__qualname__) == name] for name in names]
    # An ``except`` can't name a class whose module is not imported, but it can name its bases.
    if not names or any(len(kinds) != 1 and name[0] in sys.modules for name, kinds in zip(names, found, strict=True)):
        return None
    try:
        kind = found[0][0] if found[0] else type(stored["class"], tuple(kinds[0] for kinds in found if kinds), {})
        # The constructor of a subclass can need other arguments than ``args``.
        built_in = next(base for base in kind.__mro__ if base.__module__ == "builtins")
        error: Exception = kind.__new__(kind, *stored["args"])
        built_in.__init__(error, *stored["args"])  # type: ignore[misc]
        vars(error).update(stored["fields"])
        str(error)
    except Exception:
        return None
    error.__cause__ = rebuilt_error(stored["cause"]) if "cause" in stored else None
    return error
