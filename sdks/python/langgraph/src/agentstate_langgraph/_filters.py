"""The filters of the store, and the saver's filters on metadata.

The client decides whether an item matches. The server only narrows down the candidates.
"""

import operator
import re
from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Any, NamedTuple

from ._json import as_json, fits_a_body, json_bytes, json_text

_RANGES = {"$gt": operator.gt, "$gte": operator.ge, "$lt": operator.lt, "$lte": operator.le}
_OPERATORS = ("$eq", "$ne", *_RANGES, "$in", "$nin")
_LOGICAL_OPERATORS = ("$and", "$or", "$not", "$nor")
_NUMBER = re.compile(r" *[-+]?(\d+(\.\d*)?|\.\d+)([eE][-+]?\d{1,2})? *", re.ASCII)
# Every text that _NUMBER matches is in this range.
_NUMERIC_TEXTS = {"gte": " ", "lt": ":"}
# These keep a filter within the limits of the server: 32 operators, 128 values for `in`, and 32 KiB.
_SERVER_CONDITIONS = 14
_IN_VALUES = 128
_SERVER_BYTES = 8_192
_MISSING = object()

Where = dict[str, dict[str, object]]


class Condition(NamedTuple):
    path: tuple[str | int, ...]
    """Starts with ``namespace`` or ``value``."""
    operator: str
    operand: Any

    def holds(self, item: Mapping[str, Any]) -> bool:
        found: Any = item
        for step in self.path:
            if isinstance(step, int):
                found = found[step] if step < len(found) else _MISSING
            else:
                found = found.get(step, _MISSING) if isinstance(found, dict) else _MISSING
        return self.accepts(found)

    def accepts(self, found: object) -> bool:
        if self.operator in _RANGES:
            left, right = _number(found), _number(self.operand)
            if left is not None and right is not None:
                return bool(_RANGES[self.operator](left, right))
            if isinstance(found, str) and isinstance(self.operand, str):
                return bool(_RANGES[self.operator](found, self.operand))
            return False
        listed = self.operand if self.operator in ("$in", "$nin") else [self.operand]
        if self.operator in ("$eq", "$in"):
            return any(_equal(found, one) for one in listed)
        # To exclude None is to ask for a value.
        return not any(_equal(None if found is _MISSING else found, one) for one in listed)


def conditions_of(filter: Mapping[str, Any]) -> list[Condition]:
    """Parses the filter of a search."""
    conditions = []
    for name, wanted in as_json(dict(filter), "the filter").items():
        if name in _LOGICAL_OPERATORS or name in _OPERATORS:
            raise ValueError(f"a filter cannot start with {name}; use {{field: {{'$in': […]}}}}, or several searches")
        conditions += _conditions(("value", name), wanted)
    return conditions


def _conditions(path: tuple[str, ...], wanted: object) -> list[Condition]:
    if not isinstance(wanted, dict):
        return [Condition(path, "$eq", wanted)]
    conditions = []
    for key, operand in wanted.items():
        if not key.startswith("$"):
            conditions += _conditions((*path, key), operand)
        elif key not in _OPERATORS:
            raise ValueError(f"unknown filter operator {key}; use one of {', '.join(_OPERATORS)}")
        elif key in ("$in", "$nin") and not isinstance(operand, list):
            raise ValueError(f"the operand of {key} must be a list")
        else:
            conditions.append(Condition(path, key, operand))
    return conditions


def alternatives(conditions: Sequence[Condition]) -> list[Where]:
    """Returns conditions for the server. Each item that matches, and is not packed, meets one of the alternatives.

    The server compares numbers only with numbers. LangGraph's stores also compare them with "5" and with True.
    """
    exact: Where = {}
    numeric: Where = {}
    others: Where = {}
    flags: Where = {}
    size = 0
    for one in conditions[:_SERVER_CONDITIONS]:
        size += json_bytes([one.path, one.operand])
        if size > _SERVER_BYTES or not fits_a_body([list(one.path), one.operand]):
            break
        path, name = _path_of(one), one.operator[1:]
        if one.operator in _RANGES and _is_number(one.operand):
            numeric.setdefault(path, {})[name] = one.operand
            others[path] = dict(_NUMERIC_TEXTS)
            matching = [
                flag for flag in (False, True) if all(c.accepts(flag) for c in conditions if c.path == one.path)
            ]
            if matching:
                flags[path] = {"in": matching}
        elif _is_exact_on_the_server(one):
            exact.setdefault(path, {})[name] = one.operand
            if name == "ne" and one.operand is None:
                exact[path]["exists"] = True
    extras = [numeric, *({path: range} for path, range in [*others.items(), *flags.items()])]
    return [{path: {**exact.get(path, {}), **extra.get(path, {})} for path in {**exact, **extra}} for extra in extras]


def covers(where: Where, conditions: Sequence[Condition]) -> bool:
    """Whether the first of the alternatives has all conditions, so that each item that meets it matches."""
    return all(one.operator[1:] in where.get(_path_of(one), ()) for one in conditions)


def _path_of(one: Condition) -> str:
    return "$" + "".join(f"[{json_text(step)}]" for step in one.path)


def _is_exact_on_the_server(one: Condition) -> bool:
    if one.operator in _RANGES:
        return isinstance(one.operand, str) and _number(one.operand) is None
    return 0 < len(one.operand) <= _IN_VALUES if one.operator == "$in" else one.operator != "$nin"


def _is_number(value: object) -> bool:
    return isinstance(value, (int, float)) and not isinstance(value, bool)


def _number(value: object) -> Decimal | None:
    """Takes a float by its printed digits, as the server does."""
    if isinstance(value, str):
        return Decimal(value) if _NUMBER.fullmatch(value) else None
    return Decimal(repr(value) if isinstance(value, float) else value) if isinstance(value, (int, float)) else None


def _equal(left: object, right: object) -> bool:
    """The equality of JSON, in which True is not 1."""
    if isinstance(left, dict) and isinstance(right, dict):
        return left.keys() == right.keys() and all(_equal(left[key], right[key]) for key in left)
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and all(map(_equal, left, right))
    if _is_number(left) and _is_number(right):
        return _number(left) == _number(right)
    return isinstance(left, bool) == isinstance(right, bool) and left == right


def contains(found: object, wanted: object) -> bool:
    """PostgreSQL's operator ``@>``: a dictionary or list may have more than the wanted members, at any depth."""
    if isinstance(wanted, Mapping):
        return isinstance(found, Mapping) and all(key in found and contains(found[key], wanted[key]) for key in wanted)
    if isinstance(wanted, (list, tuple)):
        return isinstance(found, (list, tuple)) and all(any(contains(one, each) for one in found) for each in wanted)
    return _equal(found, wanted)
