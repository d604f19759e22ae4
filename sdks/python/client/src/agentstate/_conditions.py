"""Refuses conditions without a value.

The server treats ``null`` as omitted, so such a condition would match more objects than the program intends, for
example those of all users.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .errors import ConfigurationError


def check_filter(filter: Mapping[str, Any] | None) -> None:
    """Raises an error if a filter, or one of its conditions, is ``None``. Inside ``where``, that means JSON's null."""
    if filter is None:
        raise missing("filter")
    for name in ("tags", "type", "prefix", "id", "where"):
        if name not in filter:
            continue
        value = filter[name]
        if value is None:
            raise missing(name)
        if name != "where" and isinstance(value, Mapping):
            for key, member in value.items():
                if member is None:
                    raise missing(f"{name}.{key}")


def check_version(conditions: Mapping[str, Any], path: str = "") -> None:
    """Raises an error if ``if_match`` or ``if_none_match`` is ``None``, unless the other one is set."""
    if conditions.get("if_match") is not None or conditions.get("if_none_match"):
        return
    for name in ("if_match", "if_none_match"):
        if name in conditions and conditions[name] is None:
            raise missing(path + name)


def missing(path: str) -> ConfigurationError:
    """Returns the error for a condition without a value."""
    return ConfigurationError(f'the condition "{path}" is None; set or omit it')
