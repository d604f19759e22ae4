"""The functions of ``once``, the blocks of ``hold`` and the branches of ``race`` around a call of the context."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field

from .._jobs import Flag
from .output.event_log import NewEvent

HAS_CONTEXT = ContextVar("agentstate.has_context", default=False)
"""False in a thread that has lost the handler's context, such as one of an executor."""


def _pool_name() -> str:
    """An executor names its threads with a common prefix and a number."""
    return threading.current_thread().name.rsplit("_", 1)[0]


@dataclass(eq=False)
class Effect:
    """One call of a function of ``once``."""

    name: str
    path: str
    """Identifies the call among all calls of the run."""
    output: list[NewEvent | range] = field(default_factory=list)
    """Its new events, and the offsets of stored ones."""
    nested: dict[str, None] = field(default_factory=dict)
    """The results and waits that it has reached."""
    may_finish_late: bool = False
    """Its result counts although the attempt is closed; see ``Driver.interrupt_strays``."""


@dataclass(eq=False)
class Branch:
    """One competitor of ``race``."""

    has_lost: bool = False


@dataclass(eq=False)
class Scope:
    id: int | None = None
    """The number of a ``once`` or a ``hold`` in the replay machine."""
    effect: Effect | None = None
    branch: Branch | None = None
    cancel: Callable[[], object] = lambda: None
    has_context: bool = field(default_factory=HAS_CONTEXT.get)
    pool: str = field(default_factory=_pool_name)
    outer: Sequence[Scope] = ()
    ended: Flag = field(default_factory=Flag)


_SCOPES = ContextVar[Sequence[Scope]]("agentstate.scopes", default=())


class Scopes:
    def __init__(self) -> None:
        self._running: dict[Scope, None] = {}

    @property
    def running(self) -> list[Scope]:
        return [*self._running.copy()]

    @property
    def current(self) -> list[Scope]:
        """The running scopes around the caller, the outermost one first."""
        return [scope for scope in _SCOPES.get() if scope in self._running]

    @property
    def effects(self) -> list[Effect]:
        return [scope.effect for scope in self.current if scope.effect]

    @property
    def possible_effects(self) -> list[Effect]:
        """The effects that enclose the caller, or may do so if it is a thread without the context."""
        return self.effects if HAS_CONTEXT.get() else [scope.effect for scope in self.running if scope.effect]

    @property
    def parent(self) -> int | None:
        """The innermost ``once`` or ``hold``."""
        return next((scope.id for scope in reversed(self.current) if scope.id), None)

    @property
    def possible_parents(self) -> list[int]:
        """A thread without the context may belong to any running function. Other such threads are parallel branches."""
        return [] if HAS_CONTEXT.get() else [scope.id for scope in self.running if scope.id and scope.has_context]

    @property
    def may_be_in_effect(self) -> bool:
        """Whether a function of ``once`` runs that may have started the caller, a thread without the context."""
        others = [] if HAS_CONTEXT.get() else [scope for scope in self.running if scope.effect]
        return any(scope.has_context or scope.pool != _pool_name() for scope in others)

    @contextmanager
    def within(self, scope: Scope) -> Iterator[None]:
        """The variable is not reset, because the callbacks of a framework can leave the block in another context."""
        scope.outer = self.current
        _SCOPES.set([*scope.outer, scope])
        self._running[scope] = None
        try:
            yield
        finally:
            del self._running[scope]
            scope.ended.set()
