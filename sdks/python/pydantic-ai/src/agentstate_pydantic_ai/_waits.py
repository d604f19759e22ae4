"""Lets the rest of an agent continue while a tool waits, and collects the tools that finish during that time."""

import asyncio
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

import pydantic_ai as ai
from agentstate.adapters import Section
from anyio.to_thread import current_default_thread_limiter
from pydantic_ai.capabilities import AbstractCapability, CapabilityOrdering

from ._errors import ErrorsForWorker


class CallSections(AbstractCapability[Any]):
    """Gives each tool call and model call its own section, together with the hooks of other capabilities."""

    def __init__(self, on_result: Callable[[ai.ToolReturnPart, Any], None], errors: ErrorsForWorker) -> None:
        """``on_result`` also gets the tool's further content for the model."""
        self._on_result = on_result
        self._errors = errors

    def get_ordering(self) -> CapabilityOrdering:
        return CapabilityOrdering(position="outermost")

    async def wrap_model_request(self, ctx: ai.RunContext[Any], *, request_context: Any, handler: Any) -> Any:
        with Section():
            return await handler(request_context)

    async def wrap_tool_execute(
        self, ctx: ai.RunContext[Any], *, call: ai.ToolCallPart, tool_def: ai.ToolDefinition, args: Any, handler: Any
    ) -> Any:
        with Section():
            with self._errors.raised(call):
                result = await handler(args)
            # A suspension can precede the framework's event for this result.
            returned = result if isinstance(result, ai.ToolReturn) else ai.ToolReturn(result)
            part = ai.ToolReturnPart(call.tool_name, returned.return_value, call.tool_call_id)
            part.metadata = returned.metadata
            self._on_result(part, returned.content)
            return result


def thread_exemption() -> Callable[[], AbstractContextManager[None]]:
    """Returns a hook for waits. Plain tools share AnyIO's 40 threads, so each one that waits adds another."""
    loop = asyncio.get_running_loop()
    loop_thread = threading.current_thread()
    limiter = current_default_thread_limiter()

    def add_threads(count: int) -> None:
        limiter.total_tokens += count

    @contextmanager
    def exempt() -> Iterator[None]:
        loop.call_soon_threadsafe(add_threads, 1)
        try:
            yield
        finally:
            if not loop.is_closed():
                loop.call_soon_threadsafe(add_threads, -1)

    return lambda: nullcontext() if threading.current_thread() is loop_thread else exempt()
