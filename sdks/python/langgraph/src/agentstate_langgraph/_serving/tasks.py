"""Gives each task, tool call and model call of a graph its own section, and names the units of a replay."""

import asyncio
import json
from collections.abc import Container, Mapping, Sequence
from contextlib import suppress
from contextvars import ContextVar
from typing import Any
from uuid import UUID

from agentstate import RunTask
from agentstate.adapters import Section
from langchain_core.callbacks import BaseCallbackHandler
from langgraph.types import PregelExecutableTask

STORED_GRAPHS: ContextVar[Container[str]] = ContextVar("agentstate.stored_graphs", default=())
"""The ``checkpoint_ns`` of each graph that uses the checkpointer of the current attempt."""


class _Task(Section):
    """A node, an entrypoint, or a call of ``@task``."""

    executable: PregelExecutableTask


class _StoredTask(_Task):
    """A task that a replay skips if it has finished."""


def begin_task(task: PregelExecutableTask) -> Section:
    """A graph without checkpoints starts again with new ids, so its tasks belong to its caller."""
    # The path of a call of `@task` ends with this flag. Such a call is stored in the graph of its caller.
    if task.path[-1] is True:
        caller = Section.current()
        while caller and not isinstance(caller, _Task):
            caller = caller.parent
        is_stored = isinstance(caller, _StoredTask)
    else:
        is_stored = task.config["configurable"]["checkpoint_ns"].rpartition("|")[0] in STORED_GRAPHS.get()
    section = _StoredTask(RunTask(task.id)) if is_stored else _Task()
    section.executable = task
    return section


def place_in_step() -> str:
    """Names the caller's task within the root graph's step. Unlike the task's id, the name outlasts an edit."""
    places = []
    section = Section.current()
    while section:
        if isinstance(section, _Task):
            task = section.executable
            metadata = task.config["metadata"]
            names = [part.partition(":")[0] for part in metadata["langgraph_checkpoint_ns"].split("|")]
            # The path has the position of a `Send` or of a call of `@task`.
            numbers = [part for part in task.path if type(part) is int]
            is_in_subgraph = len(task.config["configurable"]["checkpoint_map"]) > 1
            places.append([names, numbers, metadata["langgraph_step"] if is_in_subgraph else None])
        section = section.parent
    return json.dumps(places)


def is_task(tags: Sequence[str] | None) -> bool:
    """Whether the tags of a callback are those of a node, and not of a runnable inside it."""
    return any(tag.startswith("graph:step:") for tag in tags or ())


def step_of(metadata: Mapping[str, Any] | None) -> str | None:
    """Names the current task by the number of its step, and its path through the subgraphs."""
    path = metadata and metadata.get("langgraph_checkpoint_ns")
    return f"{metadata['langgraph_step']} {path}" if metadata and path else None


class CallSections(BaseCallbackHandler):
    """One node can call several tools and models in parallel. Inline callbacks run in the context of each call."""

    run_inline = True
    ignore_chain = True

    def __init__(self) -> None:
        self._sections: dict[UUID, Section] = {}

    def on_tool_start(self, *_: Any, run_id: UUID, tool_call_id: str | None = None, **__: Any) -> None:
        parent = Section.current()
        node = parent.task if isinstance(parent, _StoredTask) else None
        self._begin(run_id, RunTask(f"{node.id}/{tool_call_id}", is_tool=True) if node and tool_call_id else None)

    def on_chat_model_start(self, *_: Any, run_id: UUID, **__: Any) -> None:
        self._begin(run_id, None)

    def on_tool_end(self, *_: Any, run_id: UUID, **__: Any) -> None:
        if section := self._sections.pop(run_id, None):
            section.close()

    on_llm_start = on_chat_model_start
    on_tool_error = on_llm_end = on_llm_error = on_tool_end

    def _begin(self, run_id: UUID, task: RunTask | None) -> None:
        if not Section.current():
            return
        section = self._sections[run_id] = Section(task)
        # LangChain reports no end of a call that was cancelled or interrupted.
        section.close_with_parent()
        with suppress(RuntimeError):
            if caller := asyncio.current_task():
                caller.add_done_callback(lambda _: section.close())
