"""All private names of the SDK that the adapter needs. The import checks them, and warns of a missing one.

The SDK runs its hooks in tasks of their own, so they can't surround a tool. A copy of the tool with another
``on_invoke_tool`` would change its approvals, and would need copies of all agents that a handoff can reach.
"""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from contextvars import ContextVar
from copy import copy
from dataclasses import replace
from typing import Any

import agents
from agents.memory import session
from agents.tool import default_tool_timeout_error_message
from agentstate import RunTask, StepRetry
from agentstate.adapters import Section, SectionTimeoutError, error_for_worker, wrap_in_sections

_Original = Callable[..., Any]
_REPEATS = "a tool or a model call can run again if a parallel one waits"
_TIMES_OUT = "the timeouts of tools also count waits"
_REACHES_MODEL = "RetryLater and RunFailed of a tool can reach the model"
# Without a snapshot, the SDK compacts a session through the public methods.
_SNAPSHOT = getattr(session, "_CompactionSnapshot", None)
take_history_window = getattr(agents.SessionABC, "_take_history_window", lambda _: None)

NAME_OF_CALL: ContextVar[Callable[[str], str]] = ContextVar("agentstate.name_of_call", default=str)
"""Makes the id of a tool call unique in its run."""
RETRY: ContextVar[StepRetry | None] = ContextVar("agentstate.retry", default=None)
"""The retry policy for the tools of the served agent."""


def add_session_methods(session_class: Any, read_snapshot: Callable[..., Any]) -> None:
    """Adds the optional methods that the SDK's own sessions have. ``read_snapshot`` returns a snapshot's fields."""

    async def get_snapshot(self: Any, limit: int, *, prune_prefix: object = None) -> object:
        """The expired items that ``prune_prefix`` selects stay."""
        # A subclass may transform items on their way, which the snapshot would bypass.
        if _SNAPSHOT is None or type(self) is not session_class:
            return None
        return _SNAPSHOT(**await read_snapshot(self, limit))

    session_class._get_compaction_snapshot = get_snapshot
    # Behind a wrapper, the runner learns the limit only this way. It then drops tool results whose calls are cut off.
    session_class._windowed_get_items = session_class.get_items
    session_class._take_history_window = take_history_window


async def _hold(original: _Original, *args: Any, **named: Any) -> Any:
    with Section():
        return await original(*args, **named)


async def _hold_stream(original: _Original, *args: Any, **named: Any) -> AsyncIterator[Any]:
    with Section():
        async with aclosing(original(*args, **named)) as events:
            async for event in events:
                yield event


async def _hold_tool(original: _Original, *args: Any, tool_call: Any, **named: Any) -> Any:
    """It includes the tool's guardrails and hooks. An inner agent starts again with new ids, so they name no task."""
    parent = Section.current()
    is_inner = parent is None or parent.parent is not None
    if is_inner:
        RETRY.set(None)
    with Section(None if is_inner else RunTask(NAME_OF_CALL.get()(tool_call.call_id), is_tool=True)):
        return await original(*args, tool_call=tool_call, **named)


async def _limit_tool(original: _Original, *, function_tool: agents.FunctionTool, context: Any, **named: Any) -> Any:
    if (seconds := function_tool.timeout_seconds) is None:
        return await original(function_tool=function_tool, context=context, **named)
    tool = copy(function_tool)
    tool.timeout_seconds = None
    try:
        with Section() as section:
            return await section.limit(seconds, original(function_tool=tool, context=context, **named))
    except SectionTimeoutError as expiry:
        error = agents.ToolTimeoutError(tool_name=tool.name, timeout_seconds=seconds)
        if tool.timeout_behavior == "raise_exception":
            raise error from expiry

    async def describe(*_: Any) -> Any:
        if tool.timeout_error_function is None:
            return default_tool_timeout_error_message(tool_name=tool.name, timeout_seconds=seconds)
        message = tool.timeout_error_function(context, error)
        return await message if inspect.isawaitable(message) else message

    tool.on_invoke_tool = describe
    result = await original(function_tool=tool, context=context, **named)
    return replace(result, is_sdk_generated_error=tool.timeout_error_function is None)


async def _retry_tool(original: _Original, invoker: Any, /, ctx: Any, input: str) -> Any:
    """The tries are an effect without a result, because the adapter stores that after the tool's guardrails."""
    section, retry = Section.current(), RETRY.get()
    if not (retry and section and section.task) or invoker._function_tool._is_agent_tool:
        return await original(invoker, ctx, input)
    name = f"run_agent/tries/{section.task.id}"

    async def invoke(*arguments: Any) -> Any:
        outcome: dict[str, Any] = {}

        async def call_tool(_: str) -> None:
            try:
                outcome["result"] = await invoker._invoke_tool_impl(*arguments)
            except agents.ModelBehaviorError as error:
                # Another try would get the same arguments.
                outcome["error"] = error

        await section.run.once(name, call_tool, retry=retry)
        if "error" in outcome:
            raise outcome["error"]
        # Without an outcome, an earlier attempt has ended between the last try and the write of its result.
        return outcome["result"] if outcome else await invoker._invoke_tool_impl(*arguments)

    retrying = copy(invoker)
    retrying._invoke_tool_impl = invoke
    return await original(retrying, ctx, input)


async def _format_error(original: _Original, *, error: BaseException, **named: Any) -> Any:
    """With ``None``, the SDK raises the error."""
    return None if error_for_worker(error) else await original(error=error, **named)


def _format_error_of_action(original: _Original, error: Any) -> Any:
    if isinstance(error, Exception) and error_for_worker(error):
        raise error
    return original(error)


wrap_in_sections("agents.tool._FailureHandlingFunctionToolInvoker.__call__", _retry_tool, "the option retry is ignored")
wrap_in_sections("agents.tool.maybe_invoke_function_tool_failure_error_function", _format_error, _REACHES_MODEL)
wrap_in_sections("agents.run_internal.tool_actions.format_shell_error", _format_error_of_action, _REACHES_MODEL)
wrap_in_sections("agents.run_internal.tool_execution._FunctionToolBatchExecutor._run_single_tool", _hold_tool, _REPEATS)
wrap_in_sections("agents.run_internal.tool_execution._invoke_function_tool_with_metadata", _limit_tool, _TIMES_OUT)
wrap_in_sections("agents.run_internal.run_loop.get_response_with_retry", _hold, _REPEATS)
wrap_in_sections("agents.run_internal.run_loop.stream_response_with_retry", _hold_stream, _REPEATS)
for _kind in ("ApplyPatch", "Computer", "CustomTool", "LocalShell", "Shell"):
    wrap_in_sections(f"agents.run_internal.tool_actions.{_kind}Action.execute", _hold, _REPEATS)
