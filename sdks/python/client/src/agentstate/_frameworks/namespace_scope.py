"""Selects the namespace of an adapter's store for each call, so that one store can serve all tenants of a pool."""

from __future__ import annotations

from collections.abc import Callable
from typing import Generic, TypeVar
from weakref import WeakKeyDictionary

from ..errors import ConfigurationError, RunFailed
from ..runs.context import AsyncRunContext, RunContext, current_run

State = TypeVar("State")


class NamespaceScope(Generic[State]):
    """The state of a store in its namespace or, for a pattern, in the namespace of the current run.

    With a pattern, each attempt has its own state. So tenants share no cache or queue, and idle ones take no memory.
    """

    def __init__(self, name: str, create: Callable[[str], State], *, subject: str, shared: bool = False) -> None:
        """``subject`` names the store in errors. ``shared`` lets all tenants of a pool use a fixed namespace."""
        self.is_pattern = name.endswith("*")
        """Whether it follows the current run."""
        self._name = name
        self._create = create
        self._subject = subject
        self._is_shared = shared
        # Also for a pattern, so that invalid options are refused at once.
        self._fixed = create(name)
        self._by_run = WeakKeyDictionary[object, State]()

    def current(self, run: RunContext | AsyncRunContext | None = None) -> State:
        """Returns the state for a run, by default that of the caller.

        Raises ``RunFailed`` if the current run would share it with other tenants, or is outside the pattern. Raises
        ``ConfigurationError`` for a pattern outside a run.
        """
        run, name, subject = run or current_run(), self._name, self._subject
        if not self.is_pattern:
            # A worker of one namespace has only one tenant, so it can use any other.
            if run is None or run.pattern is None or run.namespace == name or self._is_shared:
                return self._fixed
            raise RunFailed(
                f"the {subject} uses the namespace {name!r}, but the run is in {run.namespace!r}; "
                f"pass namespace={run.pattern!r} to separate the tenants, or shared=True if they may share its data"
            )
        if run is None:
            raise ConfigurationError(
                f"the {subject} has the pattern {name!r}, which works only in a run; "
                f"outside a run, create one with a tenant's namespace, such as namespace={name[:-1] + 'acme'!r}"
            )
        if not run.namespace.startswith(name[:-1]):
            raise RunFailed(
                f"the {subject} has the pattern {name!r}, but the run is in {run.namespace!r}; "
                "use a pattern that matches all runs of the worker"
            )
        state = self._by_run.get(run)
        return self._by_run.setdefault(run, self._create(run.namespace)) if state is None else state
