"""Continues an agent from the last message that its run has stored.

The conversation is saved before tools run, and before their results go to the model. The ``run_id`` of each message
starts with the key of the run. The ``step`` of an event is the number of the run's messages before its own.
"""

import asyncio
import re
import uuid
from collections.abc import Sequence
from copy import copy
from dataclasses import replace
from typing import Any, get_args

import pydantic_ai as ai
from agentstate import AsyncRunContext, RunFailed, RunInterrupted, StepRetry
from agentstate.adapters import TurnSaver
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.capabilities import Hooks
from pydantic_ai.conversation import Conversation
from pydantic_ai.conversation_store import ConversationConflict
from pydantic_ai.exceptions import RunCancelled
from pydantic_ai.messages import repair_messages
from pydantic_ai.models import ModelRequestContext
from pydantic_core import to_jsonable_python

from ._errors import ErrorsForWorker
from ._steering import DECLINED, Steering, ids_in
from ._store import AgentStateConversationStore
from ._tools import StoredTools
from ._waits import CallSections

_OWN_STEP = re.compile(r"run_agent/\d+/|(approve|result)-\d+-\d+$")
_LOST_MESSAGES = "the messages of this run have expired or were deleted; starting over would repeat its finished steps"


class Attempt:
    def __init__(
        self, run: AsyncRunContext, store: AgentStateConversationStore, scope: str | None, steering: Steering | None
    ) -> None:
        self._run, self._store, self._scope = run, store, scope
        self._steering = steering
        self._conversation = Conversation(conversation_id=run.thread)
        self._run_id = ""
        self._step = 0
        self._turn_saver = TurnSaver(self._save_waiting)
        self._finished: dict[str, tuple[ai.ToolReturnPart, Any]] = {}
        """The result and the further content of each tool call since the last save."""
        self._provisional_calls = 0
        """The number of those that a provisional message has."""

    @property
    def _own(self) -> list[ai.ModelMessage]:
        """The stored messages of this run."""
        return [one for one in self._conversation.messages if self._is_own(one)]

    @property
    def is_first_request_shared(self) -> bool:
        """Whether the model has not responded yet, and has got messages of an earlier run together with the prompt."""
        has_inherited = self._steering is not None and self._steering.has_inherited
        return has_inherited and all(one.kind == "request" for one in self._own)

    def _is_own(self, message: ai.ModelMessage) -> bool:
        return (message.run_id or "").startswith(self._run.key)

    def _has_finished_steps(self) -> bool:
        """Whether an earlier attempt has got an answer or run a tool. Its messages were stored before."""
        return any(map(_OWN_STEP.match, [*self._run.answers, *self._run.unreached_steps]))

    async def finish(
        self, agent: AbstractAgent[Any, Any], prompt: Any, options: dict[str, Any], retry: StepRetry | None
    ) -> Any:
        """Returns the output."""
        if self._steering:
            unsettled, _ = await asyncio.gather(self._steering.unsettled(), self._load())
            await self._steering.recover(unsettled, self._conversation.messages)
        else:
            await self._load()
        if not self._own and self._has_finished_steps():
            raise RunFailed(_LOST_MESSAGES)
        self._step = len(self._own)
        kept = [one for one in self._run.output if one.step and one.step.isdigit() and int(one.step) < self._step]
        await self._run.resume(kept, lambda: str(self._step))
        if not self._own:
            _close_open_calls(self._conversation)
        elif stored := await self._run.once(_output_name(self._own[-1]), lambda _: None, checkpoint=True):
            return stored["output"]
        hooks = Hooks[Any](
            prepare_model_request=self._before_model, before_node_run=self._before_node, event=self._on_event
        )
        if not _includes_deferred(options.get("output_type") or agent.output_type):
            hooks.on.deferred_tool_calls(lambda _, *, requests: self._ask(requests))
        errors = ErrorsForWorker()
        tools = StoredTools(self._run, lambda: self._step, retry, errors)
        sections = CallSections(self._on_result, errors)
        options = {**options, "capabilities": [*options.get("capabilities", ()), hooks, tools, sections]}
        while True:
            conversation = self._conversation
            requests, self._run_id = conversation.deferred_tool_requests, f"{self._run.key}/{uuid.uuid4().hex}"
            start = replace(conversation, messages=[*conversation.messages], usage=copy(conversation.usage))
            try:
                with ai.capture_run_messages() as history:
                    result = await agent.run(
                        None if self._own else prompt,
                        conversation=start,
                        deferred_tool_results=await self._ask(requests) if requests else None,
                        run_id=self._run_id,
                        **options,
                    )
            except Exception:
                if history:
                    await self._save_finished_tools(history[-1])
                raise
            messages = self._unsaved(result.conversation.messages)
            if not isinstance(result.output, ai.DeferredToolRequests):
                # An output tool can end the run after a declined approval, without another call of the model.
                if self._steering and (request := self._steering.waiting_request(self._run_id)):
                    messages.append(request)
                output = to_jsonable_python(result.output, bytes_mode="base64", serialize_unknown=True)
                name = _output_name([*self._own, *messages][-1])
                await self._run.once(name, lambda _: {"output": output}, checkpoint=True)  # noqa: B023
                await self._save(messages, result.usage)
                return output
            if result.output == requests and not messages:
                raise RunFailed("a tool deferred its call again after the answer; check ctx.tool_call_approved")
            await self._save(messages, result.usage, result.output)

    async def _before_model(self, ctx: ai.RunContext[Any], request: ModelRequestContext) -> ModelRequestContext:
        messages = self._unsaved(ctx.messages)
        # A prompt is saved with its response, because the provider may reject it.
        if messages and (self._own or ids_in(messages)):
            await self._save(messages, ctx.usage)
        self._step = len(self._own) + len(self._unsaved(ctx.messages))
        self._raise_if_ending()
        return request

    async def _before_node(self, ctx: ai.RunContext[Any], *, node: Any) -> Any:
        if self._steering and isinstance(node, ai.ModelRequestNode):
            await self._steering.before_request(ctx, node, has_prompt=not self._own and ctx.run_step == 0)
        if isinstance(node, ai.CallToolsNode):
            messages = self._unsaved(ctx.messages)
            self._step = len(self._own) + len(messages)
            if node.model_response.tool_calls:
                if messages:
                    await self._save(messages, ctx.usage)
                self._raise_if_ending()
        return node

    async def _ask(self, requests: ai.DeferredToolRequests) -> ai.DeferredToolResults:
        calls: dict[str, str] = {}
        questions: dict[str, Any] = {}
        for index, call in enumerate([*requests.approvals, *requests.calls]):
            name = f"{'approve' if index < len(requests.approvals) else 'result'}-{len(self._own)}-{index}"
            id = calls[name] = call.tool_call_id
            arguments = requests.validated_args.get(id, call.args_as_dict())
            questions[name] = {"tool": call.tool_name, "arguments": arguments}
            if id in requests.metadata:
                questions[name]["metadata"] = to_jsonable_python(requests.metadata[id])
        results = ai.DeferredToolResults()
        if self._steering and self._steering.declines and requests.approvals:
            values = await self._steering.ask_unless_declined(f"run_agent/decline/{len(self._own)}", questions)
        else:
            values = await self._run.ask_many(questions, suspend=True)
        for name, id in calls.items():
            value = values.get(name, DECLINED)
            if name.startswith("approve"):
                results.approvals[id] = ai.ToolDenied(value) if isinstance(value, str) else value is True
            else:
                results.calls[id] = value
            if (answer := self._run.answer_of(name)) and answer.by:
                results.answered_by[id] = answer.by
        return results

    async def save_stopped(self, cancelled: RunCancelled) -> None:
        """Saves the text so far and the finished tools, so that the model sees them in the next run."""
        # The stop may have cancelled a save.
        async with self._turn_saver.lock:
            await self._load()
        await self._save(self._unsaved(cancelled.all_messages()), cancelled.usage)

    async def _save_finished_tools(self, last: ai.ModelMessage) -> None:
        """After an error, the run may end without another attempt."""
        if last.kind == "request" and last.state == "interrupted" and last.parts and self._unsaved([last]):
            async with self._turn_saver.lock:
                await self._save_provisional(last.parts)

    def _on_result(self, part: ai.ToolReturnPart, content: Any) -> None:
        response = next((one for one in reversed(self._own) if one.kind == "response"), None)
        # A tool can call other tools, whose results don't go to the model.
        if response and any(call.tool_call_id == part.tool_call_id for call in response.tool_calls):
            self._finished[part.tool_call_id] = (part, content)
            self._turn_saver.save_if_waiting()

    async def _save_waiting(self) -> None:
        if len(self._finished) > self._provisional_calls:
            self._provisional_calls = len(self._finished)
            results = [part for part, _ in self._finished.values()]
            contents = [ai.UserPromptPart(content) for _, content in self._finished.values() if content]
            await self._save_provisional([*results, *contents])

    async def _save_provisional(self, parts: Sequence[ai.ModelRequestPart]) -> None:
        """Saves the results of an unfinished step, for the next run of the thread."""
        self._drop_provisional()
        self._conversation.messages.append(ai.ModelRequest(parts, run_id=f"provisional/{self._run.key}"))
        await self._store.save(self._conversation, scope=self._scope)

    def _drop_provisional(self) -> None:
        """The next save moves the message to a branch."""
        messages = self._conversation.messages
        if messages and messages[-1].run_id == f"provisional/{self._run.key}":
            self._conversation = replace(self._conversation, messages=messages[:-1], new_message_index=None)

    async def abandon(self) -> None:
        """Moves the messages of this run to a branch."""
        if self._own:
            start = self._conversation.messages.index(self._own[0])
            self._conversation = replace(
                self._conversation, messages=self._conversation.messages[:start], new_message_index=None
            )
            await self._save([], self._conversation.usage)

    async def _load(self) -> None:
        stored = await self._store.load(self._run.thread, scope=self._scope)
        if stored is None and self._scope is not None and await self._store.read_record(self._run.thread):
            raise RunFailed(f"the conversation is not in the scope {self._scope!r}; use another thread")
        self._conversation = stored or Conversation(conversation_id=self._run.thread)
        self._drop_provisional()
        if self._run.id != self._run.first_id and not self._own:
            self._conversation.messages += await self._abandoned()

    async def _abandoned(self) -> list[ai.ModelMessage]:
        """Returns the messages that ``abandon`` has moved. Without them, a successor would call its tools again."""
        record = await self._store.read_record(self._run.thread)
        if record is None:
            return []
        for tip in reversed(record.branches):
            if (entries := await self._store._read_branch(record, up_to=tip)) is None:
                raise ConversationConflict(self._run.thread)
            if own := [entry.message for entry in entries if self._is_own(entry.message)]:
                return own
        return []

    def _unsaved(self, messages: Sequence[ai.ModelMessage]) -> list[ai.ModelMessage]:
        """Positions can't identify messages, because a capability may trim or rewrite the history."""
        saved = {_identity(one) for one in self._own}
        new = [one for one in messages if one.run_id == self._run_id and _identity(one) not in saved]
        # The framework merges the last stored requests, and sends them as a new one.
        sent = [part for one in self._own if one.kind == "request" for part in one.parts]
        return [one for one in new if not any(part in sent for part in one.parts)]

    async def _save(
        self, messages: list[ai.ModelMessage], usage: ai.RunUsage, requests: ai.DeferredToolRequests | None = None
    ) -> None:
        await self._run.flush()
        async with self._turn_saver.lock:
            self._drop_provisional()
            self._finished.clear()
            self._provisional_calls = 0
            self._conversation.messages += messages
            self._conversation.usage, self._conversation.deferred_tool_requests = copy(usage), requests
            await self._store.save(self._conversation, scope=self._scope)
        self._run.progressed()

    def _raise_if_ending(self) -> None:
        if self._run.is_ending:
            raise RunInterrupted("the next attempt continues after the stored step")

    async def _on_event(self, _: ai.RunContext[Any], event: ai.AgentStreamEvent) -> None:
        match event:
            case (
                ai.PartStartEvent(part=ai.TextPart(content=text))
                | ai.PartDeltaEvent(delta=ai.TextPartDelta(content_delta=text))
            ) if text:
                await self._run.emit(text, wait=False)
            case ai.FunctionToolResultEvent(part=ai.ToolReturnPart() as part, content=content):
                self._on_result(part, content)


def _identity(message: ai.ModelMessage) -> tuple[Any, ...]:
    calls = (part.tool_call_id for part in message.parts if hasattr(part, "tool_call_id"))
    return message.run_id, message.kind, message.timestamp, *calls


def _output_name(last: ai.ModelMessage) -> str:
    """The output is stored first, and counts only if the conversation ends with its message."""
    return f"run_agent/output/{uuid.uuid5(uuid.NAMESPACE_OID, '/'.join(map(str, _identity(last))))}"


def _includes_deferred(output_type: Any) -> bool:
    members = output_type if isinstance(output_type, Sequence) else get_args(output_type)
    return output_type is ai.DeferredToolRequests or any(map(_includes_deferred, members))


def _close_open_calls(conversation: Conversation) -> None:
    """The framework refuses a new prompt after the calls of a run that was stopped or has failed."""
    messages, conversation.deferred_tool_requests = conversation.messages, None
    start = max((at for at, one in enumerate(messages) if one.kind == "response"), default=len(messages))
    known = [part for one in messages[start:] for part in one.parts]
    requests = [one for one in repair_messages(messages[start:]) if one.kind == "request"]
    if parts := [part for one in requests for part in one.parts if part not in known]:
        messages.append(ai.ModelRequest(parts))
