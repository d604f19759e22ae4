"""Continues the SDK's loop from its last checkpoint.

A checkpoint is a ``RunState`` with the items that the session lacks. It is stored before each further model call, and
before approvals. The SDK has no state between these points, so the model's response and the results of tools are
stored separately. The next attempt passes them to the SDK again.
"""

from __future__ import annotations

import asyncio
import dataclasses
import json
import uuid
from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from copy import deepcopy
from typing import Any, NoReturn

import agents
from agents.tool_context import ToolContext
from agentstate import AsyncRunContext, RunInterrupted
from agentstate.adapters import Section, TurnSaver
from openai.types.responses import Response, ResponseCompletedEvent, ResponseFunctionToolCall
from pydantic import TypeAdapter
from pydantic_core import to_jsonable_python

from ._held_session import HeldSession
from ._internals import NAME_OF_CALL
from ._progress import Progress
from ._session import AgentStateSession

_FINAL_ERRORS = (
    agents.MaxTurnsExceeded,
    agents.ModelRefusalError,
    agents.InputGuardrailTripwireTriggered,
    agents.OutputGuardrailTripwireTriggered,
    agents.ToolInputGuardrailTripwireTriggered,
    agents.ToolOutputGuardrailTripwireTriggered,
)


class Attempt(agents.RunHooks[Any]):
    def __init__(
        self,
        run: AsyncRunContext,
        agent: agents.Agent[Any],
        session: AgentStateSession,
        context: Any,
        options: Mapping[str, Any],
    ) -> None:
        self.is_in_model_call = False
        self._run, self._agent, self._context, self._options = run, agent, context, dict(options)
        self._turn_saver = TurnSaver(self._save_waiting)
        self._session = HeldSession(session, self._turn_saver.lock)
        self._progress = Progress(run)
        self._provisional_results = 0
        """The number of finished tools among the session's provisional items."""
        self._hooks = self._options.pop("hooks", None) or agents.RunHooks()
        for name in ("on_agent_start", "on_agent_end", "on_handoff", "on_tool_start"):
            setattr(self, name, getattr(self._hooks, name))
        config = self._options.pop("run_config", None) or {}
        self._config = agents.RunConfig(**config) if isinstance(config, dict) else dataclasses.replace(config)
        self._has_advanced = False
        """Whether the SDK is past the last checkpoint."""
        self._responses: asyncio.Queue[Response] = asyncio.Queue()
        """Gets each response after its text is emitted."""

    @property
    def _step(self) -> int:
        """The number of checkpoints."""
        return int(self._progress.fields.get("step", 0))

    @property
    def _results(self) -> list[Any]:
        """The tools that have finished since the last checkpoint."""
        return [value for name, value in self._progress.fields.items() if name.startswith("result/")]

    async def finish(self) -> Any:
        """Returns the final output."""
        NAME_OF_CALL.set(lambda call_id: f"{self._step}/{call_id}")
        await self._progress.load()
        stored = self._progress.fields
        await self._run.resume(self._run.output[: stored.get("events", 0)])
        await self._append()
        self._session.provisional = stored.get("provisional")
        await self._session.withdraw()
        if stored.get("context") is not None:
            with suppress(Exception):
                self._context = TypeAdapter(type(self._context)).validate_python(deepcopy(stored["context"]))
        while "output" not in self._progress.fields:
            await self._stream()
            if self._result.interruptions or getattr(self._result, "checkpoint_reason", None):
                await self._checkpoint(state=self._state())
            else:
                await self._checkpoint(output=to_jsonable_python(self._result.final_output, serialize_unknown=True))
        return self._progress.fields["output"]

    async def _stream(self) -> None:
        stored, input = self._progress.fields, self._run.input
        if "state" in stored:
            context = agents.RunContextWrapper(self._context)
            input = await agents.RunState.from_json(self._agent, deepcopy(stored["state"]), context_override=context)
            self._has_advanced = bool(input.get_interruptions())
            await self._decide(input)
        if "response" in stored:
            self._config.model = _Replay(stored["response"], self._config)
        options = {**self._options, "context": None if "state" in stored else self._context}
        self._result = result = agents.Runner.run_streamed(
            self._agent, input, session=self._session, hooks=self, run_config=self._config, **options
        )
        if self._has_advanced:
            self._skip_finished(result.context_wrapper, result.current_agent)
        try:
            async for event in result.stream_events():
                if event.type == "raw_response_event":
                    await self._on_model_event(event.data)
        finally:
            result.cancel()

    async def _on_model_event(self, event: Any) -> None:
        if event.type == "response.output_text.delta":
            await self._run.emit(event.delta, step=f"model-{self._step}", wait=False)
        elif event.type in ("response.completed", "response.incomplete"):
            self._responses.put_nowait(event.response)

    async def _decide(self, state: agents.RunState[Any]) -> None:
        items = {f"approve-{self._step}-{index}": item for index, item in enumerate(state.get_interruptions())}
        questions = {}
        for id, item in items.items():
            arguments: Any = item.arguments or to_jsonable_python(item.raw_item, exclude_none=True)
            with suppress(TypeError, ValueError):
                arguments = json.loads(arguments)
            questions[id] = {"tool": item.name, "arguments": arguments}
        answers = await self._run.ask_many(questions, suspend=True) if questions else {}
        for id, item in items.items():
            answer = answers[id]
            if answer is True:
                state.approve(item)
            else:
                state.reject(item, rejection_message=answer if isinstance(answer, str) else None)

    def _skip_finished(self, context: agents.RunContextWrapper[Any], agent: agents.Agent[Any]) -> None:
        """A rejection is the SDK's only public way to give a call its result without running the tool."""
        for result in self._results:
            item = agents.ToolApprovalItem(agent, ResponseFunctionToolCall(**result["call"]))
            context.reject_tool(item, rejection_message=result["output"])

    async def on_llm_start(self, *arguments: Any, **named: Any) -> None:
        if self._has_advanced:
            # An input guardrail may still wait, and a replay from the checkpoint would skip it.
            guardrails = [*self._agent.input_guardrails, *(self._config.input_guardrails or ())]
            is_undecided = self._step == 0 and len(self._result.input_guardrail_results) < len(guardrails)
            if is_undecided and (section := Section.current()):
                await section.until_worked(0)
            self._raise_if_tripped()
            await self._checkpoint(state=self._state())
        self._raise_if_ending()
        await self._hooks.on_llm_start(*arguments, **named)
        self.is_in_model_call = True

    async def on_llm_end(self, context: Any, agent: agents.Agent[Any], response: agents.ModelResponse) -> None:
        self.is_in_model_call, self._has_advanced = False, True
        self._raise_if_tripped()
        raw = await self._responses.get()
        await self._hooks.on_llm_end(context, agent, response)
        if "response" in self._progress.fields:
            return self._skip_finished(context, agent)
        names = ("end_turn", "checkpoint_reason")
        decision = {name: value for name in names if (value := getattr(response, name, None)) is not None}
        body = raw.model_dump(mode="json", include={"id", "output", "usage"}, exclude_unset=True, warnings=False)
        await self._progress.save({"response": {"body": body, "decision": decision}, "events": len(self._run.output)})
        if any(item["type"].endswith("_call") for item in body["output"]):
            self._raise_if_ending()

    async def on_tool_end(self, context: Any, agent: agents.Agent[Any], tool: agents.Tool, result: object) -> None:
        call = context.tool_call if isinstance(context, ToolContext) else None
        if call and isinstance(tool, agents.FunctionTool) and not getattr(tool, "output_json_schema", None):
            output = agents.ItemHelpers.tool_call_output_item(call, result)["output"]
            if isinstance(output, str):
                # With its id, the provider would require the reasoning before the call.
                finished = {"call": call.model_dump(exclude={"id"}, exclude_none=True), "output": output}
                await self._progress.save({f"result/{call.call_id}": finished, "context": _json_of(self._context)})
                self._turn_saver.save_if_waiting()
        await self._hooks.on_tool_end(context, agent, tool, result)

    def _raise_if_tripped(self) -> None:
        """Version 0.23 of the SDK continues after a tripped input guardrail, but delivers no more events."""
        for result in self._result.input_guardrail_results:
            if result.output.tripwire_triggered:
                raise agents.InputGuardrailTripwireTriggered(result)

    def _raise_if_ending(self) -> None:
        if self._run.is_ending:
            raise RunInterrupted("the next attempt continues after the stored step")

    def _state(self) -> dict[str, Any]:
        return self._result.to_state().to_json(context_serializer=lambda _: {})

    async def _checkpoint(self, **fields: Any) -> None:
        fields |= {"step": self._step + 1, "items": self._session.held, "events": len(self._run.output)}
        async with self._session.settled():
            await self._progress.save({**fields, "context": _json_of(self._context)}, replace=True)
            self._session.held, self._has_advanced = [], False
            await self._append()

    async def _append(self) -> None:
        items = self._progress.fields.get("items", [])
        await self._session.stored._add_once(f"{self._run.key}/{self._step}", items)

    def is_final(self, error: agents.AgentsException) -> bool:
        """Whether another attempt would end with the same error."""
        if isinstance(error, agents.ModelBehaviorError):
            return self._has_advanced or "response" in self._progress.fields
        # The SDK also wraps the errors of tools in this class.
        return isinstance(error, _FINAL_ERRORS) or (isinstance(error, agents.UserError) and not error.__cause__)

    async def save_failed(self) -> None:
        """Appends the items that the SDK has saved since the last checkpoint. A successor removes them again."""
        async with self._session.settled():
            if self._session.held:
                await self._save_provisional([*self._session.held])

    async def save_stopped(self) -> None:
        """Appends the unfinished step, so that the model sees it in the next run."""
        # The stop may have interrupted a checkpoint.
        if self._session.held == self._progress.fields.get("items"):
            self._session.held = []
        async with self._session.settled() as stored:
            await self._append()
            await stored._add_once(f"{self._run.key}/{self._step + 1}", await self._unsaved_items())

    async def _save_waiting(self) -> None:
        """Appends the unfinished step until the agent continues."""
        is_saved = self._session.provisional and self._provisional_results == len(self._results)
        if is_saved or not ("response" in self._progress.fields or self._results):
            return
        await self._session.withdraw()
        self._provisional_results = len(self._results)
        await self._save_provisional(await self._unsaved_items())

    async def _save_provisional(self, items: list[Any]) -> None:
        id = str(uuid.uuid4())
        await self._progress.save({"provisional": {"id": id, "items": items}})
        self._session.provisional = self._progress.fields["provisional"]
        await self._session.stored._add_once(id, items)

    async def _unsaved_items(self) -> list[Any]:
        """Returns the held items, the text so far and the finished tools."""
        items = [*self._session.held]
        text = "".join(event.data for event in self._run.output if event.step == f"model-{self._step}")
        if text and not any(item.get("role") == "assistant" for item in items):
            items.append({"role": "assistant", "content": text})
        known: list[Any] = [*await self._session.stored.get_items(), *items] if self._results else []
        for result in self._results:
            output = {"type": "function_call_output", "call_id": result["call"]["call_id"], "output": result["output"]}
            types = [item.get("type") for item in known if item.get("call_id") == output["call_id"]]
            items += [item for item in (result["call"], output) if item["type"] not in types]
        return items


class _Replay(agents.Model):
    """Replaces the configured model for one call."""

    def __init__(self, stored: Mapping[str, Any], config: agents.RunConfig) -> None:
        self._stored, self._config, self._model = stored, config, config.model

    async def get_response(self, *_: Any, **__: Any) -> NoReturn:
        raise NotImplementedError("the handler only streams")

    async def stream_response(self, *_: Any, **__: Any) -> AsyncIterator[Any]:
        self._config.model = self._model
        response = Response.model_construct(**self._stored["body"])
        event = ResponseCompletedEvent.model_construct(type="response.completed", response=response)
        yield self.with_turn_decision(event, **self._stored["decision"]) if self._stored["decision"] else event


def _json_of(context: Any) -> Any:
    """Returns ``None`` unless the context can be rebuilt from its JSON."""
    with suppress(Exception):
        adapter = TypeAdapter(type(context))
        value = adapter.dump_python(context, mode="json")
        if adapter.validate_python(value) == context:
            return value
    return None
