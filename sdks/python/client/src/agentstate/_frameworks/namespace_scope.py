"""Binds an adapter's store to the namespace of a run, so that one store can serve all tenants of a pool.

The context never selects the tenant, because a queue that runs share can call a job in the context of another run.
It only decides whether a store that is not bound by ``for_run`` is refused, and which run fences its writes.
"""

from __future__ import annotations

import copy
from collections.abc import Callable
from typing import Any, Generic, NamedTuple, TypeVar
from weakref import WeakKeyDictionary

from ..errors import ConfigurationError, RunFailed
from ..options import Fence
from ..runs._tenancy import (
    fence_in_context_of,
    fence_of,
    has_returned_before,
    is_fenced_by,
    is_in_progress,
    next_moment,
    pool_run_in,
    tenancy_of,
)
from ..runs.context import AsyncRunContext, RunContext, current_run

State = TypeVar("State")
Scope = TypeVar("Scope", bound="NamespaceScope[Any]")
Store = TypeVar("Store", bound="ScopedStore")


class _Creator(NamedTuple):
    """The run of a pool that has created a store, as with ``namespace=run.namespace``."""

    run: RunContext | AsyncRunContext
    fence: Fence | None


def _creator_in(namespace: str) -> _Creator | None:
    run = current_run()
    if run and run.pattern and run.namespace == namespace and is_in_progress(run):
        return _Creator(run, fence_in_context_of(run))
    # A queue or a thread has replaced the context. The lease of this run could be that of another thread.
    run = pool_run_in(namespace)
    return _Creator(run, tenancy_of(run)) if run else None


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
        client: object = None,
        shared: bool = False,
        fenced: Callable[[State, Fence], State] = lambda state, lease: state,
    ) -> None:
        """``subject`` names the store in errors. ``shared`` lets all tenants of a pool use a fixed namespace.

        ``fenced`` returns a state whose writes need a fence of a run. A handler then can't write to a tenant that
        was removed or rewound while it worked. Outside pools, ``client`` must have an endpoint of the worker for that.
        """
        self._name = name
        self._create = create
        self._fenced = fenced
        self._subject = subject
        self._client = client
        self._is_shared = shared
        self._is_bound = False
        self.bound_run: RunContext | AsyncRunContext | None = None
        """The run that ``for_run`` has bound it to."""
        self._caller_namespace: Callable[[], str | None] | None = None
        """Set if a framework has injected the store."""
        self._creator = _creator_in(name)
        self._since = next_moment()
        """The moment of the creation or the injection. A run that had ended by then only lends its context."""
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
        if self._caller_namespace:
            self._refuse_kept_store(self._caller_namespace)
        fence = None if self._is_bound or self._is_shared else self._fence_without_binding()
        return self._fenced(self._state, fence) if fence else self._state

    def for_run(self: Scope, run: RunContext | AsyncRunContext) -> Scope:
        """Returns the scope of the run's namespace, or this one if it is shared or has another namespace.

        Raises ``RunFailed`` if the run is outside the pattern, or would share the namespace with other tenants.
        """
        if self.is_pattern:
            state = self._state_for(run)
        else:
            self._refuse_other_tenant(run)
            if self._is_shared or run.namespace != self._name or not tenancy_of(run):
                return self
            if not is_fenced_by(run, self._client):
                return self
            state = self._state
        scope = self.bound_to(run.namespace, self._fenced(state, fence_of(run)))
        scope.bound_run = run
        scope._caller_namespace = None
        return scope

    def injected(self: Scope, caller_namespace: Callable[[], str | None]) -> Scope:
        """Returns this bound scope for a store that a framework passes to the application, which may keep it.

        After its run, the result is refused in the runs of other tenants. ``caller_namespace`` returns the tenant in a
        thread that has the context of the framework, but not that of a run.
        """
        if self.bound_run is None:
            return self
        scope = copy.copy(self)
        scope._caller_namespace = caller_namespace
        scope._since = next_moment()
        return scope

    def bound_to(self: Scope, namespace: str, state: Any) -> Scope:
        """Returns a scope that has this state in any context."""
        scope = copy.copy(self)
        scope._name = namespace
        scope._state = state
        scope._is_bound = True
        return scope

    def _state_for(self, run: RunContext | AsyncRunContext) -> State:
        if not run.namespace.startswith(self._name[:-1]):
            raise RunFailed(
                f"the {self._subject} has the pattern {self._name!r}, but the run is in {run.namespace!r}; "
                "use a pattern that matches all runs of the worker"
            )
        state = self._by_run.get(run)
        return self._by_run.setdefault(run, self._create(run.namespace)) if state is None else state

    def _fence_without_binding(self) -> Fence | None:
        """An application may keep a store for each tenant, so a later run in its own context uses its own fence."""
        run, creator = current_run(), self._creator
        if creator and not (run and run.pattern):
            # The caller may be outside the pool, so only a run in progress can fence it.
            return tenancy_of(creator.run if is_in_progress(creator.run) else pool_run_in(self._name))
        if run is None:
            return None
        if creator and self._works_for(creator, run):
            return creator.fence
        if run.namespace == self._name:
            return fence_in_context_of(run) if is_fenced_by(run, self._client) else None
        self._refuse_other_tenant(run)
        return None

    def _works_for(self, creator: _Creator, run: RunContext | AsyncRunContext) -> bool:
        """Whether a call in the context of ``run`` counts as a job of the creator in a shared queue."""
        if has_returned_before(run, self._since):
            return True
        if run.namespace == self._name:
            return is_in_progress(creator.run) and not is_in_progress(run)
        return pool_run_in(self._name) is not None

    def _refuse_kept_store(self, caller_namespace: Callable[[], str | None]) -> None:
        if not self.bound_run or is_in_progress(self.bound_run):
            return
        run = current_run()
        if run and not has_returned_before(run, self._since):
            namespace: str | None = run.namespace
        else:
            namespace = caller_namespace()
            # A long-lived task has both the context and the config of the run that has started it.
            if run and namespace == run.namespace:
                return
        if namespace not in (None, self._name):
            raise RunFailed(
                f"the {self._subject} belongs to a run in {self._name!r} that has ended, "
                f"but this run is in {namespace!r}; get the {self._subject} again in each run, "
                "and create the objects that keep it, such as a memory manager, within the run"
            )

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

        Its writes are refused once that namespace was removed or rewound.

        Raises ``RunFailed`` if the run is outside the pattern, or would share a namespace with other tenants.
        """
        return self._with_scope(self._tenants.for_run(run))

    def _for_handler(self: Store, run: RunContext | AsyncRunContext) -> Store:
        """Like ``for_run``, for an adapter's handler. Outside pools, the application keeps getting its own instance."""
        return self.for_run(run) if run.pattern or self._tenants.is_pattern else self

    def _with_scope(self: Store, scope: NamespaceScope[Any]) -> Store:
        if scope is self._tenants:
            return self
        store = copy.copy(self)
        store._tenants = scope
        return store
