"""One attempt of a run: it starts or resumes the graph, and asks the questions of its interrupts.

With a ``Client``, its coroutines never suspend.
"""

import logging
from collections.abc import Mapping, Set
from typing import Any, Literal

from agentstate import AsyncRunContext, RunContext, RunFailed
from langgraph.channels import UntrackedValue
from langgraph.types import Command, Interrupt

from .._connection import result
from .._json import plain
from .._readable_fields import texts_of
from .closing import close_turn, messages_in
from .early_questions import EarlyQuestions
from .execution import Execution
from .output import Output
from .position import Position, is_edit, own_position, position_of
from .steps import RUN, Steps
from .thread import UnreadableState

_LOG = logging.getLogger("agentstate")
_LOST_THREAD = "the checkpoints of this run have expired or were deleted; starting over would repeat its finished steps"
_TAKEN_THREAD = "the graph was invoked on this thread outside the run; starting over would repeat its finished steps"
_SAFE_PATTERN = "LangGraph applies the answer even then; compute the value in an earlier node, or use current_run().ask"


class Attempt:
    def __init__(
        self, graph: Any, run: RunContext | AsyncRunContext, modes: Set[str], steering: bool | Literal["decline"]
    ) -> None:
        self._run = run
        self._modes = modes
        self._steps = Steps(run)
        self._output = Output(run, self._steps)
        self._execution = Execution(graph, run, self._steps, self._output.flush, steering, run.lease.token)
        self._graph = self._execution.graph
        self._thread = self._execution.thread
        self._steering = self._execution.steering
        # A message has the same effect whether it is taken or becomes a run.
        is_text = steering and isinstance(run.input, str)
        self._input = {"messages": [{"role": "user", "content": run.input}]} if is_text else run.input

    async def advance(self, config: Any, context: Any) -> Any:
        run = self._run
        config, context = [await result(one(run)) if callable(one) else one for one in (config, context)]
        with self._execution.section() as section:
            self._early_questions = EarlyQuestions(self._thread, section)
            self._steps.on_interrupts = self._early_questions.add
            try:
                return await self._advance(config or {}, context)
            except BaseException:
                # A stopped child continues from its last step if its parent is retried.
                if run.is_stopped and run.parent is None:
                    await self._keep_partial_response()
                raise

    async def _advance(self, config: Mapping[str, Any], context: Any) -> Any:
        position = await self._position()
        await self._output.begin(await position.unfinished() if position else set())
        if position and await position.is_at_breakpoint():
            return self._output_of(position.state.values)
        if position and self._steering:
            await self._steering.resume(position)
        # For LangGraph, `None` continues the previous run.
        input = position.command() if position else {} if self._input is None else self._input
        self._execution.begin(position, has_input=not position)
        values = await self._turn(input, config, context, position.fork if position else {})
        while self._steering and (input := await self._steering.next_turn()):
            await self._output.begin(set())
            self._steps.begin(None)
            values = await self._turn(input, config, context, {})
        return self._output_of(values)

    async def _turn(self, input: Any, config: Mapping[str, Any], context: Any, fork: Mapping[str, Any]) -> Any:
        """Calls the graph until it ends, or a message declines its interrupts. Returns its last values."""
        commands = [input]
        while True:
            interrupts, values = await self._stream(input, config, context, fork)
            self._early_questions.take()
            if interrupts == []:
                return values
            position = await position_of(self._thread, await self._thread.state())
            if interrupts:
                if (input := await self._ask(interrupts, position)) is None:
                    return values
                if input in commands:
                    raise RunFailed("the graph repeats an answered interrupt; give the subgraph with it a checkpointer")
                commands.append(input)
            elif self._steering:
                await self._steering.deliver(position)
                input = None
            fork = {}
            await self._output.begin(await position.unfinished())

    async def _position(self) -> Position | None:
        """Returns the position to continue from. For a new turn, it prepares the thread and returns ``None``."""
        run, thread = self._run, self._thread
        has_begun = run.is_replaying or any(event.step for event in run.output)
        try:
            state = await thread.state()
        except UnreadableState:
            if self._steering:
                await self._steering.recover(None)
            state = await thread.roll_back()
        else:
            if self._steering:
                await self._steering.recover(state)
            if position := await own_position(thread, state, has_begun):
                position.check_nodes()
                return position
            if has_begun and RUN not in (state.metadata or {}) and not is_edit(state.metadata):
                raise RunFailed(_TAKEN_THREAD if state.metadata else _LOST_THREAD)
        await close_turn(thread, state, next_input=self._input)
        if self._steering:
            await self._steering.catch_up()
        return None

    async def _stream(
        self, input: Any, given: Mapping[str, Any], context: Any, fork: Mapping[str, Any]
    ) -> tuple[list[Interrupt] | None, Any]:
        """Runs the graph. Returns its interrupts, or ``None`` if it has paused for messages, and its output."""
        modes = self._modes
        interrupts: dict[str, Interrupt] = {}
        values: Any = None

        def take(path: tuple[str, ...], mode: str, chunk: Any) -> None:
            nonlocal values
            if mode in modes:
                self._output.emit_chunk("|".join(path), mode, chunk)
            if not path and mode == "values":
                values = chunk
            elif not path and mode == "updates":
                interrupts.update({one.id: one for one in chunk.get("__interrupt__", ())})

        has_ended = await self._execution.stream(
            input,
            given,
            fork,
            self._output,
            take,
            context=context,
            stream_mode=[*{"updates", "values", *modes}],
            subgraphs=bool(modes),
            output_keys=self._graph.output_channels,
        )
        return list(interrupts.values()) if has_ended else None, values

    async def _ask(self, interrupts: list[Interrupt], position: Position) -> Command[Any] | None:
        """Returns the command that resumes the graph, or ``None`` if a message has declined the interrupts.

        An interrupt without an answer suspends the attempt.
        """
        run, ids = self._run, position.question_ids()
        unanswered = {}
        for one in interrupts:
            data, answer = plain(one.value), run.answer_of(ids[one.id])
            if answer is None:
                unanswered[ids[one.id]] = data
            elif answer.data != data:
                problem = "the value of an answered interrupt has changed"
                _LOG.warning("run %r in %r: %s. %s", run.id, run.namespace, problem, _SAFE_PATTERN)
        for node in self._output.nodes_with_model_calls(position.interrupted_tasks()):
            problem = "calls a model before an interrupt, whose value can change when the node runs again"
            _LOG.warning("run %r in %r: node %r %s. %s", run.id, run.namespace, node, problem, _SAFE_PATTERN)
        if unanswered and self._steering and self._steering.declines:
            if await self._steering.ask_or_decline(unanswered):
                return None
        elif unanswered:
            await result(run.ask_many(unanswered, suspend=True))
        return Command(resume={one.id: run.answers[ids[one.id]] for one in interrupts})

    def _output_of(self, values: Any) -> Any:
        keys, channels = self._graph.output_channels, self._graph.channels
        if not isinstance(keys, str):
            # Untracked values must not be stored.
            shown = (key for key in values or () if key in keys and not isinstance(channels[key], UntrackedValue))
            values = {key: values[key] for key in shown}
        return "".join(texts_of(messages[-1:])) if (messages := messages_in(values)) else plain(values)

    async def _keep_partial_response(self) -> None:
        state, output = await self._thread.state(), self._run.output
        if state.tasks and self._thread.is_own(state.metadata):
            unfinished = await (await position_of(self._thread, state)).unfinished()
            await close_turn(self._thread, state, said=[event for event in output if event.step in unfinished])
