"""Fixtures that pytest finds on its own. A node starts only for the tests that use them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from ._server import start

if TYPE_CHECKING:
    from agentstate import Client


@pytest.fixture
def agentstate_url() -> Iterator[str]:
    """The URL of an empty AgentState node that belongs to this test."""
    with start() as server:
        yield server.url


@pytest.fixture
def agentstate_client(agentstate_url: str) -> Iterator[Client]:
    """A client of the node at ``agentstate_url``."""
    try:
        from agentstate import Client
    except ImportError:
        pytest.fail("The fixture agentstate_client needs the package agentstate-client.", pytrace=False)
    with Client(agentstate_url, token=None) as client:
        yield client
