"""Goal: missing values, cut text and old programs have no silent effects. Method: both clients against a real node."""

import uuid
from itertools import islice

import pytest
from blocking import either
from nodes import until
from pydantic import BaseModel

import agentstate

HIGH, LOW = "\ud83c", "\udf89"


class Note(BaseModel):
    text: object


@pytest.fixture(params=["Client", "AsyncClient"])
def notes(url, request):
    with either(request.param, url, token=False) as client:
        namespace = client.namespace(uuid.uuid4().hex)
        namespace.put({"id": "a", "type": "note", "body": {"user": "ada", "text": "hello"}})
        yield namespace


@pytest.mark.parametrize(
    "filter",
    [{"type": "note", "prefix": None}, {"type": None}, {"tags": None}, {"where": None}],
    ids=str,
)
def test_only_plain_reads_accept_a_field_that_is_none(notes, filter):
    calls = [
        lambda: notes.delete_matching(filter),
        lambda: notes.erase(filter),
        lambda: notes.claim(filter=filter),
        lambda: notes.work(None, filter=filter),
        lambda: notes.search("hello", filter=filter),
    ]
    for call in calls:
        with pytest.raises(agentstate.ConfigurationError, match="is None; set or omit it"):
            call()
    assert len(notes.query(filter).all()) == notes.count(filter) == 1
    with notes.watch(initial=True, **filter) as watch:
        assert next(iter(watch)).id == "a"


def test_other_missing_conditions_are_refused(notes):
    calls = [
        lambda: notes.claim(filter=None),
        lambda: notes.delete_matching({"type": "note", "id": {"lt": None}}),
        lambda: notes.delete("a", if_match=None),
        lambda: notes.put({"id": "a"}, if_match=None),
        lambda: notes.patch("a", {"body": None}, lease=None),
        lambda: notes.query({"tags": {"user": None}}).all(),
        lambda: notes.watch(tags={"user": None}),
        lambda: notes.batch([{"op": "delete", "id": "a", "if_match": None}]),
    ]
    for call in calls:
        with pytest.raises(agentstate.ConfigurationError, match="is None; set or omit it"):
            call()


def test_omitted_arguments_of_reads_and_none_in_where_are_accepted(notes):
    notes.put({"id": "b", "body": {"user": None}}, if_match=None, if_none_match="*")
    assert len(notes.list(prefix=None).all()) == notes.count(None) == 2
    assert notes.prefixes(prefix=None).all() == ["a", "b"]
    notes.batch([{"op": "patch", "id": "b", "patch": {}, "if_match": None}])
    assert len(notes.search("hello", filter=None)) == 1
    assert [one.id for one in notes.query({"where": {"$.user": None}}).all()] == ["b"]


def test_half_of_a_character_is_replaced_in_bodies_and_tags_and_refused_in_ids(notes):
    text, repaired = f"{HIGH}{LOW} {HIGH}", "🎉 \ufffd"
    stored = notes.put({"id": "b", "body": {"text": text, LOW: [Note(text=text)]}, "tags": {"text": text}})
    assert (stored.body, stored.tags) == ({"text": repaired, "\ufffd": [{"text": repaired}]}, {"text": repaired})
    assert notes.count({"tags": {"text": text}, "where": {"$.text": text}}) == 1
    with pytest.raises(agentstate.ConfigurationError, match="half of a character"):
        notes.batch([{"op": "put", "id": HIGH}])


def test_streams_join_the_halves_of_a_character(notes):
    text = notes.stream("text").create(content_type="text/plain")
    for part in [HIGH, LOW + HIGH, LOW]:
        text.append(part)
    text.append_all([f"\n{HIGH}", "", LOW, HIGH, "!", HIGH])
    text.close()
    assert "".join(text) == "🎉🎉\n🎉\ufffd!\ufffd"
    values = notes.stream("json").create(content_type="application/json")
    values.append({"delta": HIGH})
    values.close({"delta": LOW})
    assert list(values) == [{"delta": HIGH}, {"delta": LOW}]


def test_leave_has_the_last_version_that_matched(notes):
    after = notes.put({"id": "other"}).commit_seq
    notes.put({"id": "b", "type": "note", "body": "b"})
    notes.batch([{"op": "put", "id": id_, "type": "archived"} for id_ in "ab"])
    with notes.watch(type="note", after=after) as watch:
        events = [(event.type, event.body) for event in islice(watch, 3)]
    assert events == [("PUT", "b"), ("LEAVE", {"user": "ada", "text": "hello"}), ("LEAVE", "b")]


def test_a_mirror_adds_its_last_version_to_leave(url):
    with agentstate.Client(url, token=False) as client:
        notes, events = client.namespace("mirrored"), []
        notes.put({"id": "a", "type": "note", "body": "a"})
        with notes.mirror(type="note") as mirror:
            mirror.wait_ready()
            mirror.subscribe(events.append)
            notes.put({"id": "a", "type": "archived"})
            until("the change", lambda: events)
    assert [(event.type, event.body) for event in events] == [("LEAVE", "a")]
