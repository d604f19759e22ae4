"""Refuses conditions without a value.

The server treats ``null`` as omitted, so such a condition would match more objects than the program intends, for
example those of all users.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..errors import ConfigurationError

_FILTER_FIELDS = ("tags", "type", "prefix", "id", "where")


def check_filter(filter: Mapping[str, Any] | None) -> None:
    """Raises an error if the filter of a deletion, erasure, claim or search, or one of its conditions, is ``None``."""
    if filter is None:
        raise missing("filter")
    for name in _FILTER_FIELDS:
        if name in filter and filter[name] is None:
            raise missing(name)
    check_read_filter(filter)


def check_read_filter(filter: Mapping[str, Any]) -> None:
    """A plain read treats a field that is ``None`` as omitted, but not a tag or bound. In ``where``, it means null."""
    for name in ("tags", "id"):
        members = filter.get(name)
        for key, member in members.items() if isinstance(members, Mapping) else ():
            if member is None:
                raise missing(f"{name}.{key}")


def check_version(conditions: Mapping[str, Any], path: str = "") -> None:
    """Raises an error if ``if_match`` is ``None``, unless ``if_none_match`` is set."""
    if "if_match" in conditions and conditions["if_match"] is None and not conditions.get("if_none_match"):
        raise missing(f"{path}if_match")


def missing(path: str) -> ConfigurationError:
    """Returns the error for a condition without a value."""
    return ConfigurationError(f'the condition "{path}" is None; set or omit it')
