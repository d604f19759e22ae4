"""Goal: numbers return as they were written, or get an error that names them. Method: both clients and a real node."""

import uuid

import pytest
from blocking import either
from pydantic import BaseModel

import agentstate

ID = 1187340923451236419


class Score(BaseModel):
    best: float
    note: str | None = None


@pytest.fixture(params=["Client", "AsyncClient"])
def objects(url, request):
    with either(request.param, url, token=False) as made:
        yield made.namespace(uuid.uuid4().hex)


def test_integers_and_floats_keep_their_type_and_value(objects):
    body = {"id": ID, "huge": -(10**30), "ratio": 1.0, "mass": 1e20, "zero": -0.0, "text": "NaN", "none": None}
    objects.put({"id": "neighbour", "body": {"id": ID - 1}})
    objects.put({"id": "a", "body": body})
    objects.patch("a", {"body": {"other": 2.0}})
    [found] = objects.query({"where": {"$.id": ID}}).all()
    assert repr(found.body) == repr({**body, "other": 2.0})


@pytest.mark.parametrize("name", ["NaN", "Infinity", "-Infinity"])
def test_floats_without_json_are_named(objects, name):
    number = float(name)
    for body in ({"best": number}, Score(best=number), [Score(best=number)]):
        with pytest.raises(agentstate.ConfigurationError, match=name):
            objects.put({"id": "a", "body": body})
    with pytest.raises(agentstate.ConfigurationError, match=name):
        objects.query({"where": {"$.best": {"lt": number}}}).all()
    assert objects.put({"id": "a", "body": Score(best=1)}).body == {"best": 1.0, "note": None}
