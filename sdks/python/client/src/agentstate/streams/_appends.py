"""The appends of one writer, without I/O. Both clients share them."""

from __future__ import annotations

import threading
from concurrent.futures import Future
from typing import Any, NamedTuple

from .._answers import Request
from .._calls import random_name
from .._input.unicode import ends_inside_character, well_formed
from ..errors import PayloadTooLargeError
from ._content import content_kind, encoded

# The size of a request, within the default limit of the server.
_MAX_REQUEST_BYTES = 1024 * 1024
# The size of the parts into which large data is divided. Requests combine them.
_PART_BYTES = 64 * 1024
# The limits of the data that ``append_all`` reads ahead of the server.
_MAX_QUEUED_BYTES = 2 * _MAX_REQUEST_BYTES
_MAX_QUEUED_APPENDS = 10_000


class _Append(NamedTuple):
    data: bytes
    is_last: bool
    """Closes the stream after the data."""
    held_before: str
    """The half of a character that was held before this append."""
    done: Future[None]


class Appends:
    """Keeps the appends of one writer in order, and combines those that wait for a request in the next one.

    The server recognizes a repeated request by its epoch and sequence number.
    """

    def __init__(self, path: str, content_type: str, fence: dict[str, str]) -> None:
        self._fence = fence
        self._path = path
        self._content_type = content_type
        self._kind = content_kind(content_type)
        self._producer = random_name()
        self._seq = 0
        self._queue: list[_Append] = []
        self._queued_bytes = 0
        self._sent = 0
        """The number of appends in the current request."""
        self._max_request_bytes = _MAX_REQUEST_BYTES
        self._last_error: BaseException | None = None
        self._held = ""
        """The first half of a character, at the end of the last text. It is sent with the next append."""
        self._lock = threading.Lock()
        self.epoch = 0
        """Changes after each failure."""

    def add(self, data: Any, is_last: bool = False) -> Future[None]:
        """Queues data. Its future ends once the data, and all data before it, is durable."""
        return self._add(encoded(data, self._kind), is_last)

    def close(self) -> Future[None]:
        """Queues the end of the stream."""
        return self._add(b"", True)

    def _add(self, content: bytes | str, is_last: bool) -> Future[None]:
        start = 0
        with self._lock:
            held_before = self._held
            data = self._bytes_of(content, is_last)
            while self._kind != "json" and len(data) - start > _PART_BYTES:
                self._enqueue(data[start : start + _PART_BYTES], False, held_before)
                held_before = ""
                start += _PART_BYTES
            return self._enqueue(data[start:], is_last, held_before)

    def _bytes_of(self, content: bytes | str, is_last: bool) -> bytes:
        """A half of a character that never gets its other half becomes U+FFFD."""
        text, self._held = self._held, ""
        if isinstance(content, bytes):
            return well_formed(text).encode() + content
        text += content
        if not is_last and ends_inside_character(text):
            text, self._held = text[:-1], text[-1]
        return well_formed(text).encode()

    def _enqueue(self, data: bytes, is_last: bool, held_before: str) -> Future[None]:
        if self._queue and not data and not is_last:
            return self._queue[-1].done
        done: Future[None] = Future()
        # A caller that no longer waits must not cancel an append that is being sent.
        done.set_running_or_notify_cancel()
        if data or is_last:
            self._queue.append(_Append(data, is_last, held_before, done))
            self._queued_bytes += len(data)
        else:
            done.set_result(None)
        return done

    def raise_if_failed(self, epoch: int) -> None:
        """Raises the error of an append that has failed since an epoch."""
        if self.epoch != epoch and self._last_error is not None:
            raise self._last_error

    def blocker(self) -> Future[None] | None:
        """Returns the append to wait for if too many are queued."""
        with self._lock:
            is_full = self._queued_bytes > _MAX_QUEUED_BYTES or len(self._queue) > _MAX_QUEUED_APPENDS
            return self._queue[0].done if is_full else None

    def next_request(self) -> Request | None:
        """Returns a request with the first appends that fit into it; ``None`` if there are none."""
        with self._lock:
            size = 1
            self._sent = 0
            for append in self._queue:
                size += len(append.data) + 1
                if size > self._max_request_bytes and self._sent > 0:
                    break
                self._sent += 1
                if append.is_last:
                    break
            return self._request(self._queue[: self._sent]) if self._sent > 0 else None

    def _request(self, batch: list[_Append]) -> Request:
        headers = {**self._fence, "stream-closed": "true"} if batch[-1].is_last else {**self._fence}
        parts = [append.data for append in batch if append.data]
        if not parts:
            # The request only closes the stream, which can be repeated.
            return Request("POST", self._path, headers)
        headers["content-type"] = self._content_type
        headers["producer-id"] = self._producer
        headers["producer-epoch"] = str(self.epoch)
        headers["producer-seq"] = str(self._seq)
        content = b"[" + b",".join(parts) + b"]" if self._kind == "json" else b"".join(parts)
        return Request("POST", self._path, headers, content, op="append")

    def succeeded(self) -> None:
        """Records that the current request has succeeded."""
        with self._lock:
            done = self._dequeue(self._sent)
            # A request that only closes the stream has no sequence number.
            if any(append.data for append in done):
                self._seq += 1
        for append in done:
            append.done.set_result(None)

    def failed(self, error: BaseException) -> None:
        """Fails everything that waits, so that the stream has no unreported gap.

        The outcome of the request may be unknown. With the next epoch, the server refuses it if it is still on its way.
        """
        limit = error.problem.get("limit_bytes") if isinstance(error, PayloadTooLargeError) else None
        with self._lock:
            if limit is not None and limit < self._max_request_bytes and self._sent > 1:
                self._max_request_bytes = limit
                return
            self._last_error = error
            # The program may repeat the appends.
            self._held = self._queue[0].held_before if self._queue else ""
            self.epoch += 1
            self._seq = 0
            waiting = self._dequeue(len(self._queue))
        for append in waiting:
            append.done.set_exception(error)

    def _dequeue(self, count: int) -> list[_Append]:
        removed = self._queue[:count]
        del self._queue[:count]
        self._queued_bytes -= sum(len(append.data) for append in removed)
        return removed
