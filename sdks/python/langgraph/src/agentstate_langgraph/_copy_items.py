"""Copies items between two stores."""

import warnings
from collections.abc import Callable
from typing import NamedTuple

from langgraph.store.base import BaseStore, Item

from ._connection import THREADS
from ._copy_report import CopyError, reporter, same
from ._copy_sql import set_up
from ._copy_stores import Record, records_of, utc
from ._json import as_json


class CopiedItems(NamedTuple):
    """The result of ``copy_items``."""

    items: int = 0
    """The items that were read back from the target."""
    kept: int = 0
    """The items that were not copied, because the target has a newer value."""

    def __str__(self) -> str:
        return f"{self.items:,} items" + (f"; kept {self.kept:,} newer items of the target" if self.kept else "")


def copy_items(
    source: BaseStore,
    target: BaseStore,
    *,
    embed: bool = False,
    progress: Callable[[CopiedItems], object] | None = None,
) -> CopiedItems:
    """Copies all items with their dates, expiry and vectors, and reads each one back. After a failure, call it again.

    - ``embed``: computes new vectors with the target's model, instead of copying them.
    - ``progress``: receives the numbers so far. Default: a line on the terminal.

    Raises ``CopyError`` if the target returns other data than the source.
    """
    reader, writer = records_of(source), records_of(target)
    set_up(target)
    items = kept = 0
    with reporter(progress) as report:
        for record in reader.read():
            item = record.item
            if _has_expired(record):
                continue
            if embed and record.vectors:
                record = record._replace(vectors=None)
            if record.vectors and (dimensions := len(record.vectors[0])) != writer.index.get("dims", dimensions):
                raise CopyError(f"item {item.key!r} has {dimensions} dimensions, unlike the target; pass embed=True")
            if record.expires_at and not target.supports_ttl:
                warnings.warn(f"{type(target).__name__} has no expiry; its copies never expire", stacklevel=2)
            present = target.get(item.namespace, item.key, refresh_ttl=False)
            if present and utc(present.updated_at) > utc(item.updated_at) and not _same_value(item, present):
                kept += 1
            else:
                writer.write(record)
                if _same_value(item, target.get(item.namespace, item.key, refresh_ttl=False)):
                    items += 1
                elif not _has_expired(record):
                    raise CopyError(f"item {item.key!r} in {item.namespace!r} differs in the target; copy it again")
            report(CopiedItems(items, kept))
    return CopiedItems(items, kept)


async def acopy_items(
    source: BaseStore,
    target: BaseStore,
    *,
    embed: bool = False,
    progress: Callable[[CopiedItems], object] | None = None,
) -> CopiedItems:
    """Like ``copy_items``, also for asynchronous stores. It runs in a thread, which a cancellation doesn't stop."""
    return await THREADS.run(lambda: copy_items(source, target, embed=embed, progress=progress))


def _has_expired(record: Record) -> bool:
    minutes = record.minutes_left
    return minutes is not None and minutes <= 0


def _same_value(item: Item, copy: Item | None) -> bool:
    """Only the in-memory store keeps values that JSON lacks, such as tuples and dates."""
    if copy is None:
        return False
    return same(item.value, copy.value) or as_json(item.value, f"the value of item {item.key!r}") == copy.value
