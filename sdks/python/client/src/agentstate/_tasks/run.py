"""One run of a task, from its claim to the release of its lease. Both clients share it.

The server counts the claims of a task in ``attempts``, and every write keeps the number. A task is abandoned only after
consecutive failures of one version, so a worker starts the count again after a success and for a new version.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import pairwise
from typing import Any, Protocol, cast

from .._concurrency.runtimes import result_of
from .._concurrency.signals import raise_if_from_signal
from .._input.unicode import beginning_of
from .._retries.attempts import backoff
from .._token_failures import is_call_failure
from ..errors import AgentStateError, ConfigurationError, InvalidRequestError, NotFoundError, PreconditionFailedError
from ..lease import AsyncClaimed, Claimed
from ..models import LeaseRecord, StoredObject, Version
from ..options import Fence, Retry, WorkOptions
from .version import TaskVersion, is_on_task

_MAX_RETRY_DELAY = 300.0
# No worker claims an abandoned task until this time is removed.
_NEVER = "9999-12-31T23:59:59.000Z"
_TAG_BYTES = 256
# The versions of a task that a worker reads to find its earlier claims.
_HISTORY_VERSIONS = 32
_LOG = logging.getLogger("agentstate")


class TaskNamespace(Protocol):
    """The calls that a worker makes, of ``Namespace`` or ``AsyncNamespace``."""

    def claim(self, *args: Any, **options: Any) -> Any: ...
    def history(self, *args: Any, **options: Any) -> Any: ...
    def patch(self, *args: Any, **options: Any) -> Any: ...
    def delete(self, id: str) -> Any: ...
    def batch(self, operations: Any) -> Any: ...
    def fenced_by(self, lease: Fence) -> TaskNamespace: ...


class TaskRun:
    """The requests of a run. With the blocking client, its coroutines complete without an event loop.

    ``succeed``, ``fail`` and ``give_back`` each end the run and release the lease.
    """

    def __init__(self, ns: TaskNamespace, claimed: Claimed | AsyncClaimed, options: WorkOptions) -> None:
        self.task = claimed.object
        self.is_replaced = False
        """Whether a producer has written the task during the run."""
        self._ns = ns
        self._lease = claimed.lease
        self._view = ns.fenced_by(claimed.lease)
        self._version = TaskVersion(claimed.object, claimed.lease)
        self._options = options
        self._max_attempts = options.get("max_attempts", 5)
        self._started = time.monotonic()

    @property
    def _attempts(self) -> int:
        return self.task.attempts or 1

    async def begin(self) -> None:
        """Raises an error if the workers of all earlier attempts died."""
        may_be_new = await self._count()
        # A version that may be new gets a run, but a handler that writes and then crashes must not run indefinitely.
        if self._attempts > self._max_attempts * (2 if may_be_new else 1):
            raise RuntimeError(f"no result after {self._attempts - 1} attempts")

    async def _count(self) -> bool:
        """Starts the count again for a new version. Returns whether the version may be newer than its count."""
        if self._attempts == 1:
            return False
        history: list[Version] = []
        with suppress(AgentStateError):
            pages = self._ns.history(self.task.id, limit=_HISTORY_VERSIONS, consistency="linearizable")
            history = cast("list[Version]", await result_of(pages.all()))
        attempts, may_be_new = _runs_of(self.task, history)
        if attempts < self._attempts:
            self.task = await self._patch({"attempts": attempts})
        return may_be_new

    async def succeed(self, result: object) -> None:
        """Writes the result of the handler."""
        try:
            self._lease.raise_if_lost()
            await self._finish(result)
        except Exception as error:
            raise_if_from_signal(error)
            await self._record(self._after_failure(error))
            self._report("the result was not written", error)
        finally:
            await self._release()

    async def fail(self, error: BaseException) -> None:
        """Sets the time of the next attempt, or abandons the task."""
        try:
            await self._record(self._after_failure(error))
            is_abandoned = self._attempts >= self._max_attempts and self._lease.is_held and not self.is_replaced
            self._report("the task is abandoned" if is_abandoned else f"attempt {self._attempts} failed", error)
        finally:
            await self._release()

    async def give_back(self) -> None:
        """Leaves the task to another worker, because this one stops. That is not a failure of the task."""
        try:
            with suppress(AgentStateError):
                await self._count()
            await self._record({"attempts": max(0, min(self._attempts, self._max_attempts) - 1)})
        finally:
            await self._release()

    async def _finish(self, result: object) -> None:
        id_ = self.task.id
        if result is None:
            if self._version.seq:
                await result_of(self._view.delete(id_))
        elif isinstance(result, Mapping):
            await self._patch(_resetting(result))
        elif isinstance(result, Sequence) and all(isinstance(one, Mapping) for one in result):
            await result_of(self._view.batch([_resetting_op(one) if is_on_task(one, id_) else one for one in result]))
            if self._version.seq and not any(is_on_task(one, id_) and one.get("op") != "check" for one in result):
                await self._reset_attempts()
        else:
            raise ConfigurationError(
                "the result of the handler is invalid; return a merge patch, a list of batch operations or None"
            )

    def _after_failure(self, error: BaseException) -> Mapping[str, Any]:
        if self._attempts >= self._max_attempts:
            return {"tags": {"work": "failed", "error": beginning_of(_text(error), _TAG_BYTES)}, "not_before": _NEVER}
        retry = Retry(base_delay=self._options.get("retry_delay", 1.0), max_delay=_MAX_RETRY_DELAY)
        delay = time.monotonic() - self._started + backoff(self._attempts, retry)
        # The server's clock decides when a task is due, so this doesn't use the clock of the worker.
        claimed_at = datetime.fromisoformat(self.task.ts.replace("Z", "+00:00"))
        return {"not_before": (claimed_at + timedelta(seconds=delay)).isoformat()}

    async def _record(self, patch: Mapping[str, Any]) -> None:
        """Records the end of a run without a result. A newer version is left for the next claim."""
        # A lost task belongs to another worker.
        if not self._lease.is_held:
            return
        try:
            try:
                await self._patch_if_room(patch)
            except PreconditionFailedError:
                self.is_replaced = True
                await self._reset_attempts()
        except NotFoundError:
            pass  # The task was deleted.
        except Exception as error:
            if not is_call_failure(error):
                raise
            # After a release, the next claim would return the task at once.
            self._lease._held.expire()
            self._report("the failure was not recorded", error)

    async def _patch_if_room(self, patch: Mapping[str, Any]) -> None:
        try:
            await self._patch(patch)
        except InvalidRequestError as error:
            if "tags" not in patch:
                raise
            # The task has no room for more tags.
            self._report("the task is abandoned without tags", error)
            await self._patch({"not_before": _NEVER})

    async def _patch(self, patch: Mapping[str, Any]) -> StoredObject:
        return cast(StoredObject, await result_of(self._view.patch(self.task.id, patch)))

    async def _reset_attempts(self) -> None:
        """Applies to any version, because it changes nothing else."""
        lease = self._lease
        fence = LeaseRecord(key=lease.key, owner=lease.owner, token=lease.token, expires_at=lease.expires_at)
        try:
            await result_of(self._ns.patch(self.task.id, {"attempts": 0}, lease=fence))
        except NotFoundError:
            pass  # The task was deleted.

    async def _release(self) -> None:
        try:
            await result_of(self._lease.release())
        except Exception as error:
            if not is_call_failure(error):
                raise
            # The lease expires on its own.
            self._report(None, error)

    def _report(self, problem: str | None, error: BaseException) -> None:
        """Without ``on_error``, logs a problem with the traceback of its error."""
        on_error = self._options.get("on_error")
        if on_error is not None:
            on_error(error, self.task)
        elif problem is not None:
            is_outdated = self.is_replaced and isinstance(error, PreconditionFailedError)
            reason = "a newer version of the task runs next" if is_outdated else _text(error)
            _LOG.warning("task %r: %s: %s", self.task.id, problem, reason, exc_info=None if is_outdated else error)


def _runs_of(task: StoredObject, history: Sequence[Version]) -> tuple[int, bool]:
    """Reads the history of a claimed task, newest first.

    Returns the number of claims since a client wrote the task after a worker had postponed or abandoned it, and whether
    the version may be newer still: a worker died, and either its handler or a producer wrote the task.
    """
    earlier = [version for version in history if version.commit_seq < task.commit_seq]
    for claim in range(task.attempts - 1, 0, -1):
        # The claim and the writes after it, oldest first.
        versions: list[StoredObject] = []
        while earlier and isinstance(earlier[0], StoredObject) and earlier[0].attempts == claim:
            versions.insert(0, cast(StoredObject, earlier.pop(0)))
        postponed = [
            after.not_before not in (None, before.not_before) and after.commit == before.commit
            for before, after in pairwise(versions)
        ]
        was_abandoned = any(version.not_before == _NEVER for version in versions)
        if not was_abandoned and (len(versions) == 1 or any(postponed[-1:])):
            continue
        if was_abandoned or any(postponed):
            return task.attempts - claim, False
        return task.attempts, bool(versions) or claim == task.attempts - 1
    return task.attempts, False


def _resetting(patch: Any) -> Any:
    """Adds the end of the count to a merge patch or a JSON patch, unless that sets ``attempts`` itself."""
    if isinstance(patch, Mapping):
        return {**patch, "attempts": patch.get("attempts") or 0}
    if any(step.get("op") != "test" and step.get("path") == "/attempts" for step in patch):
        return patch
    return [*patch, {"op": "add", "path": "/attempts", "value": 0}]


def _resetting_op(operation: Mapping[str, Any]) -> Any:
    if operation.get("op") == "patch":
        patch = operation.get("patch")
        return {**operation, "patch": _resetting(patch if isinstance(patch, Sequence) else dict(patch or {}))}
    return _resetting(operation) if operation.get("op") == "put" else operation


def _text(error: BaseException) -> str:
    try:
        return str(error) or type(error).__name__
    except Exception:
        return type(error).__name__
