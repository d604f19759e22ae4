"""Deletes a whole thread. A mark replaces its summary, so no write succeeds until the last object is gone."""

from agentstate import Erasure

from ._connection import result
from ._ids import stream_prefix, summary_id, thread_prefix
from ._thread_objects import BATCH_OPERATIONS, CONFLICTS, STREAM, Operation, ThreadObjects

DELETION = "langgraph.deletion"


async def delete_thread(objects: ThreadObjects, thread_id: str, **condition: object) -> None:
    mark = {"op": "put", "id": summary_id(thread_id), "type": DELETION, **condition}
    await finish_deletion(objects, thread_id, await objects.write(thread_id, [mark]))


async def remove_thread(objects: ThreadObjects, thread_id: str) -> str | None:
    """Ends the runs of a thread, and deletes it. Returns the option ``runs_of`` for its erasure."""
    if objects.ownership or objects.fence:
        # A former owner must not end the runs.
        await objects.check_ownership(thread_id)
    runs_of = await objects.connection.writer.end_runs(str(thread_id), objects.run)
    await delete_thread(objects, thread_id)
    return runs_of


async def erase_thread(objects: ThreadObjects, thread_id: str, wait: bool) -> Erasure:
    """The deletion comes first, because it checks the ownership and never shows a part of the thread."""
    runs_of, namespace = await remove_thread(objects, thread_id), objects.connection.namespace
    return await result(namespace.erase({"prefix": thread_prefix(thread_id)}, wait=wait, runs_of=runs_of))


async def finish_deletion(objects: ThreadObjects, thread_id: str, mark_seq: int) -> None:
    """Any client may do this, also at the same time as others."""
    while True:
        try:
            if await _delete_page(objects, thread_id, mark_seq):
                return
        except CONFLICTS:
            [mark] = await objects.connection.get([summary_id(thread_id)])
            if mark is None or mark.type != DELETION:
                return
            mark_seq = mark.commit_seq


async def _delete_page(objects: ThreadObjects, thread_id: str, mark_seq: int) -> bool:
    """Deletes in the order of the ids, so an interruption leaves no checkpoint without its values."""
    mark: Operation = {"op": "check", "id": summary_id(thread_id), "if_match": mark_seq}
    page = await objects.connection.query({"prefix": thread_prefix(thread_id), "fields": []}, BATCH_OPERATIONS)
    # A rewind may have put the summary back in the place of the mark. The check then fails.
    deletes = [{"op": "delete", "id": one.id} for one in page if one.type != STREAM and one.id != mark["id"]]
    streams = [one.id.removeprefix(stream_prefix(thread_id)) for one in page if one.type == STREAM]
    is_last = len(page) < BATCH_OPERATIONS and not streams
    await objects.write(thread_id, [{**mark, "op": "delete"} if is_last else mark, *deletes])
    for id in streams:
        await objects.delete_stream(thread_id, id, summary_id(thread_id), mark_seq)
    return is_last
