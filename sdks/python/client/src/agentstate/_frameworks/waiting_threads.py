"""A node or a tool that asks a question writes nothing to its conversation, and neither does the answer or a stop.

So lists take that status from the runs; see sdks/runs/FORMAT.md.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress

from ..errors import ConfigurationError
from ..models import StoredObject
from ..runs._run import checked_name


async def waiting_threads(
    get: Callable[[Sequence[str]], Awaitable[Sequence[StoredObject | None]]], threads: Iterable[str]
) -> set[str]:
    """Returns those of the threads whose current run waits for an answer. ``get`` reads objects by their ids."""
    queue_ids: list[str] = []
    for thread in threads:
        # No run can have a thread with an invalid name.
        with suppress(ConfigurationError):
            queue_ids.append(f"runs/queue/{checked_name('thread', thread)}")
    queues = await get(queue_ids) if queue_ids else []
    run_ids = [f"runs/run/{id}" for queue in queues if queue for id in queue.body.get("runs", ())[:1]]
    runs = await get(run_ids) if run_ids else []
    return {run.tags["thread"] for run in runs if run and run.body.get("questions")}
