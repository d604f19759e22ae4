"""One attempt of a run of the API. Unlike one of ``run_graph``, it ends at an interrupt, and never edits the thread."""

from collections.abc import Mapping
from typing import Any

from agentstate import AsyncRunContext
from langchain_core.runnables import RunnableConfig, RunnableLambda
from langgraph.constants import TAG_HIDDEN
from langgraph.types import StateSnapshot

from ..._serving.execution import Execution
from ..._serving.position import Position, own_position, position_of
from ..._serving.steps import Steps
from ..._serving.thread import UnreadableState
from .._json import jsonable, visible_metadata
from .._project.graphs import output_of
from .._resources.orders import CommandFields, Order
from .._resources.tenants import Tenant
from .._streams.record import Path
from .continuation import Continuation
from .ledger import Ledger
from .recorder import Recorder


class Turn:
    def __init__(
        self,
        tenant: Tenant,
        graph: Any,
        run: AsyncRunContext,
        order: Order,
        recorder: Recorder,
        ledger: Ledger,
        min_seq: int,
    ) -> None:
        self._tenant = tenant
        self._run = run
        self._order = order
        self._recorder = recorder
        self._ledger = ledger
        self._steps = Steps(run)
        steering = tenant.steering and "messages" in graph.channels
        self._execution = Execution(graph, run, self._steps, recorder.flush, steering, min_seq)
        self._thread = self._execution.thread
        self._steering = self._execution.steering
        self._continuation = Continuation(self._thread, ledger, is_latest=True)
        self._address: Mapping[str, Any] = {}
        """Names the checkpoint from which the next call of the graph starts, unless that is the latest one."""
        self._has_next_nodes = False

    async def advance(self, config: Mapping[str, Any], context: Any) -> bool:
        """Returns whether the graph has stopped before its end."""
        with self._execution.section():
            self._run.adapt(ledger=self._ledger)
            state = await self._latest_state()
            await self._recorder.continue_from(self._thread, state)
            position = await own_position(self._thread, state, has_begun=False)
            if position and await position.is_at_breakpoint():
                self._recorder.take((), "values", output_of(self._thread.graph, state.values))
                self._recorder.add("interrupts", [])
                return True
            input = await (self._recover(position) if position else self._first_input(state))
            await self._call_until_stop(input, config, context)
            while self._steering and not self._has_next_nodes and (input := await self._steering.next_turn()):
                # LangGraph ignores an input if the latest checkpoint has the same run id.
                await self._thread.update(self._thread.config, "__end__")
                self._steps.begin(None)
                await self._announce_messages()
                await self._call_until_stop(input, config, context)
        self._recorder.add_interrupts()
        return self._has_next_nodes

    async def _latest_state(self) -> StateSnapshot:
        try:
            state = await self._thread.state()
        except UnreadableState:
            if self._steering:
                await self._steering.recover(None)
            return await self._thread.roll_back()
        if self._steering:
            await self._steering.recover(state)
        return state

    async def _recover(self, position: Position) -> None:
        """An earlier attempt has stored a step, so the graph has its input."""
        position.check_nodes()
        await self._ledger.load(self._thread, position.state, is_latest=True)
        if self._steering:
            await self._steering.resume(position)
            await self._announce_messages()
        self._address = position.fork
        self._execution.begin(position, has_input=False)

    async def _first_input(self, latest: StateSnapshot) -> Any:
        request = self._order.request
        address = request.address
        # LangGraph would repeat the finished tasks of a checkpoint that is named, even of the latest one.
        is_root = not address.get("checkpoint_ns")
        is_latest = is_root and address.get("checkpoint_id") in (
            None,
            latest.config["configurable"].get("checkpoint_id"),
        )
        state = latest if is_latest else await self._addressed_state(address)
        self._address = {} if is_latest else address
        command = self._command_for(state)
        if command is None:
            if self._steering and is_latest:
                await self._steering.catch_up()
            self._execution.begin(None, has_input=True)
            return request.input
        if state.metadata:
            await self._ledger.load(self._thread, state, is_latest=is_latest)
        self._continuation = Continuation(self._thread, self._ledger, is_latest=is_latest)
        user = self._order.user
        input = await self._continuation.first_input(state, command, user["identity"] if user else None)
        if self._continuation.answered:
            self._recorder.add("answered", self._continuation.answered)
        if self._steering and is_latest and state.tasks and not command.changes:
            await self._steering.resume(await position_of(self._thread, state))
        self._execution.begin(None, has_input=False)
        return input

    async def _addressed_state(self, address: Mapping[str, Any]) -> StateSnapshot:
        """Returns the state of the root graph. The checkpoint of a subgraph names that in its map."""
        id = address.get("checkpoint_map", {}).get("") if address.get("checkpoint_ns") else address["checkpoint_id"]
        state = await self._thread.state({"configurable": {**self._thread.config["configurable"], "checkpoint_id": id}})
        if state.metadata is None:
            raise LookupError(f"the thread has no checkpoint {id}")
        return state

    def _command_for(self, state: StateSnapshot) -> CommandFields | None:
        """Returns ``None`` if the run has new input."""
        request = self._order.request
        if request.command or request.input is None:
            return request.command or CommandFields()
        # A chat message must not count as an approval.
        is_update = isinstance(request.input, Mapping) and request.input.keys() <= self._thread.graph.channels.keys()
        is_answer = self._order.input_may_answer and bool(state.interrupts) and not is_update
        return CommandFields(resume=request.input) if is_answer else None

    async def _call_until_stop(self, input: Any, config: Mapping[str, Any], context: Any) -> None:
        while True:
            self._recorder.interrupts.clear()
            has_ended = await self._call(input, config, context)
            self._address = {}
            if not has_ended and self._steering:
                await self._steering.deliver(await position_of(self._thread, await self._thread.state()))
                await self._announce_messages()
                input = None
            elif not self._recorder.interrupts or not (input := await self._continuation.next_input()):
                return

    async def _call(self, input: Any, given: Mapping[str, Any], context: Any) -> bool:
        """Returns false if the graph has paused for messages."""
        options = {
            "context": context,
            "output_keys": self._thread.graph.output_channels,
            **self._recorder.graph_options,
        }

        async def call(config: Mapping[str, Any]) -> bool:
            return await self._execution.stream(input, config, self._address, self._recorder, self._take, **options)

        if "events" not in self._order.request.stream_mode:
            return await call(given)
        # With the graph's own `astream_events`, a step could begin before its chunks have been taken.
        ends: list[bool] = []

        async def observed(_: None, config: RunnableConfig) -> None:
            ends.append(await call({**given, "callbacks": config["callbacks"]}))

        async for event in RunnableLambda(observed).astream_events(None):
            if event["parent_ids"] and TAG_HIDDEN not in event["tags"]:
                shown = {"parent_ids": event["parent_ids"][1:], "metadata": visible_metadata(event["metadata"])}
                self._recorder.add("events", jsonable({**event, **shown}))
        return ends[0]

    def _take(self, path: Path, mode: str, chunk: Any) -> None:
        if mode == "checkpoints" and not path:
            self._ledger.reach(chunk)
            self._has_next_nodes = bool(chunk["next"])
        self._recorder.take(path, mode, chunk)

    async def _announce_messages(self) -> None:
        """The streams of taken messages begin here."""
        taken = await self._tenant.runs.list(taken_by=self._run.id)
        self._recorder.add("steered", [message.id for message in taken])
