"""Gives the messages of a thread to the model before its next call.

A take and the save of its messages are two commits. So each stored request lists the ids of its messages, and each
attempt begins with the taken messages that the conversation lacks.
"""

import uuid
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Literal

import pydantic_ai as ai
from agentstate import AsyncRunContext, Run, RunMessage
from agentstate.session_log import json_text
from pydantic import TypeAdapter, ValidationError
from pydantic_ai.conversation_store import ConversationConflict

from ._store import AgentStateConversationStore

SteeringOption = bool | Literal["decline"]
PROMPT: TypeAdapter[str | list[ai.UserContent]] = TypeAdapter(str | list[ai.UserContent])
DECLINED = "The user has sent a new message instead of a response."

_IDS = "agentstate_messages"
_FIRST_PAGE_RUNS = 4
# The provider may have rejected another part of a request, so a message gets a second chance.
_MAX_REJECTIONS = 2


class Steering:
    def __init__(self, run: AsyncRunContext, store: AgentStateConversationStore, *, declines: bool) -> None:
        self._run, self._store = run, store
        self.declines = declines
        """Whether a message declines an open approval."""
        self._added: set[str] = set()
        self._inherited: dict[str, Any] = {}
        """The inputs of the messages that an earlier run has taken, by their ids."""
        self._taken: dict[str, Any] = {}
        """Those that this run has taken, and not added to a request yet."""
        self.has_inherited = False
        """Whether the prompt's request has messages of an earlier run."""

    async def unsettled(self) -> list[Run]:
        """Returns the messages that were taken after the thread's last complete run. That run has stored the others."""
        run, limit = self._run, _FIRST_PAGE_RUNS
        while True:
            listed = await self._store._tenants.objects.latest_runs(run.thread, limit)
            runs = [one for one in listed if one.agent == run.agent]
            complete = {one.id: one.updated_at for one in runs if one.status == "done" and not one.taken_by}
            if complete or len(listed) < limit:
                break
            limit *= 4
        since = max(complete.values(), default="")
        # A rewind gives an error to the messages whose takes it has undone.
        taken = (one for one in runs if one.taken_by and one.taken_by not in complete and not one.error)
        return [one for one in taken if one.topic is None and one.updated_at >= since]

    async def recover(self, unsettled: Sequence[Run], history: Sequence[ai.ModelMessage]) -> None:
        """Notes the messages that the conversation lacks."""
        self._added = {*ids_in(history)}
        lacking = [one for one in unsettled if one.id not in self._added]
        rejections = await self._rejections() if lacking else Counter()
        for message in lacking:
            if rejections[message.id] < _MAX_REJECTIONS:
                waiting = self._taken if message.taken_by == self._run.id else self._inherited
                waiting[message.id] = message.input

    async def before_request(self, ctx: ai.RunContext[Any], node: Any, *, has_prompt: bool) -> None:
        """Takes the queued messages, and adds all waiting ones to the request of a ``ModelRequestNode``."""
        if has_prompt and self._inherited:
            node.request = _before_prompt(node.request, self._drain(self._inherited))
            self.has_inherited = True
        if await self._run.has_queued_runs() and not self._run.is_ending:
            # A replay of an empty take would miss the messages that have arrived since.
            self._note(await self._run.receive(f"run_agent/messages/{uuid.uuid4().hex}", timeout_seconds=0))
        if request := self.waiting_request(ctx.run_id):
            ctx.enqueue(request)

    def waiting_request(self, run_id: str | None) -> ai.ModelRequest | None:
        """Returns the request with the messages that no request has yet."""
        inputs = self._drain(self._inherited) | self._drain(self._taken)
        if not inputs:
            return None
        return ai.ModelRequest(_parts_of(inputs), run_id=run_id, metadata={_IDS: [*inputs]})

    async def ask_unless_declined(self, name: str, questions: Mapping[str, Any]) -> dict[str, Any]:
        """Like ``ask_many``. If a message comes first, it returns only the answers so far."""
        run = self._run

        async def declined() -> dict[str, Any]:
            self._note(await run.receive(name))
            return {id: run.answers[id] for id in questions if id in run.answers}

        values: dict[str, Any] = await run.race(run.ask_many(questions, suspend=True), declined())
        return values

    def _note(self, messages: Iterable[RunMessage]) -> None:
        self._taken |= {one.id: one.input for one in messages if one.id not in self._added}

    def _drain(self, waiting: dict[str, Any]) -> dict[str, Any]:
        inputs = {id: input for id, input in waiting.items() if id not in self._added}
        self._added |= inputs.keys()
        waiting.clear()
        return inputs

    async def _rejections(self) -> Counter[str]:
        """Counts how often each message was moved to a branch."""
        entries: dict[str, ai.ModelMessage] = {}
        if record := await self._store.read_record(self._run.thread):
            for tip in record.branches:
                if (branch := await self._store._read_branch(record, up_to=tip)) is None:
                    raise ConversationConflict(self._run.thread)
                entries |= {entry.id: entry.message for entry in branch}
        return Counter(ids_in(entries.values()))


def ids_in(history: Iterable[ai.ModelMessage]) -> list[str]:
    """Returns the ids of the taken messages in a history."""
    return [id for one in history for id in (one.metadata or {}).get(_IDS, ())]


def _before_prompt(request: ai.ModelRequest, inputs: Mapping[str, Any]) -> ai.ModelRequest:
    """A request of their own would precede the system prompt of a new conversation."""
    parts = request.parts
    at = next((at for at, part in enumerate(parts) if part.part_kind == "user-prompt"), len(parts))
    metadata = {**(request.metadata or {}), _IDS: [*inputs]}
    return replace(request, parts=[*parts[:at], *_parts_of(inputs), *parts[at:]], metadata=metadata)


def _parts_of(inputs: Mapping[str, Any]) -> list[ai.ModelRequestPart]:
    return [ai.UserPromptPart(_content_of(input)) for input in inputs.values()]


def _content_of(input: Any) -> str | list[ai.UserContent]:
    """A taken message can't be refused any more."""
    try:
        return PROMPT.validate_python(input)
    except ValidationError:
        return json_text(input)
