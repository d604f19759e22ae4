"""Goal: paging by offset reads each item once, and each page is right, whatever other clients write between pages."""

from random import Random
from typing import Any

import httpx2
import pytest
from agentstate import Client
from agentstate_langgraph import AgentStateStore
from traffic import counting

SEED = 1
FILES = ("files",)
# A lone surrogate makes an item packed, so the server cannot compare its fields.
PACKED = {"text": "\ud800"}
FILTERS: list[dict[str, Any]] = [{}, {"n": 1}, {"n": {"$ne": 1}}, {"n": {"$gte": 1}}, {"n": {"$nin": [0]}}]


@pytest.mark.parametrize("filter", FILTERS[:4], ids=str)
def test_each_item_is_read_once_while_items_are_inserted(client: Client, ns: str, filter: dict[str, Any]) -> None:
    other, value = AgentStateStore(client, ns), {"n": 1 if filter == {"n": 1} else 2}
    for number in range(200):
        other.put(FILES, f"b{number:03}", value)
    with counting() as (counted, returned):
        store = AgentStateStore(counted, ns)
        assert sum(len(store.search(FILES, filter=filter, limit=20, offset=at)) for at in range(0, 201, 20)) == 200
        assert sum(returned) <= 200 + 10
        returned.clear()
        for at in range(0, 200, 20):
            store.search(FILES, filter=filter, limit=20, offset=at)
            other.put(FILES, f"a{at}", value)
        assert sum(returned) <= 2 * 200 + 20


@pytest.mark.parametrize("filter", FILTERS, ids=str)
def test_pages_equal_those_of_a_new_store(client: Client, ns: str, filter: dict[str, Any]) -> None:
    random, store = Random(SEED), AgentStateStore(client, ns)

    def write(rare: float) -> None:
        key, other = f"{random.randrange(60):02}", AgentStateStore(client, ns)
        odd = random.choice([{"n": "1"}, {"n": True}, {"n": 1, **PACKED}, {"n": 0, **PACKED}])
        if random.random() < 0.3:
            other.delete(FILES, key)
        else:
            other.put(FILES, key, odd if random.random() < rare else {"n": random.randrange(3)})

    for _ in range(80):
        write(0)
    for rare in (0, 0, 0.5, 0.5):
        for offset in range(0, 24, 3):
            page = {"filter": filter, "limit": 3, "offset": offset}
            assert store.search(FILES, **page) == AgentStateStore(client, ns).search(FILES, **page), f"seed {SEED}"
            for _ in range(random.randrange(3)):
                write(rare)


def test_a_page_stays_full_if_an_item_is_deleted_during_its_read(client: Client, ns: str) -> None:
    other = AgentStateStore(client, ns)
    for key in "abc":
        other.put(FILES, key, PACKED)

    def before(request: httpx2.Request) -> None:
        if request.url.path.endswith("/get"):
            other.delete(FILES, "a")

    with Client(http=httpx2.Client(event_hooks={"request": [before]})) as interleaved:
        assert [one.key for one in AgentStateStore(interleaved, ns).search(FILES, limit=2)] == ["b", "c"]
