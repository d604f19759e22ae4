"""Adds the messages that arrive during a run to its conversation.

While a checkpoint is stored, the run takes its messages. If there are any, the graph pauses before the next step. They
are stored on that checkpoint like the update of a ``Command``, and the graph resumes. If it ends without a response to
a message, the run starts another turn.
"""

import asyncio
import itertools
from collections.abc import Mapping
from typing import Any

from agentstate import AsyncRunContext
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import Checkpoint
from langgraph.types import StateSnapshot

from .._connection import THREADS, result
from .._readable_fields import has_next_nodes
from .boundaries import Boundaries, has_open_calls
from .closing import NO_TASK, close_turn, identity_of, messages_in, update_with
from .internals import RETURN
from .position import Position, is_edit
from .steps import Steps
from .taken_messages import STEERING, TakenMessages
from .thread import Thread, complete


class Steering:
    def __init__(self, thread: Thread, steps: Steps, *, declines: bool) -> None:
        """Makes the checkpointer of the attempt report its checkpoints."""
        self.declines = declines
        self._thread = thread
        self._steps = steps
        self._boundaries = Boundaries(thread.graph)
        self._messages = TakenMessages(thread)
        self._take_numbers = itertools.count()
        self._has_recovered = False
        self._is_named = False
        """A stored checkpoint names this run as a taker. Until then, no later run would find its messages."""
        self._last_unanswered: str | None = None
        saver: Any = thread.saver
        if isinstance(thread.run, AsyncRunContext):
            self._store, saver.aput = saver.aput, self._put
        else:
            self._store, saver.put = saver.put, lambda *args: complete(self._put(*args))

    async def recover(self, state: StateSnapshot | None) -> None:
        """Call it before any write. Without a readable state, the thread may lose steps that have added messages."""
        if state is None or STEERING in (state.metadata or {}) or is_edit(state.metadata):
            self._is_named = await self._messages.recover(trusts_record=state is not None)
        self._has_recovered = True

    async def catch_up(self) -> None:
        """Adds the messages that a closed turn lacks, before the input of a run."""
        await self._add_to_closed_turn()
        self._messages.forget_earlier_runs()

    async def resume(self, position: Position) -> None:
        """Adds the messages of earlier attempts, and those that have arrived since."""
        self._messages.recover_subgraphs(found for ns, found in position.latest.items() if ns)
        # A node that has got an answer must get its earlier input again, or it may ask another question.
        may_take = self._is_named and not self._thread.run.answers
        await self.deliver(position, takes=may_take)

    async def deliver(self, position: Position, *, takes: bool = False) -> None:
        """Adds the pending messages to the innermost running graph, if its step has not begun."""
        if position.fork:
            return
        latest = position.latest
        graphs = {ns: self._boundaries.reach(ns, latest[ns].checkpoint["channel_values"]) for ns in sorted(latest)}
        ns = next(iter(latest))
        # A parent keeps the interrupt of its subgraph after the answer, so only the writes of this graph count.
        begun = position.finished_tasks | position.interrupted_tasks()
        if not (graph := graphs[ns]) or any(task in begun for task, _, _ in latest[ns].pending_writes or ()):
            return
        state = await self._thread.state(self._thread.config_of(ns)) if ns else position.state
        if takes and not has_open_calls(messages_in(state.values)):
            await self._take()
        await self._add(graph, ns, state)

    async def ask_or_decline(self, questions: Mapping[str, Any]) -> bool:
        """Waits for the answers or a message. After a message, it closes the turn, and returns true."""
        run: Any = self._thread.run
        if not self._messages.pending:
            # The name is the same in each attempt, so that the replay after a suspension gets the outcome.
            outcome = await result(
                run.race(
                    lambda: run.ask_many(questions, suspend=True), lambda: run.receive(f"decline {min(questions)}")
                )
            )
            if not isinstance(outcome, list):
                return False
            self._messages.take(outcome)
        self._messages.end_subgraphs(have_finished=False)
        await close_turn(self._thread, await self._thread.state(), is_declined=True)
        return True

    async def next_turn(self) -> Mapping[str, Any] | None:
        """Returns the input of another turn, if the graph has ended without a response to a message."""
        if self._messages.is_empty or (state := await self._thread.state()).tasks:
            return None
        if self._messages.pending:
            await close_turn(self._thread, state, next_input={"messages": []})
            await self._add_to_closed_turn()
            state = await self._thread.state()
        history, channel = messages_in(state.values), self._thread.graph.channels["messages"]
        # A graph may not respond at all, so each message gets one such turn.
        if not history or identity_of(history[-1]) == self._last_unanswered:
            return None
        if not self._messages.includes(history[-1], channel):
            return None
        self._last_unanswered = identity_of(history[-1])
        return {"messages": update_with(channel, history, [])}

    async def _put(
        self, config: RunnableConfig, checkpoint: Checkpoint, metadata: Mapping[str, Any], versions: Any
    ) -> Any:
        ns, values = config["configurable"].get("checkpoint_ns", ""), checkpoint["channel_values"]
        is_step = metadata.get("source") == "loop"
        is_boundary = self._boundaries.reach(ns, values) and is_step and not has_open_calls(messages_in(values))
        # Without a record at the end of a turn, the next run needs no request for messages.
        is_end = is_step and not ns and not has_next_nodes(values)
        has_record = self._has_recovered and not (is_end and self._messages.is_empty)
        if has_record:
            metadata = {**metadata, **self._messages.record(with_nested=bool(ns) or is_step)}
        takes_in_parallel = is_boundary and self._is_named
        store = self._store_and_take if takes_in_parallel else self._store
        stored = await result(store(config, checkpoint, metadata, versions))
        if is_step and not ns:
            self._is_named = has_record
            self._messages.end_subgraphs(have_finished=True)
        if is_boundary and self._is_named and not takes_in_parallel:
            await self._take()
        if is_boundary and self._messages.pending:
            self._steps.pause()
        return stored

    async def _store_and_take(self, *args: Any) -> Any:
        if isinstance(self._thread.run, AsyncRunContext):
            return (await asyncio.gather(self._store(*args), self._take()))[0]
        storing = THREADS.start(self._store, *args)
        try:
            await self._take()
        finally:
            stored = storing.result()
        return stored

    async def _take(self) -> None:
        run: Any = self._thread.run
        if await result(run.has_queued_runs()) and not run.is_ending:
            # An attempt skips the steps behind its checkpoint, so it must not replay their takes.
            name = f"steering {run.lease.token}.{next(self._take_numbers)}"
            self._messages.take(await result(run.receive(name, timeout_seconds=0)))

    async def _add_to_closed_turn(self) -> None:
        if self._messages.pending and await self._add(self._thread.graph, "", await self._thread.state()):
            await self._thread.update(self._thread.config, "__end__")

    async def _add(self, graph: Any, ns: str, state: StateSnapshot) -> bool:
        """Stores the pending messages with their receipt, unless they must wait for a later checkpoint."""
        thread, ids, history = self._thread, self._messages.pending, messages_in(state.values)
        if not ids or has_open_calls(history) or not (found := await thread.read(thread.config_of(ns))):
            return False
        # A checkpointer ignores a second write of the same task.
        if any(task == NO_TASK for task, _, _ in found.pending_writes or ()):
            return False
        channel = graph.channels["messages"]
        update = update_with(channel, history, self._messages.lacking_in(history, channel))
        writes = [("messages", update), (RETURN, ids)]
        await result(thread.call(thread.saver, "put_writes", found.config, writes, NO_TASK))
        self._messages.add(ids, is_nested=bool(ns))
        return True
