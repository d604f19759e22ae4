"""A turn between two steps: its open tasks and interrupts."""

from collections.abc import Mapping, Sequence
from typing import Any

from agentstate import RunFailed
from langgraph.checkpoint.base import CheckpointTuple
from langgraph.checkpoint.serde.types import ERROR, INTERRUPT, RESUME, TASKS
from langgraph.types import Command, StateSnapshot

from .internals import ERROR_SOURCE
from .steps import TURN
from .thread import Thread

_NO_RESULT = (ERROR, ERROR_SOURCE, INTERRUPT, RESUME)


def is_edit(metadata: Mapping[str, Any] | None) -> bool:
    return metadata is not None and metadata.get("source") in ("update", "fork")


class Position:
    def __init__(self, thread: Thread, states: Sequence[StateSnapshot], latest: Mapping[str, CheckpointTuple]) -> None:
        """``states`` are the edits of the thread, newest first, and then the state that the graph has left."""
        self.state = states[0]
        self.latest = latest
        """Newest first: the latest checkpoint of each subgraph that the current step has started, and of the root."""
        self.fork: Mapping[str, Any] = {}
        """Names the checkpoint of ``state``, if it is not the thread's latest."""
        self._thread = thread
        self._unedited = states[-1]
        self._open_tasks = {task.id for state in states for task in state.tasks if task.result is None}
        self._writes = [write for found in latest.values() for write in found.pending_writes or ()]
        self.finished_tasks = {task for task, channel, _ in self._writes if channel not in _NO_RESULT}
        self.subgraphs: dict[str, Any] = {}
        """The graphs of ``latest`` that LangGraph can find. It finds none that a tool calls."""
        known = dict(thread.graph.get_subgraphs(recurse=True)) if len(latest) > 1 else {}
        for ns in sorted(latest):
            if graph := known.get("|".join(part.partition(":")[0] for part in ns.split("|") if not part.isdigit())):
                self.subgraphs[ns] = graph

    def first_step(self) -> int:
        """As for a caller of the graph, each answer starts a new count towards ``recursion_limit``."""
        metadata: Mapping[str, Any] = self.state.metadata or {}
        is_continued = self._thread.is_own(metadata) and TURN in metadata and not self.interrupted_tasks()
        return int(metadata[TURN]["first_step"] if is_continued else metadata["step"] + 1)

    def check_nodes(self) -> None:
        """LangGraph skips a pending node that a deploy has removed or renamed, and reports success."""
        for ns, graph in {"": self._thread.graph, **self.subgraphs}.items():
            checkpoint = self.latest[ns].checkpoint
            # A channel that the graph no longer has keeps its value, also in later turns.
            versions = {name: float(str(one).split(".")[0]) for name, one in checkpoint["channel_versions"].items()}
            begin = versions.get("__start__", 0)
            values = {name: one for name, one in checkpoint["channel_values"].items() if versions.get(name, 0) >= begin}
            nodes = [send.node for send in values.get(TASKS, ())]
            nodes += [name.rpartition(":")[2] for name in values if name.startswith("branch:to:")]
            joins = [name for name in values if name.startswith("join:") and any(values[name])]
            if gone := [*(one for one in nodes if one not in graph.nodes), *(set(joins) - set(graph.channels))]:
                raise RunFailed(f"the run continues at {gone[0]!r}, which the graph no longer has; send it again")

    async def is_at_breakpoint(self) -> bool:
        """A run ends at a breakpoint. If its worker has died there, resuming the graph would pass it."""
        graph, state = self._thread.graph, self._unedited

        def matches(nodes: Any, state: StateSnapshot) -> bool:
            return any(task.name != "__start__" and (nodes == "*" or task.name in nodes) for task in state.tasks)

        if matches(graph.interrupt_before_nodes, state):
            return True
        if not (graph.interrupt_after_nodes and state.parent_config):
            return False
        return matches(graph.interrupt_after_nodes, await self._thread.state(state.parent_config))

    def interrupted_tasks(self) -> set[str]:
        return {task for task, channel, _ in self._writes if channel == INTERRUPT} - self.finished_tasks

    def question_ids(self) -> dict[str, str]:
        """Names the open interrupts, with the number of answers that their tasks have used.

        After an error, a task has both its interrupt and the answer. Giving it again would answer the next question.
        """
        answers = {task: len(v) for task, channel, v in self._writes if channel == RESUME and isinstance(v, list)}
        used: dict[str, int] = {}
        tasks = self.interrupted_tasks()
        for task, channel, interrupts in self._writes:
            for one in interrupts if channel == INTERRUPT and task in tasks else ():
                used[one.id] = used.get(one.id, 0) + answers.get(task, 0)
        return {id: f"{id}.{count}" if count else id for id, count in used.items()}

    def command(self) -> Command[Any] | None:
        """Gives the answers only if no interrupt lacks one. Otherwise the graph first raises its open ones again.

        After a crash, a parent can still have the previous interrupt of its subgraph, whose answer LangGraph would
        apply to the next one.
        """
        ids, answers = self.question_ids(), self._thread.run.answers
        if not ids or any(question not in answers for question in ids.values()):
            return None
        return Command(resume={interrupt: answers[question] for interrupt, question in ids.items()})

    async def unfinished(self) -> set[str]:
        """Returns the steps of the run's output that run again, because they have no stored result."""
        steps = {event.step for event in self._thread.run.output}
        return {step for step in steps if step and await self.is_unfinished(step)}

    async def is_unfinished(self, step: str) -> bool:
        number, _, path = step.partition(" ")
        parent, _, task = path.rpartition("|")
        if not path:
            return int(number) > (self._unedited.metadata or {})["step"]
        # A subgraph with `checkpointer=True` has no task ids in its path.
        root_task = path.split("|")[0].partition(":")[2]
        if root_task and root_task not in self._open_tasks:
            return False
        if not parent:
            return True
        found = self.latest.get(parent) if root_task else await self._thread.read(self._thread.config_of(parent))
        if found and found.metadata["step"] - is_edit(found.metadata) >= int(number):
            return False
        return task.rpartition(":")[2] not in self.finished_tasks


async def position_of(thread: Thread, *states: StateSnapshot) -> Position:
    return Position(thread, states, await thread.latest_checkpoints())


async def own_position(thread: Thread, state: StateSnapshot, has_begun: bool) -> Position | None:
    """Returns ``None`` unless this run, or the one that it retries, has written the thread's last step."""
    states = [state]
    while is_edit(last := states[-1].metadata) and not thread.is_own(last) and states[-1].parent_config:
        states.append(await thread.state(states[-1].parent_config))
    # With `keep_last`, an edit replaces the checkpoints of the run.
    if thread.is_own(last) or (has_begun and last is None and len(states) > 1):
        return await position_of(thread, *(one for one in states if one.metadata))
    if not states[-1].tasks or not await thread.retries(last):
        return None
    if state.tasks:
        return await position_of(thread, *states)
    # A stop has dropped the tasks of the retried run.
    position = await position_of(thread, states[-1])
    position.fork = states[-1].config["configurable"]
    return position
