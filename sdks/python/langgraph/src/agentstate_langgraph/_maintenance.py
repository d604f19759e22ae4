"""Copies threads and deletes some of their checkpoints, while other clients may use them."""

from collections.abc import Awaitable, Callable, Collection, Sequence

from agentstate import IntegrityError, StoredObject

from ._bundles import BUNDLE
from ._changes import Changes, Plan
from ._checkpoints import WRITES, part_ids, scope_of
from ._deletion import DELETION
from ._expiry import UPLOAD
from ._ids import Scope, thread_prefix
from ._ranks import first_rank_of, rank_of
from ._readable_fields import SUMMARY_FIELDS
from ._summaries import CHECKPOINT, THREAD, check_format
from ._thread_objects import BATCH_OPERATIONS, CONFLICTS, Operation, Streams, ThreadObjects, pack


async def copy_thread(changes: Changes, source: str, target: str) -> None:
    """Copies values, then writes, then checkpoints from the oldest on, so each copied checkpoint is complete."""
    objects, old, new = changes.objects, thread_prefix(source), thread_prefix(target)
    fields = ["format", "thread_id", "checkpoint_ns", "values", "task_id", "rank", *SUMMARY_FIELDS]
    found = await objects.connection.query({"prefix": f"{old}c/", "fields": fields})
    checkpoints = [one for one in found if one.type == CHECKPOINT]
    summary = next((one for one in found if one.type in (THREAD, DELETION)), None)
    is_gone = summary.type == DELETION if summary else any(one.expires_at for one in found)
    if old == new or is_gone or not found:
        return
    for one in checkpoints:
        check_format(one)
    values = {id for one in checkpoints for id in part_ids(scope_of(one.body), one.body)}
    writes = _write_rounds([one for one in found if one.type == WRITES])
    bundles = [one.id for one in found if one.type == BUNDLE]
    upload = Plan(Scope(str(target), ""))
    for ids in [sorted(values), *writes, [one.id for one in checkpoints], bundles]:
        for start in range(0, len(ids), BATCH_OPERATIONS):
            puts: list[Operation] = []
            streams: Streams = {}
            for original in await objects.connection.get(ids[start : start + BATCH_OPERATIONS]):
                if original is None:
                    raise IntegrityError(f"thread {source!r} was pruned or deleted during the copy; copy it again")
                body = {name: value for name, value in original.body.items() if name != "rank"}
                if original.type == CHECKPOINT:
                    body["thread_id"] = str(target)
                if original.type == BUNDLE:
                    body["ids"] = [new + id.removeprefix(old) for id in body["ids"]]
                if "stream" in body:
                    body.update(pack(await objects.unpack({"stream": body.pop("stream")}), streams))
                    upload.add((), streams)
                    await changes.send(upload)
                    streams.clear()
                id = new + original.id.removeprefix(old)
                puts.append({"op": "put", "id": id, "type": original.type, "tags": original.tags, "body": body})
            upload.add(puts, {})
            await changes.send(upload)
    upload.complete((), {name: summary.body[name] for name in SUMMARY_FIELDS if summary and name in summary.body})
    await changes.send(upload)


def _write_rounds(writes: Sequence[StoredObject]) -> list[list[str]]:
    """Commit positions decide between the writes of one task, so each round repeats one commit of each task."""
    rounds: dict[int, list[str]] = {}
    counts: dict[tuple[str, str], int] = {}
    commits = {(seq, one.id, one.body["task_id"]) for one in writes for seq in (first_rank_of(one), rank_of(one))}
    for _, id, task_id in sorted(commits):
        task = (_checkpoint_of(id), task_id)
        counts[task] = counts.get(task, 0) + 1
        rounds.setdefault(counts[task], []).append(id)
    return list(rounds.values())


async def delete_checkpoints(objects: ThreadObjects, scope: Scope, checkpoint_ids: Collection[str]) -> None:
    """Deletes checkpoints with their writes, then the values that no remaining checkpoint uses."""
    ids = {scope.checkpoints(id) for id in checkpoint_ids}
    found = await objects.connection.query({"prefix": scope.checkpoints(), "fields": ["stream", "ids"]})
    await _delete(objects, scope, [one for one in found if _checkpoint_of(one.id) in ids])
    await _delete_unused_values(objects, scope, found)


async def undo_commits(objects: ThreadObjects, thread_id: str, commits: range, keeps: Callable[[str], bool]) -> None:
    """Deletes the checkpoints and writes that these commits have created. ``keeps`` takes the task id of writes."""
    fields = ["thread_id", "checkpoint_ns", "checkpoint_id", "task_id", "stream"]
    everything = await objects.connection.query({"prefix": f"{thread_prefix(thread_id)}c/", "fields": fields})
    found = [one for one in everything if one.created_seq in commits]
    checkpoints: dict[Scope, list[str]] = {}
    for one in found:
        if one.type == CHECKPOINT:
            checkpoints.setdefault(scope_of(one.body), []).append(one.body["checkpoint_id"])
    for scope, ids in checkpoints.items():
        await delete_checkpoints(objects, scope, ids)
    deleted = {one.id for one in found if one.type == CHECKPOINT}
    writes = [one for one in found if one.type == WRITES and _checkpoint_of(one.id) not in deleted]
    await _delete(objects, Scope(thread_id, ""), [one for one in writes if not keeps(one.body["task_id"])])


async def keep_last(
    objects: ThreadObjects, scope: Scope, count: int, needed_by: Callable[[Scope, str], Awaitable[set[str]]]
) -> None:
    """Deletes all but the newest checkpoints of a scope and their needed ancestors, and the subgraphs that they ran."""
    prefix = scope.checkpoints() if scope.checkpoint_ns else f"{thread_prefix(scope.thread_id)}c/"
    fields = ["thread_id", "checkpoint_ns", "checkpoint_id", "parent", "values", "stream", "ids"]
    everything = await objects.connection.query({"prefix": prefix, "fields": fields})
    found = [one for one in everything if one.id.startswith(scope.checkpoints())]
    checkpoints = [one for one in found if one.type == CHECKPOINT]
    if len(checkpoints) <= count:
        return
    newest = {one.body["checkpoint_id"]: one.body.get("parent") for one in checkpoints[-count:]}
    needed = {id for start, parent in newest.items() if parent not in newest for id in await needed_by(scope, start)}
    kept = {scope.checkpoints(id) for id in {*needed, *newest}}
    oldest = checkpoints[-count].id
    await _delete(objects, scope, [one for one in found if one.id < oldest and _checkpoint_of(one.id) not in kept])
    used = {id for one in checkpoints if one.id in kept for id in part_ids(scope, one.body)}
    if any(not used.issuperset(part_ids(scope, one.body)) for one in checkpoints):
        await _delete_unused_values(objects, scope, found)
    subgraphs: dict[Scope, list[str]] = {}
    for one in everything:
        # The name of a subgraph that keeps its state between runs has no task id.
        if one.type == CHECKPOINT and not scope.checkpoint_ns and ":" in one.body["checkpoint_ns"]:
            subgraphs.setdefault(scope_of(one.body), []).append(one.body["checkpoint_id"])
    for subgraph, ids in subgraphs.items():
        if max(ids) < min(newest):
            await delete_checkpoints(objects, subgraph, ids)


async def _delete_unused_values(objects: ThreadObjects, scope: Scope, found: Sequence[StoredObject]) -> None:
    """A concurrent put shares only values of its parent, and commits only if that parent still exists."""
    query = objects.connection.query
    # Later values can belong to a large put whose checkpoint is not stored yet.
    newest = max((one.commit_seq for one in found if one.type == CHECKPOINT), default=0)
    values = await query({"prefix": scope.values(), "fields": ["stream"]})
    old = [one for one in values if one.commit_seq <= newest]
    # The upload of such a marker may own some of the old values. Without the marker, it starts again.
    await _delete(objects, scope, [one for one in values if one.type == UPLOAD and one.created_seq <= newest])
    remaining = await query({"prefix": scope.checkpoints(), "type": CHECKPOINT, "fields": ["values"]})
    used = {id for one in remaining for id in part_ids(scope, one.body)}
    unused = {one.id: one for one in old if one.id not in used and one.type != UPLOAD}
    bundles = [one for one in found if one.type == BUNDLE and not unused.keys().isdisjoint(one.body["ids"])]
    await _delete(objects, scope, [*bundles, *unused.values()])


async def _delete(objects: ThreadObjects, scope: Scope, unused: Sequence[StoredObject]) -> None:
    """Deletes objects and their streams, except those that another client has changed."""
    for start in range(0, len(unused), BATCH_OPERATIONS):
        batch = unused[start : start + BATCH_OPERATIONS]
        try:
            await objects.write(scope.thread_id, [_deletion_of(one) for one in batch])
        except CONFLICTS:
            if half := len(batch) // 2:
                await _delete(objects, scope, batch[:half])
                await _delete(objects, scope, batch[half:])
            continue
        for one in batch:
            if "stream" in (one.body or ()):
                await objects.delete_stream(scope.thread_id, one.body["stream"], one.id)


def _deletion_of(one: StoredObject) -> Operation:
    return {"op": "delete", "id": one.id, **({} if one.type == UPLOAD else {"if_match": one.commit_seq})}


def _checkpoint_of(id: str) -> str:
    return id[: id.find("!") + 1]
