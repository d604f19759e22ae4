"""A graph as one attempt executes it: with a fenced checkpointer, its tenant's store, and a section for each task."""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Literal

from agentstate import AsyncRunContext, RunContext, RunFailed, RunInterrupted
from agentstate.adapters import Section, exempt_waiting_threads
from langchain_core.callbacks import BaseCallbackHandler
from langgraph.errors import EmptyInputError, GraphDrained, GraphRecursionError, InvalidUpdateError

from .._connection import result
from ..saver import AgentStateSaver
from ..store import AgentStateStore
from .checkpoints import RunCheckpoints
from .position import Position
from .steering import Steering
from .steps import RUN, Steps
from .tasks import STORED_GRAPHS, CallSections, is_task
from .tenants import injected, separate_caches, tenant_config
from .thread import Thread

FINAL_ERRORS = (GraphRecursionError, InvalidUpdateError, EmptyInputError)
"""Another attempt would get these again."""


class _Suspension(RunInterrupted, GraphDrained):
    """LangGraph neither stores nor retries this error, and calls no error handler."""

    reason = "the attempt has ended"


class AttemptCallbacks(BaseCallbackHandler):
    """The base of the callbacks that an attempt gives to its graph."""

    run_inline = True
    raise_error = True

    def on_chain_error(self, error: BaseException, *, tags: Sequence[str] | None = None, **_: Any) -> None:
        # Not earlier, so that it passes the `except Exception` of a tool. A callback that raises would log a warning.
        if type(error) is RunInterrupted and is_task(tags):
            error.__class__ = _Suspension


class Execution:
    def __init__(
        self,
        graph: Any,
        run: RunContext | AsyncRunContext,
        steps: Steps,
        flush: Callable[[], Awaitable[None]],
        steering: bool | Literal["decline"],
        min_seq: int,
    ) -> None:
        """``flush`` stores the output so far. ``min_seq`` is the position of the claim, or of a later write."""
        saver: AgentStateSaver = injected(graph.checkpointer, run)
        if (namespace := saver._connection.namespace.name) != run.namespace:
            problem = f"the checkpointer uses the namespace {namespace!r}"
            problem += f"; use {run.pattern or run.namespace!r}, as the runs"
            raise RunFailed(problem) if run.pattern else ValueError(problem)
        # This checks the store before the graph starts, because a tool would pass the error to the model.
        store = injected(graph.store, run) if isinstance(graph.store, AgentStateStore) else graph.store
        if tenant_config(run):
            separate_caches()
        self._run = run
        self._steps = steps
        saver = saver.fenced_by(run.thread, run.lease)
        saver._checkpoints = self._checkpoints = RunCheckpoints(saver._checkpoints, min_seq, flush)
        saver._observer = steps
        self.graph = graph.copy({"checkpointer": saver, "store": store})
        self.thread = Thread(self.graph, run)
        self.steering = None
        if steering and run.can_receive:
            self.steering = Steering(self.thread, steps, declines=steering == "decline")

    @contextmanager
    def section(self) -> Iterator[Section]:
        """A stopped worker waits for this block, which ``Steps`` ends after the next stored step."""
        if isinstance(self._run, AsyncRunContext):
            exempt_waiting_threads()
        STORED_GRAPHS.set(self._checkpoints.graphs)
        with Section.of_attempt() as section:
            yield section

    def begin(self, position: Position | None, *, has_input: bool) -> None:
        """Call it before the first ``stream``. ``position`` is that which an earlier attempt has reached."""
        self._steps.begin(position.first_step() if position else None)
        self._checkpoints.begin(is_resumed=not has_input, may_hold_input=_starts_with_fixed_nodes(self.graph))

    async def stream(
        self,
        input: Any,
        given: Mapping[str, Any],
        fork: Mapping[str, Any],
        callbacks: AttemptCallbacks,
        take: Callable[[tuple[str, ...], str, Any], None],
        **options: Any,
    ) -> bool:
        """Calls the graph, and passes the path, the mode and the data of each chunk to ``take``.

        Returns false if the graph has paused for messages.
        """
        run = self._run
        config = {
            **given,
            "configurable": {**given.get("configurable", {}), "thread_id": run.thread, **fork, **tenant_config(run)},
            "metadata": {**given.get("metadata", {}), RUN: run.key},
        }
        graph = self.graph.with_config(callbacks=[callbacks, CallSections()])
        chunks = self.thread.call(
            graph, "stream", input, config, durability="sync", control=self._steps.control, **options
        )
        try:
            while found := await self.thread.next_of(chunks):
                take(found[0] if options["subgraphs"] else (), *found[-2:])
        except GraphDrained:
            self._steps.raise_if_exhausted()
            if self._steps.end_pause():
                return False
            raise RunInterrupted(f"run {run.id!r} continues from its last step") from None
        except FINAL_ERRORS as error:
            raise RunFailed(f"{type(error).__name__}: {error}") from error
        except Exception:
            await self._checkpoints.store_input()
            # If a reducer or a schema refuses the stored writes, each attempt would fail on them.
            await self.thread.state()
            raise
        finally:
            await result(self.thread.call(chunks, "close"))
        await self._checkpoints.store_input()
        return True


def _starts_with_fixed_nodes(graph: Any) -> bool:
    """A conditional edge from the start runs the application's code, which may emit or have effects."""
    branches = getattr(getattr(graph, "builder", None), "branches", None)
    return branches is not None and not branches.get("__start__")
