"""All parts of the framework that the adapter needs beyond its extension points. The import checks them."""

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from agentstate.adapters import Section, wrap_in_sections
from pydantic_ai import FunctionToolset, ModelRetry, RunContext
from pydantic_ai.conversation_store import ConversationEntry, ConversationRecord, ConversationStore
from pydantic_ai.toolsets.function import FunctionToolsetTool

_HAS_HISTORY = hasattr(ConversationStore, "_history_of")


def override_reads(store_class: Any, read: Callable[..., Any], history_of: Callable[..., Any]) -> None:
    """The public primitives get only the id of an entry. These two methods of the base class have its conversation.

    A version without them uses the primitives, which are slower.
    """
    for name, method in {"_read": read, "_history_of": history_of}.items():
        if hasattr(ConversationStore, name):
            setattr(store_class, name, method)


async def history_of(
    store: ConversationStore, record: ConversationRecord, last: str | None
) -> list[ConversationEntry] | None:
    """Returns the entries up to ``last``, or ``None`` if the conversation has changed."""
    return await (store._history_of(record, up_to=last) if _HAS_HISTORY else store.read_history(last))


async def _call_tool(
    original: Callable[..., Any],
    toolset: FunctionToolset[Any],
    /,
    name: str,
    tool_args: dict[str, Any],
    ctx: RunContext[Any],
    tool: FunctionToolsetTool[Any],
) -> Any:
    """Keeps a tool's timeout off its waits. A capability sees neither a toolset's timeout nor an inner agent's tool."""
    seconds = tool.tool_def.timeout if tool.tool_def.timeout is not None else toolset.timeout
    with Section() as section:
        if seconds is None:
            return await original(toolset, name, tool_args, ctx, tool)

        async def call(args: dict[str, Any], context: RunContext[Any]) -> Any:
            try:
                return await section.limit(seconds, tool.call_func(args, context))
            except TimeoutError:
                raise ModelRetry(f"Timed out after {seconds} seconds.") from None

        unlimited = replace(tool, call_func=call, tool_def=replace(tool.tool_def, timeout=math.inf))
        return await original(toolset, name, tool_args, ctx, unlimited)


wrap_in_sections("pydantic_ai.FunctionToolset.call_tool", _call_tool, "the timeouts of tools also count waits")
