"""Writes the objects of threads. Their content is compressed; large content goes to a stream."""

import zlib
from binascii import a2b_base64, b2a_base64
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import quote
from uuid import uuid4

from agentstate import (
    AsyncRunContext,
    Fence,
    FenceStaleError,
    LeaseLostError,
    NotFoundError,
    PreconditionFailedError,
    RunContext,
)

from ._connection import Connection, items, result
from ._ids import stream_prefix, thread_prefix
from ._ownership import Ownership, StaleWriteOwnerError

# Leaves room below the server's default request limit of 1 MiB.
_INLINE_BYTES = 256 * 1024
# The server accepts 128. The rest is for the summary and for checks.
BATCH_OPERATIONS = 124
STREAM = "langgraph.stream"
CONFLICTS = (NotFoundError, PreconditionFailedError)
"""The errors of a write to an object that another client has changed or deleted."""
_COMPRESSION_LEVEL = 1

Operation = dict[str, Any]
Streams = dict[str, bytes]


def pack(content: bytes, streams: Streams) -> dict[str, str]:
    """Returns the fields of a body for this content. Adds large content to ``streams``."""
    # Setting up the full window and hash table takes longer than compressing a message.
    window_bits = min(max(len(content).bit_length(), 10), zlib.MAX_WBITS)
    compressor = zlib.compressobj(_COMPRESSION_LEVEL, zlib.DEFLATED, window_bits, window_bits - 7)
    packed = compressor.compress(content) + compressor.flush()
    if len(packed) <= _INLINE_BYTES:
        return {"data": b2a_base64(packed, newline=False).decode()}
    id = str(uuid4())
    streams[id] = packed
    return {"stream": id}


def stream_markers(thread_id: str, streams: Streams) -> list[Operation]:
    """With these objects, deleting the thread also finds the streams of an interrupted upload."""
    return [{"op": "put", "id": stream_prefix(thread_id) + id, "type": STREAM} for id in streams]


class ThreadObjects:
    def __init__(
        self,
        connection: Connection,
        ownership: Ownership | None = None,
        *,
        fence: Fence | None = None,
        run: RunContext | AsyncRunContext | None = None,
    ) -> None:
        """Without ``ownership``, the writes to all threads need ``fence``. ``run`` is that of a bound checkpointer."""
        self.connection = connection
        self.ownership = ownership
        self.fence = fence
        self.run = run
        self._namespace = connection.namespace
        self._path = f"/v1/{quote(connection.namespace.name, safe='')}"

    async def unpack(self, body: Mapping[str, Any]) -> bytes:
        if "data" in body:
            return zlib.decompress(a2b_base64(body["data"]))
        return zlib.decompress(b"".join(await items(self._namespace.stream(body["stream"]).read(live=False))))

    async def write(self, thread_id: str, operations: Sequence[Operation]) -> int:
        """Returns the commit position. No earlier write that was cancelled or has failed is applied after this one."""
        self.connection.min_seq = None
        writer, prefix = self.connection.writer, thread_prefix(thread_id)
        try:
            lease = await self.ownership.lease_for(thread_id) if self.ownership else self.fence
            await writer.settle(prefix)
            return await writer.batch(prefix, operations, lease, is_checked=True)
        except (FenceStaleError, LeaseLostError) as error:
            raise StaleWriteOwnerError(thread_id) from error

    async def check_ownership(self, thread_id: str) -> None:
        await self.write(thread_id, [{"op": "check", "id": thread_prefix(thread_id), "if_none_match": "*"}])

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

    async def delete_stream(self, thread_id: str, id: str, object_id: str, commit_seq: int = 0) -> None:
        """Deletes a stream that no object uses, and its marker, if an object has a version. 0 means its absence.

        A rewind that restores the user of the stream must change that object. A later rewind finds no stream, and
        skips the thread.
        """
        condition = {"stream-if-object": quote(object_id, safe=""), "stream-if-object-seq": str(commit_seq)}
        headers = {**condition, "idempotency-key": uuid4().hex}
        with suppress(*CONFLICTS):
            with suppress(NotFoundError):
                await result(self.connection.client.request("DELETE", f"{self._path}/streams/{id}", headers=headers))
            await self.write(thread_id, [{"op": "delete", "id": stream_prefix(thread_id) + id}])

    async def drop_stream(self, id: str) -> None:
        """Deletes only the stream."""
        with suppress(NotFoundError):
            await result(self._namespace.stream(id).delete())
