"""Like worker.mjs. A name that starts with "sync" selects ``Client``, and any other ``AsyncClient``."""

import asyncio
import inspect
import json
import os
import signal
import sys
import threading
import time
from contextlib import suppress
from typing import Any

import agentstate

endpoints, namespace, owner, ttl, attempts = sys.argv[1:]
IS_SYNC = owner.startswith("sync")
client: Any = (agentstate.Client if IS_SYNC else agentstate.AsyncClient)(endpoints, token=False, follow_leader=False)


async def result(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


class Steps:
    def __init__(self, run: Any) -> None:
        self.run = run

    def emit(self, data: Any) -> Any:
        return agentstate.current_run().emit(data)

    def buffer(self, data: Any) -> Any:
        return self.run.emit(data, wait=False)

    def token(self, text: str) -> Any:
        return self.run.emit([text, self.run.lease.token])

    def once(self, name: str) -> Any:
        def effect(key: str) -> Any:
            os.write(1, json.dumps({"run": self.run.id, "name": name, "key": key}).encode() + b"\n")
            return self.run.attempt

        return self.run.once(name, effect)

    def ask(self, id: str) -> Any:
        return self.run.ask(id, {"about": id})

    def asks(self, ids: list[str]) -> Any:
        if not IS_SYNC:
            return asyncio.gather(*map(self.ask, ids))
        for id in ids:
            with suppress(agentstate.RunInterrupted):
                self.ask(id)
        return [self.ask(id) for id in ids]

    def sleep(self, ms: int) -> Any:
        if not IS_SYNC:
            return asyncio.sleep(ms / 1000)
        for _ in range(ms // 10):
            self.run.raise_if_interrupted()
            time.sleep(0.01)

    async def save(self, id: str) -> None:
        await result(client.put(namespace, {"id": id, "body": self.run.lease.token}, lease=self.run.lease))

    def keep(self, data: list[Any]) -> Any:
        return self.run.resume([event for event in self.run.output if event.data in data])

    def large(self, characters: int) -> str:
        return "x" * characters

    def fail(self, count: int) -> None:
        if self.run.attempt <= count:
            raise ValueError(f"scripted failure {self.run.attempt}")

    def abandon(self, message: str) -> None:
        raise agentstate.RunFailed(message)

    async def lose(self, count: int) -> None:
        if self.run.attempt <= count:
            await result(self.run.lease.release())
            await result(self.run.emit("without a lease"))

    async def strict(self, name: str) -> Any:
        try:
            return await result(self.run.once(name, lambda key: self.fail(1), repeat=False))
        except agentstate.OnceInterruptedError:
            return "not repeated"


async def handle(run: Any) -> list[Any]:
    results = [await result(getattr(Steps(run), name)(value)) for step in run.input for name, value in step.items()]
    return [one for one in results if one is not None]


def serve(handler: Any, **more: Any) -> Any:
    limits = {"concurrency": 3, "ttl_seconds": int(ttl), "max_attempts": int(attempts), "retry_delay": 0.001}
    return client.runs(namespace).serve(handler, owner=owner, on_error=lambda *_: None, **limits, **more)


async def main() -> None:
    serving = asyncio.ensure_future(serve(handle))
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, serving.cancel)
    with suppress(asyncio.CancelledError):
        await serving


if IS_SYNC:
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    serve(lambda run: asyncio.run(handle(run)), stop=stop)
else:
    asyncio.run(main())
