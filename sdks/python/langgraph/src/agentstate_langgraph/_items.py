"""Writes, reads and deletes the objects of the store's items; see FORMAT.md of the TypeScript package."""

import json
import math
import secrets
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from agentstate import (
    AgentStateError,
    Fence,
    Filter,
    IntegrityError,
    NotFoundError,
    PreconditionFailedError,
    StoredObject,
)

from ._connection import Connection, result
from ._ids import ID_BYTES, item_prefix, part_prefix
from ._json import as_json, fits_a_body, json_bytes, json_text

ITEM = "langgraph.item"
_PACKED_FORMAT = 2
PACKED_TAGS = {"format": str(_PACKED_FORMAT)}
FIELDS = [
    *("format", "namespace", "key", "value", "outline", "upload", "parts", "objects"),
    *("created_at", "updated_at", "updated_seq", "ttl_seconds"),
]

# Each vector is stored with a copy of the item, for filters. All of them must fit into one request.
_REQUEST_BYTES = 1024 * 1024
_OPERATION_BYTES = 1_024
_BYTES_PER_DIMENSION = 24
_MAX_VECTORS = 100
# Fits into a request even at four bytes per character.
_PART_CHARACTERS = 131_072
_PARTS_PER_REFRESH = 4
_OUTLINE_BYTES = 4_096
_OMITTED_NAMES = 32


class Draft:
    """A new version of an item. It is packed if a body cannot hold it: its value is then stored as text, in parts."""

    def __init__(self, labels: Sequence[str], key: str, value: object) -> None:
        self.value: dict[str, Any] = as_json(value, f"the value of item {key!r}")
        self.labels, self.key = labels, key
        self.prefix = item_prefix(labels, key)
        self.body: dict[str, Any] = {"namespace": list(labels), "key": key, "value": self.value}
        self.is_packed = False

    def reserve_vectors(self, wanted: int, dimensions: int) -> int:
        """Chooses the form of the item, and returns the number of vectors that fit."""
        wanted = min(wanted, _MAX_VECTORS, 10 ** (ID_BYTES - len(self.prefix)))
        overhead = _OPERATION_BYTES + (dimensions * _BYTES_PER_DIMENSION if wanted else 0)
        plain = _REQUEST_BYTES // (json_bytes(self.body) + overhead) if fits_a_body(self.body) else 0
        if plain >= max(wanted, 1):
            return wanted
        outlined = {"format": _PACKED_FORMAT, "outline": json_text({**self.body, **_outline(self.value)})}
        packed = max(1, _REQUEST_BYTES // (json_bytes(outlined) + overhead))
        if packed > plain:
            self.body, self.is_packed = outlined, True
        return min(wanted, max(packed, plain))


def _outline(value: dict[str, Any]) -> dict[str, object]:
    """Returns the small fields, with which most filters can decide without reading the parts."""
    small, omitted, room = {}, [], _OUTLINE_BYTES
    for name, member in value.items():
        if (size := json_bytes([name, member])) <= room:
            small[name] = member
            room -= size
        else:
            omitted.append(name)
    is_short = len(omitted) <= _OMITTED_NAMES and json_bytes(omitted) <= _OUTLINE_BYTES
    return {"value": small, "omitted": omitted if is_short else None}


class Items:
    def __init__(self, connection: Connection, lease: Fence | None = None) -> None:
        self._connection = connection
        self._objects = connection.namespace if lease is None else connection.namespace.fenced_by(lease)

    async def put(self, draft: Draft, vectors: Sequence[list[float] | str], minutes: float | None) -> None:
        expiry = {} if minutes is None else {"ttl_seconds": max(1, math.ceil(minutes * 60))}
        body = {**draft.body, "objects": max(1, len(vectors))}
        parts = part_prefix(draft.labels, draft.key)
        shared: dict[str, object] = dict(expiry)
        checks, upload, started = [], None, time.monotonic()
        if draft.is_packed:
            body["upload"] = name = secrets.token_hex(8)
            upload = f"{parts}{name}-"
            body["parts"], first = await self._upload(upload, json_text(draft.value), expiry)
            shared["tags"] = PACKED_TAGS
            checks.append(first)
        puts = [
            {
                "op": "put",
                "id": f"{draft.prefix}{at}",
                "type": "langgraph.vector" if at else ITEM,
                "body": one,
                **shared,
            }
            for at, one in enumerate([{**body, "embedding": vector} for vector in vectors] or [body])
        ]
        try:
            stored = await result(self._objects.batch([*puts, *checks]))
        except PreconditionFailedError:
            if upload is None:
                raise
            if minutes is not None and time.monotonic() - started >= minutes * 60:
                # The parts have expired, and the item with them.
                return await self.delete(draft.labels, draft.key)
            # A write or deletion during the upload has removed the parts. It counts as the later one.
            return await self._delete_matching({"prefix": upload})
        if upload is None and stored.results[0].get("created_seq") == stored.commit_seq:
            return
        # The replaced item may have had parts, or more vectors. Reads already ignore them.
        found = await self._list(draft.prefix) + ([] if parts.startswith(draft.prefix) else await self._list(parts))
        old = [
            one for one in found if one.commit_seq < stored.commit_seq and not (upload and one.id.startswith(upload))
        ]
        for copy in old:
            if not copy.id.startswith(parts):
                with suppress(NotFoundError, PreconditionFailedError):
                    await result(self._objects.delete(copy.id, if_match=copy.commit_seq))
        unchanged = {"op": "check", "id": f"{draft.prefix}0", "if_match": stored.commit_seq}
        await self._delete_parts([one for one in old if one.id.startswith(parts)], unchanged)

    async def _upload(self, prefix: str, text: str, expiry: dict[str, int]) -> tuple[int, dict[str, object]]:
        """Returns the number of parts, and a check that the first one still exists."""
        commits: list[int] = []
        try:
            for start in range(0, len(text), _PART_CHARACTERS):
                body = {"text": text[start : start + _PART_CHARACTERS]}
                put = {"op": "put", "id": f"{prefix}{len(commits)}", "type": "langgraph.part", "body": body}
                commits.append((await result(self._objects.batch([{**put, **expiry}]))).commit_seq)
        except AgentStateError:
            if commits:
                with suppress(AgentStateError):
                    await self._delete_matching({"prefix": prefix})
            raise
        return len(commits), {"op": "check", "id": f"{prefix}0", "if_match": commits[0]}

    async def delete(self, labels: Sequence[str], key: str) -> None:
        prefix = item_prefix(labels, key)
        await self._delete_matching({"prefix": prefix, "id": {"lt": f"{prefix}p"}})
        absent = {"op": "check", "id": f"{prefix}0", "if_none_match": "*"}
        await self._delete_parts(await self._list(part_prefix(labels, key)), absent)

    async def _delete_parts(self, parts: Sequence[StoredObject], unchanged: Mapping[str, Any]) -> None:
        """Stops when the item changes, because the parts may then be its own. Its writer removes the rest."""
        with suppress(PreconditionFailedError):
            for part in parts:
                with suppress(NotFoundError):
                    await result(self._objects.batch([unchanged, {"op": "delete", "id": part.id}]))

    async def _delete_matching(self, filter: Filter) -> None:
        while (await result(self._objects.delete_matching(filter))).more:
            pass

    async def _list(self, prefix: str) -> list[StoredObject]:
        return await self._connection.query({"prefix": prefix, "fields": []})

    async def load(self, stored: StoredObject | None) -> tuple[StoredObject, dict[str, Any]] | None:
        """Returns an item with its namespace, key and value, or its successor if it is replaced during the read."""
        while stored is not None:
            item = outline_of(stored)
            if "upload" not in stored.body:
                return stored, item
            parts = await self._connection.get(_part_ids(stored))
            if all(parts):
                value = json.loads("".join(part.body["text"] for part in parts if part))
                return stored, {"namespace": item["namespace"], "key": item["key"], "value": value}
            [current] = await self._connection.get([stored.id])
            if current and current.body.get("upload") == stored.body["upload"]:
                # Parts are older than their item, so they expire first.
                if current.ttl_seconds:
                    return None
                raise IntegrityError(f"a part of item {stored.id} is missing; put or delete the item")
            stored = current
        return None

    async def refresh(self, stored: StoredObject) -> None:
        """Restarts the time to live, unless the item has changed."""
        put_at, position = version_of(stored)
        # A copied item starts with the rest of its time, and has the whole time to live in its body.
        expiry = {"ttl_seconds": stored.body["ttl_seconds"]} if "ttl_seconds" in stored.body else {}
        patch = {"op": "patch", "patch": {"body": {"updated_at": put_at, "updated_seq": position}, **expiry}}
        parts = _part_ids(stored) if "upload" in stored.body else []
        with suppress(NotFoundError, PreconditionFailedError):
            for start in range(0, len(parts), _PARTS_PER_REFRESH):
                unchanged = {"op": "check", "id": stored.id, "if_match": stored.commit_seq}
                patches = [{"id": id, **patch} for id in parts[start : start + _PARTS_PER_REFRESH]]
                await result(self._objects.batch([unchanged, *patches]))
            ids = [item_id(stored, at) for at in range(stored.body["objects"])]
            await result(self._objects.batch([{"id": id, "if_match": stored.commit_seq, **patch} for id in ids]))


def outline_of(stored: StoredObject) -> dict[str, Any]:
    """Returns the namespace, key and value. A packed item lacks the ``omitted`` fields, or any if that is ``None``."""
    format = stored.body.get("format")
    if format not in (None, _PACKED_FORMAT):
        raise ValueError(f"item {stored.id} has format {format}; upgrade agentstate-langgraph")
    outline: dict[str, Any] = json.loads(stored.body["outline"]) if format else stored.body
    return outline


def item_id(stored: StoredObject, number: int = 0) -> str:
    return f"{stored.id.rpartition(':')[0]}:{number}"


def version_of(stored: StoredObject) -> tuple[str, int]:
    """Returns the time and commit position of the last put. Restarting the time to live keeps them in the body."""
    return stored.body.get("updated_at", stored.ts), stored.body.get("updated_seq", stored.commit_seq)


def _part_ids(stored: StoredObject) -> list[str]:
    item = outline_of(stored)
    prefix = f"{part_prefix(item['namespace'], item['key'])}{stored.body['upload']}-"
    return [f"{prefix}{at}" for at in range(stored.body["parts"])]
