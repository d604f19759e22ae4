"""Stores the result of each tool, because the conversation gets them only when all parallel tools have finished."""

import uuid
from collections.abc import Awaitable, Callable
from typing import Any

from agentstate import AsyncRunContext, RunTask, StepRetry
from agentstate.adapters import Section
from pydantic import TypeAdapter
from pydantic_ai import RunContext, ToolCallPart, ToolDefinition, ToolReturn, exceptions
from pydantic_ai.capabilities import AbstractCapability
from pydantic_core import to_json

from ._errors import ErrorsForWorker

_RETURN: TypeAdapter[ToolReturn[Any]] = TypeAdapter(ToolReturn)
# Fits into a result of 1 MiB, even at four bytes per character.
_PART_CHARACTERS = 250_000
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
    def __init__(
        self, run: AsyncRunContext, step: Callable[[], int], retry: StepRetry | None, errors: ErrorsForWorker
    ) -> None:
        self._run, self._step = run, step
        self._retry = retry
        self._errors = errors

    async def on_tool_execute_error(
        self, ctx: RunContext[Any], *, call: ToolCallPart, tool_def: ToolDefinition, args: Any, error: Exception
    ) -> Any:
        """The last capability gets an error first."""
        self._errors.note(call, error)
        raise error

    async def wrap_tool_execute(
        self,
        ctx: RunContext[Any],
        *,
        call: ToolCallPart,
        tool_def: ToolDefinition,
        args: dict[str, Any],
        handler: Callable[[dict[str, Any]], Awaitable[Any]],
    ) -> Any:
        name = f"run_agent/{self._step()}/{'approved/' if ctx.tool_call_approved else ''}{call.tool_call_id}"
        outcome: dict[str, Any] = {}

        async def call_tool() -> Any:
            with Section(RunTask(name, is_tool=True)), self._errors.raised(call):
                return await handler(args)

        async def execute(_: str) -> Any:
            try:
                outcome["result"] = await call_tool()
            except _SIGNALS as signal:
                outcome["signal"] = signal
                return _stored_error(signal)
            return await self._stored(outcome["result"])

        with self._errors.raised(call):
            stored = await self._run.once(name, execute, retry=self._retry)
        if "signal" in outcome:
            raise outcome["signal"]
        if "result" in outcome:
            return outcome["result"]
        if stored is None:
            return await call_tool()
        if "error" in stored:
            raise (exceptions.ModelRetry if stored["is_retry"] else exceptions.ToolFailed)(stored["error"])
        ctx.usage.tool_calls += 1
        parts = [await self._run.once(name, lambda _: "", checkpoint=True) for name in stored["parts"]]
        returned = _RETURN.validate_json("".join([stored["json"], *parts]))
        return returned if stored["is_wrapped"] else returned.return_value

    async def _stored(self, result: Any) -> dict[str, Any] | None:
        """Returns ``None`` for a result without JSON. That must not fail an agent that works when called."""
        is_wrapped = isinstance(result, ToolReturn)
        try:
            value = _RETURN.dump_python(result if is_wrapped else ToolReturn(result))
            text = to_json(value, bytes_mode="base64", inf_nan_mode="null").decode()
        except ValueError:
            return None
        first, *rest = (text[at : at + _PART_CHARACTERS] for at in range(0, len(text), _PART_CHARACTERS))
        # After a crash between two parts, the tool can return another result.
        parts = {f"run_agent/part/{uuid.uuid4().hex}": part for part in rest}
        for name, part in parts.items():
            await self._run.once(name, lambda _: part, checkpoint=True)  # noqa: B023
        return {"json": first, "parts": [*parts], "is_wrapped": is_wrapped}


def _stored_error(signal: Exception) -> dict[str, Any] | None:
    """Returns ``None`` unless the tool has raised a message for the model."""
    error = signal.__cause__ if isinstance(signal, exceptions.ToolRetryError | exceptions.ToolFailedError) else None
    if isinstance(error, exceptions.ModelRetry | exceptions.ToolFailed) and len(error.message) <= _PART_CHARACTERS // 2:
        return {"error": error.message, "is_retry": isinstance(error, exceptions.ModelRetry)}
    return None
