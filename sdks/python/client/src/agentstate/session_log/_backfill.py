"""Adds the sessions of earlier releases to lists and searches; see "Backfill" in sdks/session-log/FORMAT.md."""

from __future__ import annotations

import json
import logging
import re
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any

from ..async_client import AsyncClient
from ..client import Client
from ..errors import IntegrityError
from ..models import Query
from ._log import CHUNK, HEAD, SessionLog, SessionLogs
from ._objects import unchanged
from ._texts import Message, SessionStatus, segment, words_of

_Describe = Callable[[list[Any], SessionStatus], tuple[Sequence[Message], SessionStatus]]
# Oldest first, so that readers that ignore the tag `active_at` see these sessions in their original order.
_UNTYPED: Query = {"type": "object", "order": "commit_seq", "fields": []}


async def backfill_logs(
    client: Client | AsyncClient,
    namespace: str,
    *,
    framework: str,
    head_id: str,
    describe: _Describe,
    names: Iterable[str] = (),
) -> int:
    """Implements ``backfill_sessions`` of an adapter, and returns the number of sessions that it has changed.

    - ``head_id``: a regular expression for the ids of main heads. Its group is the segment of the session's name.
    - ``describe``: returns the messages and the status of a chunk, given its items and the status before it.
    - ``names``: the names of sessions whose heads lack one, and whose segments are digests.
    """
    logs, added = SessionLogs(client, namespace, framework=framework), 0
    known = {segment(name): name for name in names}
    # A listed session can begin with chunks of an earlier release.
    listed: Query = {"type": HEAD, "tags": {"framework": framework}, "fields": []}
    for query in (listed, _UNTYPED):
        async for head in logs.objects.scan(query):
            if match := re.fullmatch(head_id, head.id):
                name = known.get(match[1]) if match[1].startswith("~") else match[1]
                try:
                    added += await logs.transact(head.id.removesuffix("head"), partial(_add, describe, name))
                except (IntegrityError, ValueError, TypeError, LookupError, AttributeError, RecursionError) as error:
                    logging.getLogger("agentstate").warning("the backfill has skipped %s: %s", head.id, error)
    return added


async def _add(describe: _Describe, name: str | None, log: SessionLog) -> bool:
    # In format 2, a write could restart or remove a time to live.
    if (head := log.head) is None or head.body["format"] != 1 or not log.length:
        return False
    name = json.loads(head.body["name"]) if "name" in head.body else name
    if name is None:
        raise ValueError("only a digest of its id is stored; pass the id in session_ids")
    chunks = await log._objects.query({"prefix": log.id_of("chunk/"), "fields": []})
    ids = [log.id_of(f"chunk/{index}") for index in range(log.length)]
    unsearched = {one.id for one in chunks if one.type != CHUNK}.intersection(ids)
    if head.type == HEAD and not unsearched:
        return False
    status: SessionStatus = "idle"
    messages: list[Message] = []
    for id, text in zip(ids, await log.read(), strict=True):
        own, status = describe(json.loads(text), status)
        messages += own
        if id in unsearched:
            patch = {"type": CHUNK, "body": {"words": words_of(own) or None}}
            await log._write({"op": "check", **unchanged(head.id, head)}, {"op": "patch", "id": id, "patch": patch})
    if head.type != HEAD:
        tags = {**head.tags, "active_at": head.ts}
        await log.commit(None, name=name, messages=messages, status=status, fields=head.body, tags=tags)
    return True
