"""Removes the runs that are marked for a rollback. The caller holds the thread's lease, and has not read its state."""

from contextlib import suppress

from agentstate import AsyncRunContext, PermissionDeniedError

from ..._ids import record_id, segment, thread_prefix
from ..._maintenance import undo_commits
from ...saver import AgentStateSaver
from .._resources.tenants import Tenant
from .._resources.threads import ThreadRecord, run_object_id
from .ledger import EFFECT, RECEIPT


async def roll_back(tenant: Tenant, saver: AgentStateSaver, thread: ThreadRecord, run: AsyncRunContext) -> int:
    """Returns the position of its last commit. Each part can be repeated.

    An effect in the step that a removed run has continued has happened, so its result stays.
    """
    objects = tenant.objects.fenced_by(run.lease)

    async def mark(id: str, first_seq: int | None) -> int:
        return (await objects.patch(record_id(thread.id), {"body": {"rollbacks": {id: first_seq}}})).commit_seq

    last_seq = run.lease.token
    for id, first_seq in thread.rollbacks.items():
        [stored] = await objects.get_many([run_object_id(id)])
        if stored and not first_seq and (first_seq := await _first_write(tenant, thread, id)):
            await mark(id, first_seq)
        if stored and first_seq:
            # Until its end, the run was the only writer of the thread.
            commits = range(first_seq, stored.commit_seq + 1)
            await undo_commits(saver._checkpoints.objects, thread.id, commits, lambda task: task.startswith(EFFECT))
        if stored:
            # If the namespace protects its runs, the run stays as a cancelled one.
            with suppress(PermissionDeniedError):
                await objects.delete(stored.id)
        last_seq = await mark(id, None)
    return last_seq


async def _first_write(tenant: Tenant, thread: ThreadRecord, run_id: str) -> int:
    """A run begins with a checkpoint or with a receipt. Returns 0 if it has written neither."""
    found = tenant.objects.query({"prefix": f"{thread_prefix(thread.id)}c/", "fields": ["task_id"]})
    return min(
        [
            one.created_seq
            async for one in found
            if one.tags.get("run_id") == segment(run_id) or one.body.get("task_id") == RECEIPT + run_id
        ],
        default=0,
    )
