"""The progress and the verification of a copy."""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer

_REDRAW_SECONDS = 0.2
_SERIALIZER = JsonPlusSerializer(pickle_fallback=True)


class CopyError(Exception):
    """A copy is incomplete or impossible. The source is unchanged."""


def same(a: object, b: object) -> bool:
    """Also compares values that don't equal themselves: NaN, arrays, and instances without ``__eq__``."""
    with suppress(ValueError, TypeError):
        if a == b:
            return True
    return _SERIALIZER.dumps_typed(a) == _SERIALIZER.dumps_typed(b)


@contextmanager
def reporter(progress: Callable[[Any], object] | None) -> Iterator[Callable[[Any], object]]:
    """Yields the caller's function, or else one that keeps a line on the terminal up to date."""
    if progress or not (sys.stderr and sys.stderr.isatty()):
        yield progress or (lambda _: None)
        return
    line, drawn = "", 0.0

    def draw(count: object) -> None:
        nonlocal line, drawn
        line = f"\rcopied and verified {count}"
        if time.monotonic() - drawn >= _REDRAW_SECONDS:
            drawn = time.monotonic()
            print(line, end="", file=sys.stderr, flush=True)

    try:
        yield draw
    finally:
        print(line, file=sys.stderr)
