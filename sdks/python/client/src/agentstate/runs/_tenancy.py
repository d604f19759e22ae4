"""The fence of a run's tenant, and the progress of its attempt, for the stores of adapters.

The lease identifies an attempt, because a handler may pass on a wrapper of its context.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from typing import TYPE_CHECKING, NamedTuple
from weakref import WeakKeyDictionary, WeakSet

from ..options import Fence

if TYPE_CHECKING:
    from .context import AsyncRunContext, RunContext

_IN_PROGRESS: dict[object, RunContext | AsyncRunContext] = {}
"""The attempts whose handlers have not returned, by their leases. The newest one is last."""
FINISHED: WeakSet[object] = WeakSet()
"""The leases of the attempts that have ended their runs, or are reporting that end."""
_RETURNED: WeakKeyDictionary[object, int] = WeakKeyDictionary()
"""The moments at which handlers have returned, by their leases."""
_MOMENTS = count()
_LATEST_TENANCIES: dict[str, Fence] = {}
"""By namespace, the tenancy of the latest run that a worker of only that namespace has started."""


class RunFence(NamedTuple):
    """The tenancy of a run, together with that run."""

    key: str
    token: int
    run: RunContext | AsyncRunContext


def tenancy_of(run: RunContext | AsyncRunContext | None) -> Fence | None:
    """A test double of a context may lack the attribute."""
    return getattr(run, "tenancy", None)


def fence_of(run: RunContext | AsyncRunContext) -> Fence:
    """Returns the fence of a store that is bound to a run: its lease, if the server has sent no tenancy."""
    tenancy = tenancy_of(run)
    return RunFence(tenancy.key, tenancy.token, run) if tenancy else run.lease


def fence_in_context_of(run: RunContext | AsyncRunContext) -> Fence | None:
    """Returns the fence of a store that is not bound, in the context of a run of its namespace.

    Outside pools, a task that one run has started may write for all later runs, also for those after a rewind.
    """
    if not tenancy_of(run):
        return None
    latest = None if run.pattern or is_in_progress(run) else _LATEST_TENANCIES.get(run.namespace)
    return RunFence(latest.key, latest.token, run) if latest else fence_of(run)


def is_fenced_by(run: RunContext | AsyncRunContext, client: object) -> bool:
    """Whether the tenancy of a run applies to a store with this client.

    Outside pools, a store may have the name of the run's namespace in another cluster, which would refuse that fence.
    """
    own, of_worker = _urls_of(client), _urls_of(run.lease)
    return bool(run.pattern or not own or not of_worker or own & of_worker)


def _urls_of(client_or_lease: object) -> set[str]:
    transport = getattr(client_or_lease, "_transport", None)
    return set() if transport is None else {endpoint.url for endpoint in transport.settings.endpoints}


@contextmanager
def in_progress(run: RunContext | AsyncRunContext) -> Iterator[None]:
    """Surrounds the handler."""
    _IN_PROGRESS[run.lease] = run
    if not run.pattern and run.tenancy:
        _LATEST_TENANCIES[run.namespace] = run.tenancy
    try:
        yield
    finally:
        _RETURNED[run.lease] = next_moment()
        del _IN_PROGRESS[run.lease]


def is_in_progress(run: RunContext | AsyncRunContext) -> bool:
    return run.lease in _IN_PROGRESS


def next_moment() -> int:
    """Returns a number that is greater than all earlier ones."""
    return next(_MOMENTS)


def has_returned_before(run: RunContext | AsyncRunContext, moment: int) -> bool:
    return _RETURNED.get(run.lease, moment) < moment


def pool_run_in(namespace: str) -> RunContext | AsyncRunContext | None:
    """Returns the newest run of a namespace that a pool of this process has in progress."""
    runs = reversed(_IN_PROGRESS.copy().values())
    return next((run for run in runs if run.pattern and run.namespace == namespace), None)
