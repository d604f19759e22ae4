"""Counts the objects that the server returns."""

from collections.abc import Iterator
from contextlib import contextmanager

import httpx2
from agentstate import Client


@contextmanager
def counting() -> Iterator[tuple[Client, list[int]]]:
    """Yields a client, and a list that gets the number of objects in each of its responses."""
    returned: list[int] = []

    def count(response: httpx2.Response) -> None:
        returned.append(response.read().count(b'"created_seq"'))

    with httpx2.Client(event_hooks={"response": [count]}) as http, Client(http=http) as client:
        yield client, returned
