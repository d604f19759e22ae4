"""Values that belong to one process: connections, threads and locks.

A forked child inherits the parent's sockets, and its locks in whatever state they were, but none of its threads.
"""

from __future__ import annotations

import os
import weakref
from collections.abc import Callable
from typing import Generic, TypeVar

Value = TypeVar("Value")

_forks = 0
_kept: weakref.WeakSet[object] = weakref.WeakSet()
_inherited: list[object] = []


def _after_fork() -> None:
    global _forks
    _forks += 1
    _inherited.extend(_kept)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


def current_process() -> tuple[int, int]:
    """Identifies this process. The id alone can be that of a dead ancestor, and servers in C fork without the hook."""
    return os.getpid(), _forks


def keep_in_children(value: object) -> None:
    """Prevents the garbage collector of a forked child from finalizing the value, which could wait for a held lock."""
    _kept.add(value)


class PerProcess(Generic[Value]):
    """Creates a value for each process, on its first use there. It has no lock, which a child could inherit held."""

    def __init__(self, create: Callable[[], Value]) -> None:
        self._create = create
        # The values of ancestors stay referenced, so that their finalizers don't run in a child.
        self._values: dict[tuple[int, int], Value] = {}

    def get(self) -> Value:
        """Returns the value of this process. If several threads create one at once, all get the same."""
        process = current_process()
        if process not in self._values:
            self._values.setdefault(process, self._create())
        return self._values[process]

    def existing(self) -> Value | None:
        """Returns the value of this process, without creating one."""
        return self._values.get(current_process())
