"""Goal: the fast paths for ids and versions store data that other releases and languages can read."""

import hashlib
import pickle
from base64 import urlsafe_b64encode

from agentstate_langgraph import _ids
from agentstate_langgraph._versions import next_version, storable
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer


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
