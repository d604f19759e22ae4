"""Wraps the functions of a framework that has no hook for them."""

from __future__ import annotations

import functools
import inspect
import logging
import pkgutil
from collections.abc import Callable
from typing import Any

from .sections import Section

_LOG = logging.getLogger("agentstate")


def wrap_in_sections(path: str, wrapper: Callable[..., Any], consequence: str) -> None:
    """Within a section, ``wrapper`` gets the calls of a function, and that function as its first argument.

    If the installed version lacks the function, or a parameter that ``wrapper`` names, it logs the consequence.
    """
    owner_path, _, name = path.rpartition(".")
    _, *parameters = inspect.signature(wrapper).parameters.values()
    needed = {one.name for one in parameters if one.kind in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY)}
    try:
        owner = pkgutil.resolve_name(owner_path)
        original = getattr(owner, name)
    except (ImportError, AttributeError):
        original = None
    if original is None or not needed <= inspect.signature(original).parameters.keys():
        _LOG.warning("%s has changed, so %s; upgrade the adapter", path, consequence)
        return

    @functools.wraps(original)
    def dispatch(*args: Any, **named: Any) -> Any:
        return wrapper(original, *args, **named) if Section.current() else original(*args, **named)

    setattr(owner, name, dispatch)
