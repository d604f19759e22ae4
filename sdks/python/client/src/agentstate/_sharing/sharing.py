"""Sends a call alone, or as a part of a shared request."""

from __future__ import annotations

import time

from .._answers import Answer, Request
from .._carriers.chains import Chains
from .._retries.retries import Retries
from ..errors import AgentStateError, ApiError, ProtocolError, RegionNotAllowedError, ServerError
from ..options import Settings
from .format import Outcome, failures, outcomes_of, part_of
from .gathering import Gathering, Group, Member, Support


class Sharing:
    """Each call gets the same result as in a request of its own."""

    def __init__(self, settings: Settings, support: Support, retries: Retries, chains: Chains) -> None:
        self._settings = settings
        self._support = support
        self._retries = retries
        self._chains = chains
        self._gatherings = chains.runtime.Local(Gathering)
        # One entry for each call under way that could share a request. Unlike a counter, a list needs no lock.
        self._under_way: list[None] = []

    async def send(self, request: Request) -> Answer:
        """Returns the successful response of a call."""
        if request.op is None or not self._settings.share_requests:
            return await self._retries.send(request)
        is_only_call = not self._under_way
        self._under_way.append(None)
        try:
            if is_only_call or not self._support.allows(request):
                return await self._retries.send(request)
            return await self._send_or_share(request)
        finally:
            self._under_way.pop()

    async def _send_or_share(self, request: Request) -> Answer:
        gathering, member = self._gatherings.get(), Member(request)
        try:
            if gathering.start_alone(member):
                return await self._retries.send(request)
            outcome = await self._share(gathering, member, request)
        finally:
            gathering.leave(member)
        if isinstance(outcome, Answer):
            return outcome
        if outcome is not None and not member.may_repeat:
            raise outcome
        return await self._retries.send(request, outcome)

    async def _share(self, gathering: Gathering, member: Member, request: Request) -> Outcome:
        # An instrumentation adds the trace of the caller to its request, so each call needs its own.
        part = None if self._chains.instrumentation.is_active() else part_of(request)
        if part is None:
            return None
        token = await self._retries.tokens.get()
        waiter = self._chains.runtime.Waiter()
        member.part, member.wake = part, waiter.wake
        group = gathering.join(member, token, self._support.max_calls)
        while not member.is_done:
            if group.members[0] is not member:
                await waiter.wait()
            elif (remaining := group.due - time.monotonic()) > 0:
                await waiter.wait(remaining)
            elif (shared := gathering.depart(member, group)) is None:
                return await self._retries.send(request)
            elif not member.is_done:
                gathering.finish(group, await self._send_group(group, shared))
        return member.outcome

    async def _send_group(self, group: Group, request: Request) -> list[Outcome]:
        assert request.delivery is not None
        delivery, count = request.delivery, len(group.sent)
        try:
            outcomes = outcomes_of(await self._retries.send(request), count, self._settings.max_response_bytes)
        except AgentStateError as error:
            if delivery.is_refused or isinstance(error, ProtocolError):
                self._support.pause()
            is_repeated = delivery.is_refused or (delivery.is_read and isinstance(error, (ProtocolError, ServerError)))
            return [None] * count if is_repeated else failures(error, count)
        for member, outcome in zip(group.sent, outcomes, strict=True):
            # A write that gets another key must have had no effect.
            member.may_repeat = isinstance(outcome, ApiError) and (delivery.is_read or outcome.status in (429, 503))
        # After 451, the namespace has left the node's region during the request. The call follows it alone.
        return [None if isinstance(outcome, RegionNotAllowedError) else outcome for outcome in outcomes]
