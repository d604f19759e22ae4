"""Passes ``RetryLater`` and ``RunFailed`` from a tool to the worker. Any capability can turn an error into a result."""

from collections.abc import Iterator
from contextlib import contextmanager

from agentstate.adapters import error_for_worker
from pydantic_ai import ToolCallPart


class ErrorsForWorker:
    def __init__(self) -> None:
        self._errors: dict[str, Exception] = {}

    def note(self, call: ToolCallPart, error: Exception) -> None:
        if found := error_for_worker(error):
            self._errors[call.tool_call_id] = found

    @contextmanager
    def raised(self, call: ToolCallPart) -> Iterator[None]:
        """Raises the error that the block has noted or wrapped, instead of the outcome of the block."""
        self._errors.pop(call.tool_call_id, None)
        try:
            yield
        except Exception as error:
            self.note(call, error)
            if call.tool_call_id not in self._errors:
                raise
        if found := self._errors.get(call.tool_call_id):
            raise found
