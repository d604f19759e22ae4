"""Fixtures that pytest finds on its own. A node starts only for the tests that use them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import datetime
from typing import TYPE_CHECKING

import pytest

from ._server import Server, start

if TYPE_CHECKING:
    from agentstate import Client


@pytest.fixture
def _agentstate_node(request: pytest.FixtureRequest) -> Iterator[Server]:
    has_test_clock = "agentstate_advance" in request.fixturenames
    with start(env={"TEST_CLOCK": "true"} if has_test_clock else None) as server:
        yield server


@pytest.fixture
def agentstate_url(_agentstate_node: Server) -> str:
    """The URL of an empty AgentState node that belongs to this test."""
    return _agentstate_node.url


@pytest.fixture
def agentstate_advance(_agentstate_node: Server) -> Callable[..., datetime]:
    """``Server.advance`` of the node at ``agentstate_url``, which gets a test clock."""
    return _agentstate_node.advance


@pytest.fixture
def agentstate_client(agentstate_url: str) -> Iterator[Client]:
    """A client of the node at ``agentstate_url``."""
    try:
        from agentstate import Client
    except ImportError:
        pytest.fail("The fixture agentstate_client needs the package agentstate-client.", pytrace=False)
    with Client(agentstate_url, token=None) as client:
        yield client
