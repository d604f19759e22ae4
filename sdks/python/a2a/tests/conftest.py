from uuid import uuid4

import pytest
from a2a.server.cluster import VersionedDatabaseTaskStore
from agentstate import AsyncClient, Client
from agentstate_a2a import AgentStateEventStream, AgentStateTaskStore
from sqlalchemy.ext.asyncio import create_async_engine


@pytest.fixture
def ns():
    return f"agent://{uuid4()}"


@pytest.fixture
async def client(request):
    """An AsyncClient, unless the test is parametrized with `Client`."""
    if getattr(request, "param", AsyncClient) is Client:
        with Client() as blocking:
            yield blocking
    else:
        async with AsyncClient() as asynchronous:
            yield asynchronous


@pytest.fixture
def store(client, ns):
    return AgentStateTaskStore(client, namespace=ns)


@pytest.fixture
def stream(client, ns):
    return AgentStateEventStream(client, namespace=ns)


@pytest.fixture
async def engine():
    engine = create_async_engine("sqlite+aiosqlite://")
    yield engine
    await engine.dispose()


@pytest.fixture
def database(engine):
    return VersionedDatabaseTaskStore(engine)
