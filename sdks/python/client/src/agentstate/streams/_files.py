"""Files in streams: their length and digest, and downloads that can be continued. Both clients share them."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import BinaryIO, NamedTuple, Union

from ..errors import ConfigurationError, ConflictError, IntegrityError
from ..models import StreamInfo
from ._content import content_kind

FileSource = Union[str, "os.PathLike[str]", BinaryIO]
"""A path, or a file that was opened in binary mode."""

_CHUNK_BYTES = 256 * 1024
_CHECKS = re.compile(r"; size=(\d+); sha256=([0-9a-f]{64})$")
# The offset in a stream of bytes contains the position (docs/reference/streams.md).
_OFFSET_START = "0000000000000000_"


@contextmanager
def opened(source: FileSource) -> Iterator[BinaryIO]:
    """Opens a path for reading. The caller closes a file that it has opened."""
    if isinstance(source, (str, os.PathLike)):
        with open(source, "rb") as file:
            yield file
    else:
        yield source


def chunks_of(file: BinaryIO, start: int) -> Iterator[bytes]:
    """Yields the content of a file from a position on."""
    file.seek(start)
    while chunk := file.read(_CHUNK_BYTES):
        yield chunk


class FileChecks(NamedTuple):
    """The length and digest of a file. The content type carries them, so they can't be lost."""

    size: int
    sha256: str

    @classmethod
    def of(cls, file: BinaryIO) -> FileChecks:
        """Reads a whole file."""
        digest = hashlib.sha256()
        size = 0
        for chunk in chunks_of(file, 0):
            digest.update(chunk)
            size += len(chunk)
        return cls(size, digest.hexdigest())

    @classmethod
    def parse(cls, content_type: str) -> FileChecks | None:
        """Returns the length and digest of a stored file. Other streams have none."""
        found = _CHECKS.search(content_type)
        return found and cls(int(found[1]), found[2])

    def content_type(self, plain: str) -> str:
        """Adds the length and digest to a content type."""
        if content_kind(plain) == "json":
            raise ConfigurationError("a file cannot be stored as application/json, which would change its bytes")
        return f"{plain}; size={self.size}; sha256={self.sha256}"


def upload_start(id: str, content_type: str, stored: StreamInfo) -> int | None:
    """Returns the position at which an upload continues; ``None`` if the file is complete."""
    if stored.content_type != content_type:
        detail = f"stream {id!r} has other content; delete it first"
        raise ConflictError({"status": 409, "code": "conflict", "detail": detail})
    return None if stored.closed else _position_of(stored.offset)


def check_end(id: str, checks: FileChecks, stored: StreamInfo) -> None:
    """Checks the length of a stored file."""
    if _position_of(stored.offset) != checks.size:
        raise _integrity_error(id, _position_of(stored.offset), checks.size)


class Download:
    """Receives the content of a file, and checks it at the end.

    The content for a path is first written next to it, into a file whose name contains the digest. A later download of
    the same content continues with it.
    """

    def __init__(self, id: str, checks: FileChecks | None, target: FileSource) -> None:
        self._id = id
        self._checks = checks
        self._path = None if not isinstance(target, (str, os.PathLike)) else os.fspath(target)
        self._part = f"{self._path}.{checks.sha256[:16] if checks else 'new'}.part"
        self._digest = hashlib.sha256()
        self._received = 0
        if isinstance(target, (str, os.PathLike)):
            self._file: BinaryIO = open(self._part, "ab+" if checks else "wb+")
            for chunk in chunks_of(self._file, 0):
                self._count(chunk)
        else:
            self._file = target

    @property
    def offset(self) -> str:
        """The offset of the first missing byte."""
        return f"{_OFFSET_START}{self._received:016}"

    def write(self, chunk: bytes) -> None:
        """Adds received content."""
        self._count(chunk)
        self._file.write(chunk)

    def _count(self, chunk: bytes) -> None:
        self._digest.update(chunk)
        self._received += len(chunk)

    def __enter__(self) -> Download:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Checks a complete download, and moves it to its path."""
        checks = self._checks
        if error is None and checks is not None and checks != (self._received, self._digest.hexdigest()):
            error = _integrity_error(self._id, self._received, checks.size)
        if self._path is not None:
            if error is None:
                self._file.flush()
                os.fsync(self._file.fileno())
            self._file.close()
            if error is None:
                os.replace(self._part, self._path)
            elif isinstance(error, IntegrityError):
                os.unlink(self._part)  # It is no use for the next attempt.
        if isinstance(error, IntegrityError):
            raise error


def _integrity_error(id: str, stored: int, size: int) -> IntegrityError:
    if stored < size:
        return IntegrityError(f"file {id!r} is incomplete: {stored} of {size} bytes; store it again")
    return IntegrityError(f"file {id!r} has other bytes than the original; delete it and store it again")


def _position_of(offset: str) -> int:
    return int(offset[len(_OFFSET_START) :])
