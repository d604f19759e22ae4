"""Writes the objects of threads. Their content is compressed; large content goes to a stream."""

from binascii import a2b_base64, b2a_base64
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import quote
from uuid import uuid4

from agentstate import FenceStaleError, LeaseLostError, NotFoundError, PreconditionFailedError
from agentstate._answers import Request
from agentstate._calls import random_name
from pydantic_core import to_json

from ._compression import compress, decompress
from ._connection import Connection, items, result
from ._ids import stream_prefix, thread_prefix
from ._ownership import Ownership, StaleWriteOwnerError

# Leaves room below the server's default request limit of 1 MiB.
_INLINE_BYTES = 256 * 1024
# The server accepts 128. The rest is for the head and for checks.
BATCH_OPERATIONS = 124
STREAM = "langgraph.stream"
CONFLICTS = (NotFoundError, PreconditionFailedError)
"""The errors of a write to an object that another client has changed or deleted."""
_WRITE_HEADERS = {"prefer": "return=minimal", "x-actor": "langgraph"}

Operation = dict[str, Any]
Streams = dict[str, bytes]


def pack(content: bytes, streams: Streams) -> dict[str, str]:
    """Returns the fields of a body for this content. Adds large content to ``streams``."""
    packed = compress(content)
    if len(packed) <= _INLINE_BYTES:
        return {"data": b2a_base64(packed, newline=False).decode()}
    id = str(uuid4())
    streams[id] = packed
    return {"stream": id}


def encode(operations: Sequence[Operation]) -> bytes:
    """Returns the JSON of operations, separated by commas."""
    return to_json(operations)[1:-1]


def stream_markers(thread_id: str, streams: Streams) -> list[Operation]:
    """With these objects, deleting the thread also finds the streams of an interrupted upload."""
    return [{"op": "put", "id": stream_prefix(thread_id) + id, "type": STREAM} for id in streams]


class ThreadObjects:
    def __init__(self, connection: Connection, ownership: Ownership | None = None) -> None:
        self.connection = connection
        self.ownership = ownership
        self._namespace = connection.namespace
        self._path = f"/v1/{quote(connection.namespace.name, safe='')}"

    async def unpack(self, body: Mapping[str, Any]) -> bytes:
        if "data" in body:
            return decompress(a2b_base64(body["data"]))
        return decompress(b"".join(await items(self._namespace.stream(body["stream"]).read(live=False))))

    async def write(self, thread_id: str, operations: Sequence[Operation], encoded: Sequence[bytes] = ()) -> int:
        """Applies a batch that begins with the ``encoded`` operations, and returns its commit position.

        A plain request, because ``batch`` receives all stored objects again, and cannot name a default author.
        """
        headers = {"content-type": "application/json", "idempotency-key": random_name(), **_WRITE_HEADERS}
        content = b'{"ops":[%b]}' % b",".join(filter(None, [*encoded, encode(operations)]))
        try:
            if self.ownership:
                headers.update(await self.ownership.headers(thread_id))
            request = Request("POST", f"{self._path}/batch", headers, content, fits_channel=True)
            return (await self.connection.send(thread_prefix(thread_id), request)).position or 0
        except (FenceStaleError, LeaseLostError) as error:
            raise StaleWriteOwnerError(thread_id) from error

    async def upload(self, streams: Streams, ttl_seconds: int | None) -> None:
        options: Any = {"ttl_seconds": ttl_seconds} if ttl_seconds else {}
        for id, content in streams.items():
            stream = self._namespace.stream(id)
            created: object = stream.create(content_type="application/octet-stream", **options)
            await result(created)
            await result(stream.append_all([content]))

    async def renew_stream(self, id: str) -> None:
        """Appends a byte, which zlib ignores. A read would also restart the time to live, but not durably."""
        headers = {"content-type": "application/octet-stream", "idempotency-key": uuid4().hex}
        await result(
            self.connection.client.request("POST", f"{self._path}/streams/{id}", content=b"\0", headers=headers)
        )

    async def delete_stream(self, thread_id: str, id: str) -> None:
        with suppress(NotFoundError):
            await result(self._namespace.stream(id).delete())
        with suppress(NotFoundError):
            await self.write(thread_id, [{"op": "delete", "id": stream_prefix(thread_id) + id}])
