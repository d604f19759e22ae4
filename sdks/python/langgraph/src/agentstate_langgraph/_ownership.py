"""Write ownership of a thread, as proposed in langchain-ai/langgraph#8894."""

import json
import time
from urllib.parse import quote
from uuid import uuid4

from agentstate import Fence, LeaseRecord

from ._connection import Connection, result
from ._ids import thread_prefix

# A claim never waits for the lease to expire, so the lease can be long, and needs no timer.
_LEASE_SECONDS = 86_400
_RENEW_AFTER_SECONDS = 3_600


class StaleWriteOwnerError(Exception):
    """A write was refused because its worker no longer owns the thread."""

    is_stale_write_owner_error = True
    """Identifies the error without an import of this package."""

    def __init__(self, thread_id: str) -> None:
        super().__init__(thread_id)
        self.thread_id = thread_id
        """The thread."""

    def __str__(self) -> str:
        return (
            f"this worker no longer owns thread {self.thread_id!r}; "
            "stop this run, or claim the thread again and resume it"
        )


class Ownership:
    """The right to write one thread. With a connection, writes renew the lease."""

    def __init__(self, thread_id: str, lease: Fence, connection: Connection | None = None) -> None:
        self.thread_id = str(thread_id)
        self.name: str = getattr(lease, "owner", lease.key)
        self._lease = lease
        self._connection = connection
        self._renewed = time.time()

    async def lease_for(self, thread_id: str) -> Fence:
        """Returns the lease for a write, whose fencing token the server checks in the same commit."""
        if str(thread_id) != self.thread_id:
            raise ValueError(f"this saver writes only thread {self.thread_id!r}; claim thread {thread_id!r} separately")
        if self._connection and time.time() - self._renewed >= _RENEW_AFTER_SECONDS:
            await _send(self._connection, "renew", thread_id, token=self._lease.token)
            self._renewed = time.time()
        return self._lease


async def claim(connection: Connection, thread_id: str) -> Ownership:
    """All claims use the same owner name: the server then issues a new token at once, and rejects the old one."""
    return Ownership(thread_id, await _send(connection, "acquire", thread_id), connection)


async def _send(connection: Connection, action: str, thread_id: str, **fields: int) -> LeaseRecord:
    path = f"/v1/{quote(connection.namespace.name, safe='')}/lease/{action}"
    body = {"key": thread_prefix(thread_id), "owner": "langgraph", "ttl": _LEASE_SECONDS, **fields}
    headers = {"content-type": "application/json", "idempotency-key": str(uuid4())}
    response = await result(connection.client.request("POST", path, content=json.dumps(body).encode(), headers=headers))
    return LeaseRecord.model_validate_json(response.content)
