"""The life of an attempt. It first accepts work, then lets the work under way finish, and is finally interrupted."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Literal, NoReturn

from ..errors import RunInterrupted
from ._jobs import Flag, pause
from ._routes import ClaimedRun

Reason = Literal["stopped", "shutdown", "lost", "ended"]
Ending = Literal["waits", Reason]
_REASONS: dict[Ending, str] = {
    "waits": "waits for an answer, a time or a child",
    "stopped": "was stopped",
    "shutdown": "moves to another worker, because this one stops",
    "lost": "has lost its lease",
    "ended": "has ended this attempt",
}


@dataclass(eq=False)
class Effect:
    """One call of a function of ``once``."""

    path: str
    """Identifies the call among all calls of the run."""
    output: list[Any] = field(default_factory=list)
    nested: dict[str, None] = field(default_factory=dict)
    """The results and waits that it has reached."""
    is_cut: bool = False
    """A wait has interrupted the function, so its result doesn't count."""
    cancel: Callable[[], object] | None = None
    """Set while the function is a coroutine."""


@dataclass(eq=False)
class Scope:
    """A running function of ``once``, or a ``hold``."""

    parent: Scope | None
    effect: Effect | None
    has_context: bool
    postponed: int = 0
    """The number of waits within it that are postponed."""


SCOPE: ContextVar[Scope | None] = ContextVar("agentstate.scope", default=None)
HAS_CONTEXT = ContextVar("agentstate.has_context", default=False)
"""False in a thread that has lost the handler's context, such as one of an executor."""


def enclosing(scope: Scope | None) -> Iterator[Scope]:
    while scope:
        yield scope
        scope = scope.parent


def effects_of(scope: Scope | None) -> list[Effect]:
    """The innermost one is first."""
    return [one.effect for one in enclosing(scope) if one.effect]


def settle_seconds(is_async: bool) -> float:
    """The time in which parallel tasks or threads reach their next call."""
    return 0.001 if is_async else 0.02


class Activity:
    def __init__(self, claimed: ClaimedRun, lock: threading.RLock) -> None:
        self.ending: Ending | None = None
        """Set once no new outermost work may start."""
        self.reason: Reason | None = None
        """Set once the handler must end."""
        self.is_draining = False
        self.has_raised = False
        """The handler has got an interruption, so it may be on a path that an uninterrupted one would not take."""
        self.fatal: Exception | None = None
        """An error that fails the run, even if the handler catches it."""
        self.has_refused_work = False
        """The handler had more work when the attempt ended."""
        self.main: object = None
        """The task or thread of the handler itself."""
        self.replays = 0
        """The number of stored outcomes that wait for their turn."""
        self.steps = 0
        """Counts the handler's calls."""
        self.ended = Flag()
        self.changed = Flag()
        """Wakes the turn."""
        self.scopes: set[Scope] = set()
        self._claimed = claimed
        self._lock = lock

    @property
    def scope(self) -> Scope | None:
        """The innermost running function of the caller."""
        return next((one for one in enclosing(SCOPE.get()) if one in self.scopes), None)

    @property
    def is_working(self) -> bool:
        """Whether a function is running that doesn't wait."""
        return self.replays > 0 or any(not scope.postponed for scope in self.scopes.copy())

    def end(self, ending: Ending) -> None:
        with self._lock:
            self.ending = self.ending or ending
        self.ended.set()
        self.changed.set()

    def drain(self) -> None:
        self.is_draining = True
        self.end("shutdown")

    def interrupt(self, reason: Reason) -> None:
        self.reason = self.reason or reason
        self.end(reason)

    def fail(self, error: Exception) -> Exception:
        self.fatal = self.fatal or error
        self.end("ended")
        return self.fatal

    def raise_if_interrupted(self) -> None:
        lease = self._claimed.lease
        self.steps += 1
        # After a pause of the process, the handler can run before the renewals notice the loss.
        if not lease.is_held or lease._held.remaining() <= 0:
            self.interrupt("lost")
        if self.reason or self.fatal:
            raise self.interruption()

    def may_start(self) -> bool:
        """Work that is under way may start more work."""
        if not self.ending:
            return True
        if scope := self.scope:
            return not (scope.effect and scope.effect.is_cut)
        # The thread may belong to a running function. If those are all in such threads, it is a branch beside them.
        return not HAS_CONTEXT.get() and any(one.has_context for one in self.scopes.copy())

    def may_emit(self) -> bool:
        """Frameworks emit from callbacks, which can lose the scope of their ``hold``."""
        return self.may_start() or any(not scope.effect for scope in self.scopes.copy())

    async def refuse(self, is_async: bool) -> NoReturn:
        """Interrupts the caller, after the parallel branches of the handler have reached their own waits."""
        if self.ending == "waits" and not self.has_raised:
            await pause(is_async, settle_seconds(is_async))
            while self.replays and not self.reason:
                await pause(is_async, settle_seconds(is_async))
                if not self.replays:
                    await pause(is_async, settle_seconds(is_async))
        raise self.interruption()

    async def refuse_work(self, is_async: bool) -> NoReturn:
        self.has_refused_work = True
        await self.refuse(is_async)

    def interruption(self) -> BaseException:
        self.has_raised = True
        for effect in effects_of(self.scope):
            effect.is_cut = True
        return self.fatal or RunInterrupted(
            f"run {self._claimed.run.id!r} {_REASONS[self.reason or self.ending or 'ended']}"
        )

    def open(self, effect: Effect | None) -> Scope:
        self.scopes.add(scope := Scope(self.scope, effect, HAS_CONTEXT.get()))
        return scope

    def close(self, scope: Scope) -> None:
        self.scopes.discard(scope)
        self.steps += 1
        if self.ending:
            self.changed.set()

    def cancel_effects(self) -> None:
        for scope in self.scopes.copy():
            if scope.effect and scope.effect.cancel:
                scope.effect.cancel()
