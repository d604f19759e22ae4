"""Effects and questions that belong to a step of a framework, which a later run may continue.

The results of a run end with it. If a framework ends its run in the middle of a step, the next run executes that step
again. So the framework keeps a ledger of the step, and an outcome is stored there before it is stored in the run.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Protocol

from ...._calls import json_of
from ...._concurrency.runtimes import result_of
from ....errors import OnceInterruptedError
from ..._run import RunAnswer, digest_of, with_suffix
from ..journal import Result, hints_of
from .bytes import with_bytes
from .step import Step


class StepLedger(Protocol):
    """The effects and the answers of a framework's current step, in all runs that have executed it."""

    @property
    def step(self) -> str:
        """Names the step in each of those runs. No other step has this name, also in other threads."""

    def entry_of(self, key: str) -> str | None:
        """Returns the last entry that was stored for an effect."""

    def store(self, key: str, entry: str, *, blocks: bool) -> Awaitable[None] | None:
        """Makes an entry durable. With ``blocks``, the caller is a thread without an event loop."""

    def answers_to(self, questions: Sequence[Mapping[str, Any]]) -> Sequence[RunAnswer]:
        """Returns an answer for each ``{id, data, timeout_seconds}``, or raises an error that ends the step."""


def in_ledger(effect: Step, ledger: StepLedger) -> Step:
    """Returns the call that the run makes for an effect. Its name and its key are those of the current step."""
    effect.check()
    key = digest_of(f"{ledger.step}/{effect.name}")

    async def record(is_async: bool, result: Result) -> None:
        outcome = {"value": result["value"], "bytes": hints_of(result).get("bytes", ())} if "value" in result else {}
        await result_of(ledger.store(key, json_of(outcome).decode(), blocks=not is_async))

    scoped = replace(effect, name=with_suffix(effect.name, f" @{key[:8]}"), key=key)
    entry = ledger.entry_of(key)
    outcome = {} if entry is None else json.loads(entry)
    if entry is None or (effect.repeat and not outcome):
        return replace(scoped, record=record)

    def earlier_outcome(key: str) -> Any:
        if not outcome:
            raise OnceInterruptedError(effect.name, key)
        return with_bytes(outcome["value"], outcome["bytes"])

    return replace(scoped, function=earlier_outcome, repeat=True, thread=False, is_replayed=True)
