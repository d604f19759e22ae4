"""Goal: the fast paths for compression, ids and versions store data that other releases and languages can read."""

import hashlib
import pickle
import random
import sys
import zlib
from base64 import urlsafe_b64encode

import pytest
from agentstate_langgraph import _compression, _ids
from agentstate_langgraph._versions import next_version, storable
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer

CONTENTS = [b"", b"a", b"word " * 100_000, random.Random(1).randbytes(300_000)]


@pytest.mark.parametrize("has_isal", [True, False])
@pytest.mark.parametrize("content", CONTENTS, ids=len)
def test_content_has_the_format_of_zlib(content, has_isal, monkeypatch):
    if not has_isal:
        monkeypatch.setitem(sys.modules, "isal", None)
    compress, decompress = _compression._fastest()
    assert (compress is _compression._compress_with_zlib) != has_isal
    # Renewing a stream appends a zero byte.
    assert zlib.decompress(compress(content) + b"\0") == content
    for stored in (compress(content), zlib.compress(content, 9), _compression._compress_with_zlib(content)):
        assert decompress(stored) == decompress(stored + b"\0") == content
        with pytest.raises(Exception, match="truncated"):
            decompress(stored[:-1])


def test_a_digest_is_base64url():
    for content in (bytes([number]) for number in range(100)):
        assert _ids.digest(content) == urlsafe_b64encode(hashlib.sha256(content).digest())[:22].decode()


def test_a_segment_is_escaped_like_any_other_name():
    for name in ["", "a" * 100, "a" * 101, "a\n", 7, *(f"a{chr(code)}" for code in range(300))]:
        assert _ids.segment(name) == _ids._escape(name)


def test_stored_versions_are_plain_integers():
    version, serde = next_version(None), JsonPlusSerializer()
    checkpoint = {**empty_checkpoint(), "channel_versions": {"a": version}, "versions_seen": {"n": {"a": version}}}
    plain = storable(checkpoint, is_msgpack=False)
    assert b"agentstate" not in pickle.dumps(plain)
    assert serde.dumps_typed(storable(checkpoint, is_msgpack=True)) == serde.dumps_typed(plain)
