"""Stores the progress of a run, a JSON object of any size, as a series of changes in results of ``once``."""

from __future__ import annotations

import asyncio
import json
from contextlib import suppress
from contextvars import copy_context
from typing import Any

from agentstate import AsyncRunContext

# Fits into a result of 1 MiB, even if every character is escaped.
_PART_CHARACTERS = 262_144


class Progress:
    def __init__(self, run: AsyncRunContext) -> None:
        self.fields: dict[str, Any] = {}
        self._run = run
        self._parts = 0
        self._lock = asyncio.Lock()
        self._context = copy_context()

    async def load(self) -> None:
        # Otherwise, ``once`` would void the output of the stored steps.
        await self._run.resume(self._run.output)
        text = ""
        while self._run.is_replaying and (part := await self._read(f"run_agent/{self._parts}")):
            self._parts += 1
            # A crash can leave a change without its last part.
            text = part["text"] if part["first"] else text + part["text"]
            if part["last"]:
                self.fields = _changed(self.fields, json.loads(text))

    async def _read(self, name: str) -> Any:
        """Returns a result of ``once``, or ``None``. An error leaves the name free, but later attempts get it first."""
        is_missing = False

        async def refuse(_: str) -> None:
            nonlocal is_missing
            is_missing = True
            raise LookupError("this step is not stored yet")

        while not is_missing:
            with suppress(LookupError):
                return await self._run.once(name, refuse, checkpoint=True)

    async def save(self, fields: dict[str, Any], *, replace: bool = False) -> None:
        """Adds fields, or replaces all. The output so far is committed before them."""
        # These calls of `once` must not belong to a tool, whose replay would have to repeat them.
        saving = self._context.run(
            asyncio.create_task, self._save(json.loads(json.dumps(fields, default=str)), replace)
        )
        # The SDK cancels the hooks of tools if another tool fails.
        await asyncio.shield(saving)

    async def _save(self, fields: dict[str, Any], replace: bool) -> None:
        async with self._lock:
            new = fields if replace else self.fields | fields
            text = json.dumps(_change(self.fields, new))
            for start in range(0, len(text), _PART_CHARACTERS):
                end = start + _PART_CHARACTERS
                part = {"text": text[start:end], "first": start == 0, "last": end >= len(text)}
                await self._run.once(f"run_agent/{self._parts}", lambda _: part, checkpoint=True)  # noqa: B023
                self._parts += 1
            self.fields = new
            self._run.progressed()


def _change(old: Any, new: Any) -> dict[str, Any]:
    """A ``RunState`` contains the whole history, which must not be stored again with each step."""
    if isinstance(old, dict) and isinstance(new, dict):
        fields = {name: _change(old.get(name), new[name]) for name in new if name not in old or old[name] != new[name]}
        return {"fields": fields, "removed": [name for name in old if name not in new]}
    if isinstance(old, list) and isinstance(new, list):
        keep = next((at for at, item in enumerate(old) if new[at : at + 1] != [item]), len(old))
        return {"keep": keep, "items": new[keep:]}
    return {"value": new}


def _changed(old: Any, change: dict[str, Any]) -> Any:
    if "fields" in change:
        kept = {name: value for name, value in old.items() if name not in change["removed"]}
        return kept | {name: _changed(old.get(name), one) for name, one in change["fields"].items()}
    return old[: change["keep"]] + change["items"] if "keep" in change else change["value"]
