"""Stores the result of each tool, because the conversation gets them only when all parallel tools have finished."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from agentstate import AsyncRunContext, RunInterrupted
from pydantic import TypeAdapter
from pydantic_ai import RunContext, ToolCallPart, ToolDefinition, ToolReturn, exceptions
from pydantic_ai.capabilities import AbstractCapability

_RETURN: TypeAdapter[ToolReturn[Any]] = TypeAdapter(ToolReturn)
# Fits into a result of 1 MiB, even if every character is escaped.
_RESULT_BYTES = 500_000
# The framework handles these, and ``once`` could not raise them again in a later attempt.
_SIGNALS = (
    exceptions.ApprovalRequired,
    exceptions.CallDeferred,
    exceptions.ModelRetry,
    exceptions.SkipToolExecution,
    exceptions.ToolFailed,
    exceptions.ToolFailedError,
    exceptions.ToolRetryError,
)


class StoredTools(AbstractCapability[Any]):
    def __init__(self, run: AsyncRunContext, step: Callable[[], int]) -> None:
        self._run, self._step = run, step
        self._running: set[asyncio.Future[None]] = set()

    async def wrap_tool_execute(
        self,
        ctx: RunContext[Any],
        *,
        call: ToolCallPart,
        tool_def: ToolDefinition,
        args: dict[str, Any],
        handler: Callable[[dict[str, Any]], Awaitable[Any]],
    ) -> Any:
        outcome: dict[str, Any] = {}

        async def execute(_: str) -> Any:
            try:
                outcome["result"] = await handler(args)
            except _SIGNALS as signal:
                outcome["signal"] = signal
                return None
            return _encode(outcome["result"])

        name = f"run_agent/{self._step()}/{'approved/' if ctx.tool_call_approved else ''}{call.tool_call_id}"
        stored = await self._with_siblings(self._run.once(name, execute))
        if "signal" in outcome:
            raise outcome["signal"]
        if "result" in outcome:
            return outcome["result"]
        if stored is None:
            return await self._with_siblings(handler(args))
        ctx.usage.tool_calls += 1
        returned = _RETURN.validate_json(stored["json"])
        return returned if stored["is_wrapped"] else returned.return_value

    async def _with_siblings(self, tool: Awaitable[Any]) -> Any:
        """A tool that waits lets the others finish first. The framework would cancel them."""
        self._running.add(ended := asyncio.get_running_loop().create_future())
        try:
            try:
                return await tool
            finally:
                self._running.remove(ended)
                ended.set_result(None)
        except RunInterrupted:
            if self._running:
                await asyncio.wait(self._running)
            raise


def _encode(result: Any) -> dict[str, Any] | None:
    """Returns ``None`` for a result that ``once`` would refuse. That must not fail an agent that works when called."""
    is_wrapped = isinstance(result, ToolReturn)
    with suppress(ValueError):
        if len(text := _RETURN.dump_json(result if is_wrapped else ToolReturn(result))) <= _RESULT_BYTES:
            return {"json": text.decode(), "is_wrapped": is_wrapped}
    return None
