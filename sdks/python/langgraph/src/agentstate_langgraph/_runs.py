"""Serves the runs of AgentState with a graph."""

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from agentstate import AsyncRunContext, RunContext, RunEvent, RunFailed, RunInterrupted
from langchain_core.messages import AIMessage, ToolMessage, convert_to_messages
from langchain_core.runnables import RunnableConfig, ensure_config
from langgraph.checkpoint.base import CheckpointTuple

from ._connection import result
from ._readable_fields import texts_of
from ._run_checkpoints import RunCheckpoints
from ._tokens import Tokens, step_of
from .saver import AgentStateSaver

# The metadata of a checkpoint names the run that wrote it.
_RUN = "agentstate_run"
_END = "__end__"
_NO_RESULT = ("__error__", "__error_source_node__", "__interrupt__", "__resume__")
_LOST_THREAD = "the checkpoints of this run have expired or were deleted; starting over would repeat its finished steps"
_UNFINISHED_CALL = "The run ended before this tool call had a result. It may or may not have had an effect."


def run_graph(graph: Any, config: RunnableConfig | None = None) -> Callable[[Any], Any]:
    """Returns a handler for ``runs.serve`` of either client. The run's input is that of the graph.

    The graph needs an ``AgentStateSaver`` on the namespace of the runs. The handler emits the model's tokens, turns
    ``interrupt`` into questions, and returns the text of the last message, or the state if that has no ``messages``.
    ``config`` applies to every run.
    """
    if not isinstance(getattr(graph, "checkpointer", None), AgentStateSaver):
        raise ValueError("the graph has no AgentStateSaver; use builder.compile(checkpointer=AgentStateSaver(client))")

    def handle(run: RunContext | AsyncRunContext) -> Any:
        work = _GraphRun(graph, run, config or {}).advance()
        if isinstance(run, AsyncRunContext):
            return work
        try:
            work.send(None)
        except StopIteration as end:
            return end.value
        raise AssertionError("a call to the synchronous client was suspended")

    return handle


class _GraphRun:
    """One attempt. With a ``Client``, its coroutines never suspend."""

    def __init__(self, graph: Any, run: RunContext | AsyncRunContext, config: RunnableConfig) -> None:
        saver: AgentStateSaver = graph.checkpointer
        if (namespace := saver._connection.namespace.name) != run.namespace:
            raise ValueError(f"the checkpointer uses the namespace {namespace!r}; use {run.namespace!r}, as the runs")
        self._run = run
        self._is_async = isinstance(run, AsyncRunContext)
        self._saver = saver.fenced_by(run.thread, run.lease)
        self._checkpoints = RunCheckpoints(self._saver._checkpoints, run.lease.token, lambda: result(run.flush()))
        self._saver._checkpoints = self._checkpoints
        self._graph = graph.copy({"checkpointer": self._saver})
        self._config = config
        self._thread: RunnableConfig = {"configurable": {"thread_id": run.thread}}

    async def advance(self) -> Any:
        run, state = self._run, await self._state()
        if not state.metadata and (run.is_replaying or any(event.step for event in run.output)):
            raise RunFailed(_LOST_THREAD)
        repeated = await self._unfinished_output(state)
        kept = [event for event in run.output if event.offset not in repeated]
        await result(run.resume(kept, lambda: step_of(ensure_config().get("metadata"))))
        try:
            is_own = self._is_own(state)
            input = await (self._resumption(state) if is_own else self._beginning(state))
            self._checkpoints.begin(is_resumed=is_own, may_hold_input=_starts_with_fixed_nodes(self._graph))
            interrupts, values = await self._stream(input)
            await self._checkpoints.store_input()
        except BaseException:
            if run.is_stopped:
                await self._keep_unfinished_answer()
            raise
        if interrupts:
            ids = await self._question_ids()
            for one in interrupts:
                # The run waits for all of them when the handler has returned.
                with suppress(RunInterrupted):
                    await result(run.ask(ids[one.id], _plain(one.value)))
            return None
        if not _messages_in(values):
            # Unlike the stream, the stored state has no untracked values, which must not become the output.
            values = (await self._state()).values
        return "".join(texts_of(messages[-1:])) if (messages := _messages_in(values)) else _plain(values)

    async def _beginning(self, state: Any) -> Any:
        """An earlier run may have left tool calls without results, which the APIs of models refuse."""
        input = self._run.input
        if state.tasks:
            state = await self._drop_tasks()
        if not isinstance(input, Mapping) or "messages" not in input:
            # For LangGraph, ``None`` continues the previous run.
            return {} if input is None else input
        given, results = input["messages"], _missing_results(state.values)
        if not results:
            return input
        added = convert_to_messages(given if isinstance(given, list) else [given])
        return {**input, "messages": [*_missing_results(state.values, added), *added]}

    async def _resumption(self, state: Any) -> Any:
        from langgraph.types import Command

        ids, answers = await self._question_ids() if state.interrupts else {}, self._run.answers
        resume = {interrupt: answers[question] for interrupt, question in ids.items() if question in answers}
        return Command(resume=resume) if resume else None

    async def _stream(self, input: Any) -> tuple[list[Any], Any]:
        """Runs the graph, and returns its interrupts and its last state."""
        tokens, given = Tokens(self._run), self._config
        config = {
            **given,
            "configurable": {**given.get("configurable", {}), **self._thread["configurable"]},
            "metadata": {**given.get("metadata", {}), _RUN: self._run.key},
        }
        graph = self._graph.with_config(callbacks=[tokens])
        options = {"stream_mode": ["updates", "values"], "durability": "sync"}
        interrupts: dict[str, Any] = {}
        values: Any = None

        def take(mode: str, chunk: Any) -> None:
            nonlocal values
            if mode == "values":
                values = chunk
            elif mode == "updates":
                interrupts.update({one.id: one for one in chunk.get("__interrupt__", ())})
            self._run.raise_if_interrupted()

        if self._is_async:
            async for mode, chunk in graph.astream(input, config, **options):
                take(mode, chunk)
        else:
            for mode, chunk in graph.stream(input, config, **options):
                take(mode, chunk)
        return list(interrupts.values()), values

    async def _question_ids(self) -> dict[str, str]:
        """Names the stored interrupts, with the number of answers that their tasks have used.

        After an error, a task has both its interrupt and the answer. Giving it again would answer the next question.
        """
        used: dict[str, int] = {}
        checkpoints: Any = self._call(self._saver, "list", self._thread)
        while found := await anext(checkpoints, None) if self._is_async else next(checkpoints, None):
            writes = found.pending_writes
            answers = {task: len(v) for task, channel, v in writes if channel == "__resume__" and isinstance(v, list)}
            for task, channel, interrupts in writes:
                for one in interrupts if channel == "__interrupt__" else ():
                    used[one.id] = used.get(one.id, 0) + answers.get(task, 0)
            # The checkpoints of running subgraphs are newer than that of the root graph.
            if not found.config["configurable"]["checkpoint_ns"]:
                break
        return {id: f"{id}.{count}" if count else id for id, count in used.items()}

    async def _unfinished_output(self, state: Any) -> dict[int, RunEvent]:
        """Returns the output of the tasks that have no stored result, by its offsets."""
        output, tasks = self._run.output, {task.id for task in state.tasks if task.result is None}
        steps = {event.step for event in output if event.step}
        unfinished = {step for step in steps if await self._is_unfinished(step, tasks)}
        return {event.offset: event for event in output if event.step in unfinished}

    async def _is_unfinished(self, step: str, root_tasks: set[str]) -> bool:
        number, _, path = step.partition(" ")
        parent, _, task = path.rpartition("|")
        # A subgraph with ``checkpointer=True`` has no task ids in its path.
        if (root_task := path.split("|")[0].partition(":")[2]) and root_task not in root_tasks:
            return False
        if not parent:
            return True
        found = await self._latest(parent)
        if found and found.metadata["step"] >= int(number):
            return False
        # A task of the functional API has no checkpoints of its own.
        found = found or await self._latest("")
        writes = (found and found.pending_writes) or ()
        return not any(task.endswith(id) and channel not in _NO_RESULT for id, channel, _ in writes)

    async def _keep_unfinished_answer(self) -> None:
        if not self._is_own(state := await self._state()) or not state.next:
            return
        said = (event.data for event in (await self._unfinished_output(state)).values())
        text, values = "".join(one for one in said if isinstance(one, str)), (await self._drop_tasks()).values
        messages = [*_missing_results(values), *([AIMessage(text)] if text else [])]
        if messages and _messages_in(values):
            await result(self._call(self._graph, "update_state", self._thread, {"messages": messages}, state.next[0]))
            await self._drop_tasks()

    async def _drop_tasks(self) -> Any:
        """Keeps the results of those that have finished, and returns the state."""
        await result(self._call(self._graph, "update_state", self._thread, None, _END))
        return await self._state()

    def _is_own(self, state: Any) -> bool:
        return bool(state.metadata and state.metadata.get(_RUN) == self._run.key)

    async def _state(self) -> Any:
        return await result(self._call(self._graph, "get_state", self._thread))

    async def _latest(self, checkpoint_ns: str) -> CheckpointTuple | None:
        config = {"configurable": {"thread_id": self._run.thread, "checkpoint_ns": checkpoint_ns}}
        found: CheckpointTuple | None = await result(self._call(self._saver, "get_tuple", config))
        return found

    def _call(self, target: Any, method: str, *args: Any) -> Any:
        return getattr(target, f"a{method}" if self._is_async else method)(*args)


def _starts_with_fixed_nodes(graph: Any) -> bool:
    """A conditional edge from the start runs the application's code, which may emit or have effects."""
    branches = getattr(getattr(graph, "builder", None), "branches", None)
    return branches is not None and not branches.get("__start__")


def _messages_in(values: Any) -> list[Any]:
    messages = values.get("messages") if isinstance(values, Mapping) else None
    return messages if isinstance(messages, list) else []


def _missing_results(values: Any, added: list[Any] | None = None) -> list[ToolMessage]:
    """Returns a result for each tool call of the last message of the model that lacks one."""
    answered = set()
    for message in reversed([*_messages_in(values), *(one for one in added or () if isinstance(one, ToolMessage))]):
        if not isinstance(message, ToolMessage):
            calls = [call["id"] for call in getattr(message, "tool_calls", ()) if call["id"] not in answered]
            return [ToolMessage(_UNFINISHED_CALL, tool_call_id=id, status="error") for id in calls]
        answered.add(message.tool_call_id)
    return []


def _plain(value: Any) -> Any:
    """Converts a value to JSON, with the text of anything that has no other form."""
    return json.loads(json.dumps(value, default=lambda one: getattr(one, "__dict__", None) or str(one)))
