"""Copies threads between two checkpointers."""

import zlib
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby
from typing import Any, NamedTuple

from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointTuple,
    get_checkpoint_id,
)
from langgraph.checkpoint.serde.types import RESUME

from ._connection import THREADS
from ._copy_report import CopyError, reporter, same
from ._copy_savers import Threads, config_of, threads_of
from ._copy_sql import is_a, set_up
from ._ids import Scope
from ._versions import Version, as_text, number_of, with_versions
from .saver import AgentStateSaver

# The memory of a copy is about three times that of this many checkpoints.
_PAGE_CHECKPOINTS = 32

Writes = list[tuple[str, Any]]


class CopiedThreads(NamedTuple):
    """The numbers of threads, checkpoints and writes of the source that were read back from the target."""

    threads: int = 0
    checkpoints: int = 0
    writes: int = 0

    def __str__(self) -> str:
        return f"{self.threads:,} threads, {self.checkpoints:,} checkpoints, {self.writes:,} writes"


def copy_threads(
    source: BaseCheckpointSaver[Any],
    target: BaseCheckpointSaver[Any],
    *,
    thread_ids: Iterable[str] | None = None,
    progress: Callable[[CopiedThreads], object] | None = None,
) -> CopiedThreads:
    """Copies threads with all their checkpoints and writes, and reads each one back. After a failure, call it again.

    - ``thread_ids``: the threads to copy. Default: all.
    - ``progress``: receives the numbers so far. Default: a line on the terminal.

    Raises ``CopyError`` if the target returns other data than the source.
    """
    if isinstance(thread_ids, str):
        raise ValueError(f"thread_ids must be a list of ids, but is {thread_ids!r}")
    reader, writer = threads_of(source), threads_of(target)
    set_up(target)
    kind = None if isinstance(target, AgentStateSaver) else type(target.get_next_version(None, None))
    threads = checkpoints = writes = 0
    with reporter(progress) as report:
        for thread_id in reader.thread_ids() if thread_ids is None else thread_ids:
            addresses = sorted(reader.addresses(thread_id))
            if not addresses and thread_ids is not None:
                raise CopyError(f"the source has no thread {thread_id!r}; remove it from thread_ids")
            for checkpoint_ns, group in groupby(addresses, key=lambda address: address[0]):
                ids = [id for _, id in group]
                for start in range(0, len(ids), _PAGE_CHECKPOINTS):
                    scope, some = Scope(str(thread_id), checkpoint_ns), ids[start : start + _PAGE_CHECKPOINTS]
                    counts = _copy_page(reader, writer, scope, some, kind)
                    checkpoints, writes = checkpoints + len(counts), writes + sum(counts)
                    report(CopiedThreads(threads, checkpoints, writes))
            threads += 1
            report(CopiedThreads(threads, checkpoints, writes))
    return CopiedThreads(threads, checkpoints, writes)


async def acopy_threads(
    source: BaseCheckpointSaver[Any],
    target: BaseCheckpointSaver[Any],
    *,
    thread_ids: Iterable[str] | None = None,
    progress: Callable[[CopiedThreads], object] | None = None,
) -> CopiedThreads:
    """Like ``copy_threads``, also for asynchronous savers. It runs in a thread, which a cancellation doesn't stop."""
    return await THREADS.run(lambda: copy_threads(source, target, thread_ids=thread_ids, progress=progress))


def _copy_page(source: Threads, target: Threads, scope: Scope, ids: Sequence[str], kind: type | None) -> list[int]:
    """Copies parents before their children. Returns the number of writes of each checkpoint."""
    originals = source.load(scope, ids)
    if len(originals) < len(ids):
        raise CopyError(f"thread {scope.thread_id!r} was pruned or deleted during the copy; copy it again")
    existing = target.load(scope, ids)
    stored = {id: one.checkpoint for id, one in existing.items()}
    for id in ids:
        original = originals[id]
        if id not in existing:
            parent_id = _parent_id(original)
            if parent_id and parent_id not in stored:
                stored.update({key: one.checkpoint for key, one in target.load(scope, [parent_id]).items()})
            stored[id], changed = _translate(original.checkpoint, stored.get(parent_id or ""), kind)
            target.saver.put(config_of(scope, parent_id), stored[id], original.metadata, changed)
        if missing := _missing_writes(original, existing.get(id)):
            paths = source.task_paths(scope, id)
            ranks = {task_id: f"{rank:010}" for rank, task_id in enumerate(_tasks(original))}
            for task_id, writes in missing:
                target.saver.put_writes(config_of(scope, id), writes, task_id, paths.get(task_id, ranks[task_id]))
    target.flush()
    copies = target.load(scope, ids)
    for id in ids:
        if difference := _difference(originals[id], copies.get(id), existed=id in existing):
            raise CopyError(
                f"checkpoint {id} of thread {scope.thread_id!r} {difference} in the target; "
                "delete the thread there, and copy it again"
            )
    return [len(one.pending_writes or ()) for one in originals.values()]


def _translate(
    original: Checkpoint, parent: Checkpoint | None, kind: type | None
) -> tuple[Checkpoint, ChannelVersions]:
    """Returns the checkpoint with versions that the target can continue, and those that its parent there lacks.

    PostgreSQL stores one value for each version, but two branches with integer versions use the same numbers. So a
    new string version gets a suffix from the id of its checkpoint.
    """

    def plain(version: Version) -> Version:
        if kind is str:
            return as_text(version)
        return number_of(version) if kind and isinstance(version, str) else version

    values, old = original["channel_values"], original["channel_versions"]
    if any(is_a(value, "_TranscriptRef") for value in values.values()):
        raise CopyError(f"checkpoint {original['id']} has a TranscriptChannel, whose entries cannot be copied")
    new: ChannelVersions = {}
    changed: ChannelVersions = {}
    for channel, version in old.items():
        inherited = parent["channel_versions"].get(channel) if parent else None
        is_reused = inherited is not None and number_of(inherited) == number_of(version)
        # A thread that returns can have a parent with integer versions. One checkpoint must not have both kinds.
        fits = is_reused and isinstance(inherited, str) == isinstance(plain(version), str)
        # A node can modify a value in place, without a new version.
        if parent and fits and (channel not in values or same(values[channel], _value(parent, channel))):
            new[channel] = parent["channel_versions"][channel]
            continue
        if kind is str and (is_reused or not isinstance(version, str)):
            version = f"{as_text(number_of(version))}.{zlib.crc32(original['id'].encode()):010}"
        new[channel] = changed[channel] = plain(version)

    def convert(name: str, version: Version) -> Version:
        # LangGraph records the snapshots of delta channels under "{node}|{channel}".
        channel = name if name in old else name.partition("|")[2]
        return new[channel] if old.get(channel) == version else plain(version)

    return original if new == old else with_versions(original, convert), changed


def _value(checkpoint: Checkpoint, channel: str) -> object:
    return checkpoint["channel_values"].get(channel, "__missing__")


def _parent_id(found: CheckpointTuple) -> str | None:
    return get_checkpoint_id(found.parent_config) if found.parent_config else None


def _tasks(found: CheckpointTuple | None) -> dict[str, tuple[Writes, Writes]]:
    """Returns the results of each task, which are final, and its errors, interrupts and resume values."""
    tasks: dict[str, tuple[Writes, Writes]] = {}
    for task_id, channel, value in (found.pending_writes if found else None) or ():
        tasks.setdefault(task_id, ([], []))[channel in WRITES_IDX_MAP].append((channel, value))
    return tasks


def _missing_writes(original: CheckpointTuple, copy: CheckpointTuple | None) -> list[tuple[str, Writes]]:
    """Returns the writes that a copy lacks. A task that has advanced further in the target stays as it is."""
    copied = _tasks(copy)
    missing = []
    for task_id, groups in _tasks(original).items():
        present = copied.get(task_id, ([], []))
        if _advance(*present) <= _advance(*groups):
            missing += [(task_id, one) for one, other in zip(groups, present, strict=True) if not _has(other, one)]
    return missing


def _has(present: Writes, wanted: Writes) -> bool:
    return not wanted or same(*(sorted(one, key=lambda write: write[0]) for one in (present, wanted)))


def _advance(results: Writes, others: Writes) -> tuple[int, int, int]:
    resumes = sum(len(value) for channel, value in others if channel == RESUME and isinstance(value, list))
    return len(results), resumes, len(others)


def _difference(original: CheckpointTuple, copy: CheckpointTuple | None, existed: bool) -> str | None:
    if copy is None:
        return "is missing"
    if _parent_id(original) not in (None, _parent_id(copy)):
        return "has another parent"
    for channel, value in original.checkpoint["channel_values"].items():
        # Some savers repeat the snapshot of an unchanged delta channel in later checkpoints. Others omit it there.
        if existed and is_a(value, "_DeltaSnapshot") and channel not in copy.checkpoint["channel_values"]:
            continue
        if not same(value, _value(copy.checkpoint, channel)):
            return f"has another value of {channel!r}"
    return "lacks writes" if _missing_writes(original, copy) else None
