"""Leases, which are renewed until they are released."""

from __future__ import annotations

import asyncio
import random
import sys
import threading
import time
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from dataclasses import dataclass, replace
from datetime import datetime, timezone
from types import TracebackType
from typing import TypeVar

from . import _calls
from ._answers import Urgency
from ._concurrency.alarms import Alarms
from ._concurrency.per_loop import Background, Signal, has_running_loop
from ._concurrency.per_process import current_process
from ._concurrency.runtimes import complete, result_of
from ._retries.attempts import is_transient
from ._transport import AsyncTransport, Transport
from .errors import AgentStateError, ApiError, ConfigurationError, ConflictError, LeaseHeldError, LeaseLostError
from .models import LeaseRecord, StoredObject
from .options import ClaimOptions, LeaseOptions

Result = TypeVar("Result")
# A renewal after a third of the TTL leaves time to retry it.
_RENEWALS_PER_TTL = 3
# An endpoint gets a fifth of the TTL for a renewal, so that the next one still has time.
_ATTEMPTS_PER_TTL = 5
_RETRY_SECONDS = 0.25
# The share of its remaining time for which a lease can wait behind the renewals of other leases.
_RENEWAL_PATIENCE = 0.25
# Longest delay between two attempts to acquire a held lease, whose holder may release it early.
_POLL_SECONDS = 1.0
# Timers stand still while the machine is suspended, so a lease reads its clock at least this often.
_LONGEST_WAIT_SECONDS = 5.0


def lease_time() -> float:
    """Like ``time.monotonic``, but includes the time in which the machine was suspended, as the server does."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    if sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    return time.monotonic()


class _Held:
    """The state of a held lease. Its TTL counts from the request, so it ends here no later than on the server."""

    def __init__(self, record: LeaseRecord, ttl_seconds: float, requested: float) -> None:
        self.record = record
        self._ttl = ttl_seconds
        self._expires = requested + ttl_seconds
        self._next_renewal = requested + ttl_seconds / _RENEWALS_PER_TTL
        self.earliest = requested
        """After a long wait, ``requested`` is an estimate. The lease has certainly not begun before this time."""
        self.on_renewal: Callable[[], object] = lambda: None
        """Called in any thread."""
        self._last_duration = 0.0
        self.lost: AgentStateError | None = None
        self.is_released = False
        self.on_end: Callable[[], object] = lambda: None
        """Called in any thread, after the loss or the release."""
        self.around_renewal: Callable[[float], AbstractAsyncContextManager[object]] = nullcontext
        """May delay a renewal by the given seconds."""
        self._process = current_process()

    @property
    def is_inherited(self) -> bool:
        """Whether this is the copy in a forked child. Only the parent renews and releases the lease."""
        return self._process != current_process()

    def refuse_wait_if_inherited(self) -> None:
        """Raises in a forked child, where a wait for the loss would never end."""
        if self.is_inherited:
            raise ConfigurationError(
                f"the lease {self.record.key} belongs to the parent process; wait for its loss there"
            )

    def until_renewal(self) -> float:
        """Returns the seconds until the next renewal."""
        return max(0.0, min(self._next_renewal, self._expires) - lease_time())

    def until_check(self) -> float:
        """Returns the seconds for which a timer may wait for the next renewal."""
        return min(self.until_renewal(), _LONGEST_WAIT_SECONDS)

    def remaining(self) -> float:
        """Returns the seconds until the lease expires unless it is renewed."""
        return self._expires - lease_time()

    @property
    def is_certain(self) -> bool:
        """Whether the lease can't have expired on the server yet."""
        return lease_time() < self.earliest + self._ttl

    def urgency(self) -> Urgency:
        """Returns the limits of a renewal. If the last one was slow, another endpoint may be no faster."""
        attempt = max(self._ttl / _ATTEMPTS_PER_TTL, 2 * self._last_duration)
        return Urgency(attempt, time.monotonic() + self.remaining())

    def renewed(self, record: LeaseRecord, sent: float) -> None:
        """Records a renewal. ``sent`` is the time at which its request was sent."""
        self.record = record
        self._last_duration = lease_time() - sent
        self._expires = sent + self._ttl
        self._next_renewal = sent + self._ttl / _RENEWALS_PER_TTL
        self.earliest = sent
        self.on_renewal()

    def renewal_failed(self, error: Exception) -> None:
        """Records a failed renewal. Transient errors are retried until the lease expires; others lose the lease."""
        if isinstance(error, ApiError) and not is_transient(error):
            self.lost = error
        self._next_renewal = lease_time() + _RETRY_SECONDS

    def expire(self) -> None:
        """Records that the lease expired before it was renewed."""
        detail = f"the lease {self.record.key} could not be renewed in time"
        self.lost = LeaseLostError({"status": 409, "code": "lease_lost", "detail": detail})


class _LeaseView:
    """The parts of a lease that both clients share."""

    def __init__(self, transport: Transport | AsyncTransport, ns: str, held: _Held, ttl_seconds: float) -> None:
        self._transport = transport
        self._ns = ns
        self._held = held
        self._ttl = ttl_seconds
        transport.leases.add(held)

    @property
    def key(self) -> str:
        """The key of the lease."""
        return self._held.record.key

    @property
    def owner(self) -> str:
        """The name of the holder."""
        return self._held.record.owner

    @property
    def token(self) -> int:
        """The fencing token. It increases with each new holder."""
        return self._held.record.token

    @property
    def expires_at(self) -> str:
        """The time at which the lease expires unless it is renewed, RFC 3339."""
        return self._held.record.expires_at

    @property
    def is_held(self) -> bool:
        """Whether the lease is neither lost nor released. ``False`` in a forked child: its parent holds the lease."""
        self._check()
        return self._held.lost is None and not self._held.is_released and not self._held.is_inherited

    def raise_if_lost(self) -> None:
        """Raises the reason if the lease is lost. Call it before each step of other work that depends on the lease."""
        self._check()
        if self._held.lost is not None:
            raise self._held.lost

    def _check(self) -> None:
        """After a suspension, the timer of the renewals has not noticed the expiry yet."""
        self._keep_renewing()
        held = self._held
        if held.lost is None and not held.is_released and not held.is_inherited and held.remaining() <= 0:
            held.expire()

    async def _renew_if_due(self) -> None:
        if self._held.until_renewal() == 0:
            await self._renew_once()

    def _keep_renewing(self) -> None:
        """Resumes renewals that have stopped. Those of a thread never do."""

    async def _renew_once(self) -> None:
        """Tries each endpoint once, and ends before the lease does. The loop of the caller retries it."""
        held = self._held
        if held.remaining() <= 0:
            held.expire()
        else:
            try:
                call = _calls.renew(self._ns, held.record, self._ttl)
                async with held.around_renewal(held.remaining() * _RENEWAL_PATIENCE):
                    sent = lease_time()
                    response = await result_of(self._transport.send(call.request._replace(urgency=held.urgency())))
                held.renewed(call.parse(response), sent)
            except Exception as error:  # A token function can raise any error.
                held.renewal_failed(error)
        if held.lost is not None:
            self._transport.leases.discard(held)
            held.on_end()

    async def _send_release(self) -> None:
        try:
            if self._held.lost is None:
                with suppress(ConflictError):  # The lease was already lost.
                    await result_of(self._transport.run(_calls.release(self._ns, self._held.record)))
        finally:
            self._transport.leases.discard(self._held)
            self._held.on_end()


class Lease(_LeaseView):
    """A held lease, renewed by a thread. Writes with ``lease=lease`` succeed only while it is held.

    A forked child can write with its parent's lease, but neither renews nor releases it.
    """

    def __init__(self, transport: Transport, ns: str, held: _Held, ttl_seconds: float) -> None:
        super().__init__(transport, ns, held, ttl_seconds)
        self._released = threading.Event()
        self._lost = threading.Event()
        self._start_renewals()

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until the lease is lost. Returns ``False`` if the timeout, in seconds, ends first."""
        self._held.refuse_wait_if_inherited()
        return self._lost.wait(timeout)

    def release(self) -> None:
        """Releases the lease, so that other clients can acquire it at once. Also succeeds if it was already lost."""
        if self._held.is_released or self._held.is_inherited:
            return
        self._held.is_released = True
        self._stop_renewals()
        complete(self._send_release())

    def __enter__(self) -> Lease:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.release()

    def _start_renewals(self) -> None:
        self._thread = threading.Thread(target=self._renew, name=f"agentstate lease {self.key}", daemon=True)
        self._thread.start()

    def _stop_renewals(self) -> None:
        self._released.set()
        self._thread.join()

    def _renew(self) -> None:
        held = self._held
        while not self._released.wait(held.until_check()):
            complete(self._renew_if_due())
            if held.lost is not None:
                self._lost.set()
                return


class _RunLease(Lease):
    """A worker holds hundreds of leases, so this one has a thread only during a renewal."""

    def __init__(self, transport: Transport, ns: str, held: _Held, ttl_seconds: float, alarms: Alarms) -> None:
        self._alarms = alarms
        super().__init__(transport, ns, held, ttl_seconds)

    def _start_renewals(self) -> None:
        self._cancel = self._alarms.set(self._held.until_check(), self._renew)

    def _stop_renewals(self) -> None:
        self._cancel()

    def _renew(self) -> None:
        if self._held.is_released:
            return
        complete(self._renew_if_due())
        if self._held.lost is None:
            self._start_renewals()
        else:
            self._lost.set()


class AsyncLease(_LeaseView):
    """A held lease, renewed by a task. Writes with ``lease=lease`` succeed only while it is held.

    After the end of its event loop, its next use in another loop resumes the renewals, unless it has expired.
    """

    def __init__(self, transport: AsyncTransport, ns: str, held: _Held, ttl_seconds: float) -> None:
        super().__init__(transport, ns, held, ttl_seconds)
        self._lost = Signal()
        self._renewals = self._start_renewals()

    async def wait_lost(self) -> None:
        """Waits until the lease is lost."""
        self._held.refuse_wait_if_inherited()
        self._keep_renewing()
        await self._lost.wait()

    async def release(self) -> None:
        """Releases the lease, so that other clients can acquire it at once. Also succeeds if it was already lost."""
        if self._held.is_released or self._held.is_inherited:
            return
        self._held.is_released = True
        await self._renewals.stop()
        await self._send_release()

    async def __aenter__(self) -> AsyncLease:
        self._keep_renewing()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.release()

    def _start_renewals(self) -> Background:
        return Background(self._renew(), f"agentstate lease {self.key}")

    def _keep_renewing(self) -> None:
        held = self._held
        if not self._renewals.is_stranded or held.lost is not None or held.is_released or held.is_inherited:
            return
        if held.remaining() <= 0:
            held.expire()
            self._lost.set()
        elif has_running_loop():
            self._renewals = self._start_renewals()

    async def _renew(self) -> None:
        held = self._held
        while not held.is_released:
            await asyncio.sleep(held.until_check())
            await self._renew_if_due()
            if held.lost is not None:
                self._lost.set()
                return


def _seconds_until(moment: str | None) -> float:
    try:
        then = datetime.fromisoformat((moment or "").replace("Z", "+00:00"))
        return (then - datetime.now(timezone.utc)).total_seconds()
    except (ValueError, TypeError):
        return _POLL_SECONDS


async def _send(transport: Transport | AsyncTransport, call: _calls.Call[Result]) -> tuple[Result, bool]:
    """Returns the result of a call, and whether one of its attempts has timed out."""
    timeouts: list[None] = []
    request = call.request._replace(on_timeout=lambda: timeouts.append(None))
    return await result_of(transport.run(replace(call, request=request))), bool(timeouts)


async def _acquire_again(
    transport: Transport | AsyncTransport, ns: str, record: LeaseRecord, ttl_seconds: float
) -> _Held:
    """Replaces a lease whose request had an attempt that timed out. That attempt may have used up most of the TTL.

    The new fencing token also protects a claim: a frozen node that recovers releases the leases of abandoned claims.
    """
    requested = lease_time()
    call = _calls.acquire(ns, record.key, record.owner, {"ttl_seconds": ttl_seconds})
    return _Held(await result_of(transport.run(call)), ttl_seconds, requested)


async def _acquire(transport: Transport | AsyncTransport, ns: str, key: str, options: LeaseOptions) -> _Held:
    """Raises ``LeaseHeldError`` if another client still holds the lease after the ``wait`` option's time."""
    owner = options.get("owner") or _calls.random_name()
    deadline = lease_time() + options.get("wait", 0.0)
    while True:
        requested = lease_time()
        try:
            record, has_timed_out = await _send(transport, _calls.acquire(ns, key, owner, options))
            if has_timed_out:
                return await _acquire_again(transport, ns, record, _calls.ttl_of(options))
            return _Held(record, _calls.ttl_of(options), requested)
        except LeaseHeldError as error:
            if (remaining := deadline - lease_time()) <= 0:
                raise
            poll = min(max(_seconds_until(error.expires_at), 0.02), _POLL_SECONDS)
        # A random delay spreads the requests of clients that wait for the same lease.
        await transport.runtime.sleep(min(poll / 2 + random.random() * poll / 2, remaining))


def acquire(transport: Transport, ns: str, key: str, options: LeaseOptions) -> Lease:
    """Acquires a lease, and renews it."""
    return Lease(transport, ns, complete(_acquire(transport, ns, key, options)), _calls.ttl_of(options))


async def acquire_async(transport: AsyncTransport, ns: str, key: str, options: LeaseOptions) -> AsyncLease:
    """Acquires a lease, and renews it."""
    return AsyncLease(transport, ns, await _acquire(transport, ns, key, options), _calls.ttl_of(options))


@dataclass(frozen=True)
class Claimed:
    """A claimed object."""

    object: StoredObject
    """The object. Its ``attempts`` include this claim."""
    lease: Lease
    """Its lease, renewed until it is released. The key is the id of the object."""


@dataclass(frozen=True)
class AsyncClaimed:
    """A claimed object."""

    object: StoredObject
    """The object. Its ``attempts`` include this claim."""
    lease: AsyncLease
    """Its lease, renewed until it is released. The key is the id of the object."""


def _held_after_wait(record: LeaseRecord, ttl_seconds: float, requested: float) -> _Held:
    """The lease began at an unknown moment of the wait. After a long one, it is renewed at once."""
    held = _Held(record, ttl_seconds, max(requested, lease_time() - ttl_seconds / _RENEWALS_PER_TTL))
    held.earliest = requested
    return held


def claimed_lease(
    transport: Transport | AsyncTransport,
    ns: str,
    record: LeaseRecord,
    ttl_seconds: float,
    requested: float,
    alarms: Alarms,
) -> Lease | AsyncLease:
    """Renews the lease that a waiting request has returned."""
    held = _held_after_wait(record, ttl_seconds, requested)
    if isinstance(transport, AsyncTransport):
        return AsyncLease(transport, ns, held, ttl_seconds)
    return _RunLease(transport, ns, held, ttl_seconds, alarms)


async def _claim(
    transport: Transport | AsyncTransport, ns: str, options: ClaimOptions
) -> list[tuple[StoredObject, _Held]]:
    requested, ttl = lease_time(), _calls.ttl_of(options)
    records, has_timed_out = await _send(transport, _calls.claim(ns, options))
    if not has_timed_out:
        return [(one.object, _held_after_wait(one.lease, ttl, requested)) for one in records]
    kept: list[tuple[StoredObject, _Held]] = []
    for one in records:
        with suppress(ConflictError):
            # The renewal proves that no other worker has had the object.
            await result_of(transport.run(_calls.renew(ns, one.lease, ttl)))
            kept.append((one.object, await _acquire_again(transport, ns, one.lease, ttl)))
    return kept


def claim(transport: Transport, ns: str, options: ClaimOptions) -> list[Claimed]:
    """Claims free objects, and renews their leases."""
    claimed, ttl = complete(_claim(transport, ns, options)), _calls.ttl_of(options)
    return [Claimed(task, Lease(transport, ns, held, ttl)) for task, held in claimed]


async def claim_async(transport: AsyncTransport, ns: str, options: ClaimOptions) -> list[AsyncClaimed]:
    """Claims free objects, and renews their leases."""
    claimed, ttl = await _claim(transport, ns, options), _calls.ttl_of(options)
    return [AsyncClaimed(task, AsyncLease(transport, ns, held, ttl)) for task, held in claimed]
