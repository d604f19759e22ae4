"""A response that stays open while a run works."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import aclosing
from typing import Any

from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from .._json import response_text
from .call import refusal_of

# Proxies close a silent connection, and clients reconnect after three missing heartbeats.
_HEARTBEAT_SECONDS = 5
_EVENT_STREAM = "text/event-stream"


def server_sent(event: str, data: Any, id: object) -> str:
    return f"event: {event}\ndata: {response_text(data)}\nid: {id}\n\n"


class LiveResponse(Response):
    """Unlike Starlette's ``StreamingResponse``, it distinguishes a client's disconnect from a server's shutdown."""

    def __init__(
        self,
        texts: AsyncGenerator[str, None],
        *,
        is_json: bool = False,
        headers: Mapping[str, str] | None = None,
        on_disconnect: Callable[[], Awaitable[object]] | None = None,
    ) -> None:
        self.status_code = 200
        self.media_type = "application/json" if is_json else _EVENT_STREAM
        self.init_headers({**(headers or {}), "cache-control": "no-store", "x-accel-buffering": "no"})
        self._texts = texts
        self._heartbeat = "\n" if is_json else ": heartbeat\n\n"
        self._on_disconnect = on_disconnect

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def write(text: str, *, is_last: bool = False) -> None:
            await send({"type": "http.response.body", "body": text.encode(), "more_body": not is_last})

        async def write_texts() -> None:
            async with aclosing(self._texts):
                async for text in self._texts:
                    await write(text)

        async def until_disconnect() -> None:
            while (await receive())["type"] != "http.disconnect":
                pass

        await send({"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers})
        writing = asyncio.create_task(write_texts())
        tasks = [writing, asyncio.create_task(until_disconnect())]
        try:
            while not (await asyncio.wait(tasks, timeout=_HEARTBEAT_SECONDS, return_when=asyncio.FIRST_COMPLETED))[0]:
                await write(self._heartbeat)
            has_left = not writing.done()
        except asyncio.CancelledError:
            # The server stops. Without the end of the body, the client reconnects to another one.
            return
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
        if has_left:
            if self._on_disconnect:
                await self._on_disconnect()
        elif isinstance(error := writing.exception(), Exception):
            refusal_of(error, Request(scope))
        else:
            await write("", is_last=True)
