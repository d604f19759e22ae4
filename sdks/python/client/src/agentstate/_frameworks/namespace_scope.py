"""Binds an adapter's store to the namespace of a run, so that one store can serve all tenants of a pool.

The context never selects the tenant, because a queue that runs share can call a job in the context of another run.
"""

from __future__ import annotations

import copy
from collections.abc import Callable
from typing import Any, Generic, TypeVar
from weakref import WeakKeyDictionary

from ..errors import ConfigurationError, RunFailed
from ..options import Fence
from ..runs.context import AsyncRunContext, RunContext, current_run

State = TypeVar("State")
Scope = TypeVar("Scope", bound="NamespaceScope[Any]")
Store = TypeVar("Store", bound="ScopedStore")


class NamespaceScope(Generic[State]):
    """The state of a store in its namespace. A scope with a pattern has none until it is bound to a run.

    With a pattern, each attempt has its own state. So tenants share no cache or queue, and idle ones take no memory.
    """

    def __init__(
        self,
        name: str,
        create: Callable[[str], State],
        *,
        subject: str,
        shared: bool = False,
        fenced: Callable[[State, Fence], State] = lambda state, lease: state,
    ) -> None:
        """``subject`` names the store in errors. ``shared`` lets all tenants of a pool use a fixed namespace.

        ``fenced`` returns a state whose writes need the lease of a run. A handler then can't write to a tenant that
        was removed while it worked.
        """
        self._name = name
        self._create = create
        self._fenced = fenced
        self._subject = subject
        self._is_shared = shared
        self._is_bound = False
        # Also for a pattern, so that invalid options are refused at once.
        self._state = create(name)
        self._by_run = WeakKeyDictionary[object, State]()

    @property
    def is_pattern(self) -> bool:
        """Whether it needs ``for_run`` before it can be used."""
        return self._name.endswith("*")

    def current(self) -> State:
        """Returns the state.

        Raises ``ConfigurationError`` for a pattern, and ``RunFailed`` if the current run would share the namespace
        with other tenants.
        """
        if self.is_pattern:
            raise ConfigurationError(
                f"the {self._subject} has the pattern {self._name!r}, so this call has no tenant; "
                "in a run, use the result of its method for_run(run); "
                f"outside a run, create one with a tenant's namespace, such as namespace={self._name[:-1] + 'acme'!r}"
            )
        if not self._is_bound and (run := current_run()):
            self._refuse_other_tenant(run)
        return self._state

    def for_run(self: Scope, run: RunContext | AsyncRunContext) -> Scope:
        """Returns the scope of the run's namespace, or this one if it has no pattern.

        Raises ``RunFailed`` if the run is outside the pattern, or would share the namespace with other tenants.
        """
        if not self.is_pattern:
            self._refuse_other_tenant(run)
            return self
        if not run.namespace.startswith(self._name[:-1]):
            raise RunFailed(
                f"the {self._subject} has the pattern {self._name!r}, but the run is in {run.namespace!r}; "
                "use a pattern that matches all runs of the worker"
            )
        state = self._by_run.get(run)
        if state is None:
            state = self._by_run.setdefault(run, self._create(run.namespace))
        return self.bound_to(run.namespace, self._fenced(state, run.lease))

    def bound_to(self: Scope, namespace: str, state: Any) -> Scope:
        """Returns a scope that has this state in any context."""
        scope = copy.copy(self)
        scope._name = namespace
        scope._state = state
        scope._is_bound = True
        return scope

    def _refuse_other_tenant(self, run: RunContext | AsyncRunContext) -> None:
        # A worker of one namespace has only one tenant, so it can use any other.
        if run.pattern is None or run.namespace == self._name or self._is_shared:
            return
        raise RunFailed(
            f"the {self._subject} uses the namespace {self._name!r}, but the run is in {run.namespace!r}; "
            f"pass namespace={run.pattern!r} to separate the tenants, or shared=True if they may share its data"
        )


class ScopedStore:
    """The base of an adapter's store whose namespace can be a pattern."""

    _tenants: NamespaceScope[Any]

    def for_run(self: Store, run: RunContext | AsyncRunContext) -> Store:
        """Returns this store for a run. With a pattern, the result uses the run's namespace, in any thread or task.

        Raises ``RunFailed`` if the run is outside the pattern, or would share a namespace with other tenants.
        """
        return self._with_scope(self._tenants.for_run(run))

    def _with_scope(self: Store, scope: NamespaceScope[Any]) -> Store:
        if scope is self._tenants:
            return self
        store = copy.copy(self)
        store._tenants = scope
        return store
