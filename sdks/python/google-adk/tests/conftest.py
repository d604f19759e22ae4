import sys
from uuid import uuid4

import pytest
from agentstate import AsyncClient
from agentstate_google_adk import AgentStateSessionService
from google.adk.sessions import DatabaseSessionService

outside_hosts: list[object] = []


def refuse_outside_hosts(event, arguments):
    """Google's libraries can look for credentials on the network. No test may cause that."""
    if event == "socket.getaddrinfo":
        host = arguments[0]
    elif event == "socket.connect" and isinstance(arguments[1], tuple):
        host = arguments[1][0]
    else:
        return
    if host not in ("127.0.0.1", b"127.0.0.1", "localhost", "::1"):
        outside_hosts.append(host)
        raise OSError(f"the tests must not contact {host}")


sys.addaudithook(refuse_outside_hosts)


@pytest.fixture(autouse=True)
def stays_on_this_machine():
    yield
    assert not outside_hosts


@pytest.fixture
async def client():
    async with AsyncClient() as client:
        yield client


@pytest.fixture
def namespace():
    return str(uuid4())


@pytest.fixture
def ours(client, namespace):
    """Opens services that share nothing but the server, like those of different workers."""
    return lambda **options: AgentStateSessionService(client, namespace=namespace, **options)


@pytest.fixture
async def database(tmp_path):
    """Opens ADK's database services on one SQLite file."""
    opened = []

    def open_service():
        opened.append(DatabaseSessionService(f"sqlite+aiosqlite:///{tmp_path}/sessions.db"))
        return opened[-1]

    yield open_service
    for service in opened:
        await service.close()
