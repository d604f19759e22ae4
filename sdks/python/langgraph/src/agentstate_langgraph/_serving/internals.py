"""All private names of LangGraph that a served graph needs. The import checks them, and warns of a missing one.

Callbacks can't replace the wrappers: they miss a task's timeouts, the pauses of its retries, and its writes.
"""

import asyncio
import logging
import pkgutil
import sys
import time
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, closing, contextmanager, suppress
from contextvars import Context, copy_context
from copy import copy
from typing import Any

from agentstate import RunInterrupted
from agentstate.adapters import PerProcess, Section, error_for_worker, wrap_in_sections
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver, CheckpointTuple
from langgraph.errors import GraphBubbleUp
from langgraph.types import PregelExecutableTask

from .._opening import Done
from .._readable_fields import has_next_nodes
from .tasks import begin_task

_Original = Callable[..., Any]
_LOG = logging.getLogger("agentstate")
_REPEATS = "a node can run again if a parallel one waits"
_TIMES_OUT = "timeouts also count waits"
_REACHES_MODEL = "RetryLater and RunFailed of a tool can reach the model"
_WRITERS = PerProcess(lambda: ThreadPoolExecutor(sys.maxsize, "agentstate-langgraph"))
# The section of each task and its context, by the identity of the task.
_UNCOMMITTED: dict[int, tuple[Section, Context]] = {}


def _find(path: str, consequence: str) -> Any:
    try:
        return pkgutil.resolve_name(f"langgraph.{path}")
    except (ImportError, AttributeError):
        _LOG.warning("langgraph.%s has changed, so %s; upgrade the adapter", path, consequence)
        return None


RETURN = _find("_internal._constants.RETURN", "finished tasks of an entrypoint don't reset max_attempts")
ERROR_SOURCE = _find("_internal._constants.ERROR_SOURCE_NODE", "the output of a failed node can appear twice")
_RESUMING = _find("_internal._constants.CONFIG_KEY_RESUMING", "a subgraph with checkpointer=True can miss its input")
_LOOP = _find("pregel._loop.PregelLoop", f"a subgraph needs a checkpointer, and {_REPEATS}")
_RUNNER = _find("pregel._runner.PregelRunner", _REPEATS)
_COMMIT = _find("pregel._runner.PregelRunner.commit", _REPEATS)


class _NoWrite(Done):
    def result(self) -> None:
        pass


class _ErrorForWorker(GraphBubbleUp):
    """Carries the error of a tool to the end of its node. ``ToolNode`` and middleware handle every other class."""

    def __init__(self, error: Exception) -> None:
        super().__init__(error)
        self.error = error


def start_idle_subgraph(config: RunnableConfig, latest: CheckpointTuple, *, is_own: bool) -> None:
    """A resumed graph also resumes its subgraphs, even one with ``checkpointer=True`` that this step has not started.

    That subgraph would ignore its input, and return the state of its previous call.
    """
    fields, parents = config["configurable"], latest.metadata.get("parents", {})
    is_of_this_step = all(parents.get(ns) == id for ns, id in fields.get("checkpoint_map", {}).items())
    if not is_of_this_step and not (is_own and has_next_nodes(latest.checkpoint["channel_values"])):
        fields.pop(_RESUMING, None)


@contextmanager
def _until_commit(task: PregelExecutableTask) -> Iterator[None]:
    """A task's section lasts until its writes have their own. Otherwise a suspension could fall between the two."""
    section = begin_task(task)
    _UNCOMMITTED[id(task)] = (section, copy_context())
    section.callback(_UNCOMMITTED.pop, id(task), None)
    try:
        yield
    except _ErrorForWorker as carrier:
        raise carrier.error from carrier.error.__cause__
    except BaseException as error:
        # No commit may follow a cancellation or an interruption.
        if isinstance(error, RunInterrupted) or not isinstance(error, Exception):
            section.close()
        raise
    finally:
        section.close_with_parent()


def _run_task(original: _Original, task: PregelExecutableTask, *args: Any, **named: Any) -> Any:
    with _until_commit(task):
        return original(task, *args, **named)


async def _arun_task(original: _Original, task: PregelExecutableTask, *args: Any, **named: Any) -> Any:
    with _until_commit(task):
        return await original(task, *args, **named)


@contextmanager
def _carrying_errors(tool_call_id: str | None) -> Iterator[None]:
    """A call without an id has no model, and its caller may catch the error."""
    try:
        yield
    except Exception as error:
        if tool_call_id is not None and error_for_worker(error):
            raise _ErrorForWorker(error) from None
        raise


def _run_tool(original: _Original, *args: Any, tool_call_id: str | None = None, **named: Any) -> Any:
    with _carrying_errors(tool_call_id):
        return original(*args, tool_call_id=tool_call_id, **named)


async def _arun_tool(original: _Original, *args: Any, tool_call_id: str | None = None, **named: Any) -> Any:
    with _carrying_errors(tool_call_id):
        return await original(*args, tool_call_id=tool_call_id, **named)


def _format_tool_error(original: _Original, error: Exception, /, **named: Any) -> Any:
    if error_for_worker(error):
        raise error
    return original(error, **named)


def _commit(runner: Any, task: PregelExecutableTask, *args: Any, **named: Any) -> Any:
    """In a thread, LangGraph calls it outside the context of the run."""
    if not (found := _UNCOMMITTED.get(id(task))):
        return _COMMIT(runner, task, *args, **named)
    section, context = found
    with section:
        return context.run(_COMMIT, runner, task, *args, **named)


def _submit(original: _Original, executor: Any, function: _Original, /, *args: Any, **named: Any) -> Any:
    """Holds a background write, and exempts it from ``max_concurrency``, which waiting nodes can exhaust."""
    section = None
    if isinstance(getattr(function, "__self__", None), (BaseCheckpointSaver, _LOOP)):
        # After a stop, no section begins, but the graph can still write.
        with suppress(RunInterrupted):
            section = copy_context().run(Section)
    if not section:
        return original(executor, function, *args, **named)
    unlimited = copy(executor)
    unlimited.semaphore = None
    unlimited.executor = _WRITERS.get()
    future = original(unlimited, function, *args, **named)
    future.add_done_callback(lambda _: section.close())
    return future


async def _run_timeout(original: _Original, run_timeout_s: float) -> None:
    if section := Section.current():
        await section.until_worked(section.worked_seconds() + run_timeout_s)
    await original(0)


async def _idle_timeout(original: _Original, scope: Any, /, idle_timeout_s: float) -> None:
    """The end of a wait counts as progress."""
    section = Section.current()
    while True:
        try:
            await original(scope, idle_timeout_s)
            return
        except asyncio.TimeoutError:
            if not section or not (section.open_waits or time.monotonic() - section.waited_until < idle_timeout_s):
                raise
        await section.until_worked(section.worked_seconds() + idle_timeout_s)


def _step(original: _Original, *args: Any, timeout: float | None = None, **named: Any) -> Any:
    def limited(seconds: float) -> Iterator[None]:
        with Section() as section, closing(original(*args, **named)) as ticks:
            for _ in ticks:
                # LangGraph can't cancel a thread either.
                if section.worked_seconds() > seconds:
                    raise TimeoutError("Timed out")
                yield

    return limited(timeout) if timeout else original(*args, **named)


def _astep(original: _Original, *args: Any, timeout: float | None = None, **named: Any) -> Any:
    async def limited(seconds: float) -> AsyncIterator[None]:
        with Section() as section, suppress(StopAsyncIteration):
            async with aclosing(original(*args, **named)) as ticks:
                while True:
                    yield await section.limit(seconds, anext(ticks))

    return limited(timeout) if timeout else original(*args, **named)


# A subgraph without a checkpointer inherits `durability="sync"`, and waits for a write that it never began.
if _LOOP and not hasattr(_LOOP, "_put_checkpoint_fut"):
    _LOOP._put_checkpoint_fut = _NoWrite()
if _LOOP and _COMMIT:
    _RUNNER.commit = _commit
    wrap_in_sections("langgraph.pregel._runner.run_with_retry", _run_task, _REPEATS)
    wrap_in_sections("langgraph.pregel._runner.arun_with_retry", _arun_task, _REPEATS)
    wrap_in_sections("langchain_core.tools.BaseTool.run", _run_tool, _REACHES_MODEL)
    wrap_in_sections("langchain_core.tools.BaseTool.arun", _arun_tool, _REACHES_MODEL)
    wrap_in_sections("langchain_core.tools.base._handle_tool_error", _format_tool_error, _REACHES_MODEL)
    wrap_in_sections("langgraph.pregel._executor.BackgroundExecutor.submit", _submit, _REPEATS)
    wrap_in_sections("langgraph.pregel._executor.AsyncBackgroundExecutor.submit", _submit, _REPEATS)
wrap_in_sections("langgraph.pregel._retry._run_timeout_watchdog", _run_timeout, _TIMES_OUT)
wrap_in_sections("langgraph.pregel._retry._TimedAttemptScope.wait_for_idle_timeout", _idle_timeout, _TIMES_OUT)
wrap_in_sections("langgraph.pregel._runner.PregelRunner.tick", _step, _TIMES_OUT)
wrap_in_sections("langgraph.pregel._runner.PregelRunner.atick", _astep, _TIMES_OUT)
