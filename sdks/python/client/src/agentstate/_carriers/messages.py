"""HTTP/1.1 messages without I/O: the bytes of a request, and a reader of its response on top of llhttp."""

from __future__ import annotations

import re
import zlib
from functools import lru_cache
from string import ascii_letters, ascii_lowercase, digits
from urllib.parse import urlsplit

import httptools

from .._answers import MAX_PROBLEM_BYTES, Answer, size_error

# The most bytes of headers, trailers or chunk extensions in a row.
_MAX_FRAMING_BYTES = 512 * 1024
_PLAIN_URL = re.compile(r"https?://(?:[\w.-]+|\[[\da-fA-F:.]+\])(?::\d+)?(?:/[\w~-][\w.~-]*)*", re.ASCII)
_PATH_BYTES = f"{ascii_letters}{digits}_.~%:@!$&'()*+,;=-/?".encode()
_DOT_SEGMENT = re.compile(r"[^?]*/\.\.?(?:[/?]|$)")
_NAME_CHARACTERS = f"{ascii_lowercase}{digits}-"
_OWN_HEADERS = frozenset(
    {"accept-encoding", "connection", "content-length", "expect", "host", "transfer-encoding", "upgrade", "user-agent"}
)
_METHODS_WITH_CONTENT = frozenset({"PATCH", "POST", "PUT"})
_METHODS = _METHODS_WITH_CONTENT | {"DELETE", "GET", "HEAD"}


class InvalidResponse(OSError):
    """The response is incomplete, or is not HTTP. Its connection can't be used again."""


class Origin:
    """An endpoint that the SDK connects to without httpx2."""

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self.is_secure = parts.scheme == "https"
        self.host = parts.hostname or ""
        self.port = parts.port or (443 if self.is_secure else 80)
        self.is_busy_node = False
        """Whether a connection has carried many requests, and the responses come from a node."""
        self.no_channels_until = float("inf") if parts.path else 0.0
        self._prefix = parts.path
        host = parts.netloc.lower().removesuffix(":443" if self.is_secure else ":80")
        self._headers = f"host: {host}\r\nuser-agent: agentstate-python\r\naccept-encoding: gzip\r\n"

    @staticmethod
    def is_plain(url: str) -> bool:
        """Whether the URL needs neither escapes nor IDNA."""
        return _PLAIN_URL.fullmatch(url) is not None

    def probe(self, address: tuple[str, int]) -> bytes:
        """Returns the request with which a node confirms that it sees this address, so no gateway is in between."""
        host, port = address[:2]
        return f"HEAD /health HTTP/1.1\r\nx-agentstate-client: {host} {port}\r\n{self._headers}\r\n".encode()

    def encode(self, method: str, path: str, headers: dict[str, str], content: bytes | None) -> bytes | None:
        """Returns the bytes of a request, or ``None`` if any part of it has to be escaped, merged or rejected."""
        if method not in _METHODS or not _is_plain_path(path) or not has_plain_headers(headers):
            return None
        head = f"{method} {self._prefix}{path} HTTP/1.1\r\n"
        for name, value in headers.items():
            head += name + ": " + value + "\r\n"
        if content is None:
            length = "content-length: 0\r\n" if method in _METHODS_WITH_CONTENT else ""
            return f"{head}{self._headers}{length}\r\n".encode()
        if not isinstance(content, bytes):
            return None
        return f"{head}{self._headers}content-length: {len(content)}\r\n\r\n".encode() + content


def has_plain_headers(headers: dict[str, str]) -> bool:
    """Whether no header has to be escaped, merged or rejected."""
    try:
        values = "".join(headers.values())
    except TypeError:
        return False
    if not (values.isprintable() and _are_plain_names(*headers)):
        return False
    # The space is the only printable whitespace.
    return " " not in values or all(value == value.strip() for value in headers.values())


def _is_plain_path(path: str) -> bool:
    if path[:1] != "/" or not path.isascii() or path.encode().translate(None, _PATH_BYTES):
        return False
    return "/." not in path or _DOT_SEGMENT.match(path) is None


@lru_cache(maxsize=256)
def _are_plain_names(*names: object) -> bool:
    return all(
        isinstance(name, str) and name != "" and not name.strip(_NAME_CHARACTERS) and name not in _OWN_HEADERS
        for name in names
    )


class ResponseReader:
    """Reads one response. The parser calls the methods ``on_…``."""

    is_reusable = False
    """Whether the connection can carry another request."""
    _status = 0
    _size = 0
    _framing_bytes = 0
    _keeps_alive = False
    _is_complete = False

    def __init__(self, method: str, limit: int) -> None:
        self._is_head = method == "HEAD"
        self._limit = limit
        self._parser = httptools.HttpResponseParser(self)
        self._headers: dict[str, str] = {}
        self._chunks: list[bytes] = []

    def feed(self, data: bytes) -> Answer | None:
        """Takes received bytes, or none at the end of the connection. Returns the response once it is complete."""
        if not data:
            is_framed = "content-length" in self._headers or "transfer-encoding" in self._headers
            if is_framed or self._status == 0:
                raise InvalidResponse("the connection was closed before the response was complete")
            return self._response()
        self._framing_bytes += len(data)
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            if not self._is_complete:
                raise InvalidResponse(f"invalid HTTP response: {error}") from None
            self._keeps_alive = False
        if self._is_complete or self._size > self._limit:
            self.is_reusable = self._is_complete and self._keeps_alive
            return self._response()
        if self._framing_bytes > _MAX_FRAMING_BYTES:
            raise InvalidResponse("the headers of the response are too long")
        return None

    @property
    def head_of_success(self) -> Answer | None:
        """A response with a 2xx status and without its body, once its headers are complete."""
        return Answer(self._status, self._headers, b"") if 200 <= self._status < 300 else None

    def take_body(self) -> bytes:
        """Removes and returns the body so far. It is not decompressed."""
        chunks, self._chunks, self._size = self._chunks, [], 0
        return b"".join(chunks)

    def on_message_begin(self) -> None:
        if self._is_complete:
            raise InvalidResponse("a second response to one request")

    def on_header(self, name: bytes, value: bytes) -> None:
        key, text = name.decode().lower(), value.decode("utf-8", "replace").rstrip(" \t")
        headers = self._headers
        headers[key] = f"{headers[key]}, {text}" if key in headers else text

    def on_headers_complete(self) -> None:
        status = self._parser.get_status_code()
        if status < 200:
            self._headers = {}
            return
        self._status = status
        self._keeps_alive = self._parser.should_keep_alive()
        self._is_complete = self._is_head
        if status >= 300:
            self._limit = MAX_PROBLEM_BYTES

    def on_body(self, chunk: bytes) -> None:
        if self._is_complete:
            raise InvalidResponse("a body in the response to HEAD")
        self._chunks.append(chunk)
        self._size += len(chunk)
        self._framing_bytes = 0

    def on_message_complete(self) -> None:
        self._is_complete = self._status != 0

    def _response(self) -> Answer:
        # The parser refers to this reader. Without the cycle, the chunks are freed at once.
        del self._parser
        content = b"".join(self._chunks)
        if "content-encoding" in self._headers and 0 < len(content) <= self._limit:
            content = _decompressed(content, self._headers["content-encoding"], self._limit + 1)
        if len(content) <= self._limit:
            return Answer(self._status, self._headers, content)
        if self._status < 300:
            raise size_error(self._limit)
        return Answer(self._status, self._headers, b"")


def _decompressed(content: bytes, encoding: str, max_bytes: int) -> bytes:
    if encoding.lower() not in ("gzip", "deflate"):
        return content
    # The first format is gzip or zlib. Some servers send `deflate` without the header of zlib.
    for window_bits in (zlib.MAX_WBITS | 32, -zlib.MAX_WBITS):
        decompressor = zlib.decompressobj(window_bits)
        try:
            plain = decompressor.decompress(content, int(min(max_bytes, 2**62)))
        except zlib.error:
            continue
        if decompressor.eof or len(plain) >= max_bytes:
            return plain
    raise InvalidResponse("the compressed response is corrupt")
