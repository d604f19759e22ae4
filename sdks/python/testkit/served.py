"""Compares a served agent with a called one, while its worker is killed or redeployed, or its run is stopped."""

from __future__ import annotations

import asyncio
import json
import os
import random
import uuid
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Literal, Protocol
from urllib.parse import urlsplit

import httpx2
from agentstate import AsyncClient, Retry, current_run, valid_output

# Only ends a test that hangs.
DEADLINE_SECONDS = 120
MESSAGES = ["first", "second"]
Disturbance = Literal["none", "kill", "kill after a request", "deploy", "stop"]


class Subject(Protocol):
    """An agent of one framework. Its model must refuse a history with a call that has no result."""

    async def call(self, message: str) -> Any:
        """Uses the framework's own call, and returns its output."""

    def handler(self, client: AsyncClient) -> Callable[[Any], Awaitable[Any]]: ...

    async def state(self) -> Any:
        """Returns the stored conversation, without times and random ids."""


@dataclass
class Outcome:
    results: list[Any] = field(default_factory=list)
    """The output of each message, or the name of its error."""
    steps: list[Any] = field(default_factory=list)
    """The finished model calls with their requests, and the finished tools."""
    questions: list[Any] = field(default_factory=list)
    text: str = ""
    state: Any = None


class World:
    """One conversation, with one disturbance in the middle of the step or after the request with the number ``at``."""

    def __init__(
        self, client: AsyncClient, disturbance: Disturbance = "none", at: int = 0, *, stay: float = DEADLINE_SECONDS
    ) -> None:
        """``stay`` is the ``suspend_after_seconds`` of its workers."""
        self._stay = stay
        self.client, self.namespace, self.outcome = client, str(uuid.uuid4()), Outcome()
        self.runs = client.runs(self.namespace)
        self.disturbance, self.at = disturbance, at
        self.is_disturbed = self._is_cut = False
        self._workers: list[tuple[asyncio.Task[None], AsyncClient]] = []
        self._connections: list[asyncio.StreamWriter] = []
        self._attempts: list[Any] = []
        self._killed: list[Any] = []

    def answer(self, data: Any) -> Any:
        """Approves amounts up to 100."""
        self.outcome.questions.append(data)
        return data["arguments"].get("amount", 0) <= 100 or "too much"

    def say(self, text: str) -> None:
        """A model calls this after a step. Served, the text comes from the run's events."""
        self.outcome.text += "" if current_run() else text

    async def step(self, *description: Any) -> None:
        """A model or a tool calls this between its start and its end."""
        run = current_run()
        if run and self.disturbance != "kill after a request" and self._is_due():
            if self.disturbance == "kill":
                await self._kill()
            elif self.disturbance == "stop":
                await _until(lambda: bool(run.output))
                await self.runs.stop(run.id)
                self._killed.append(run)
            elif self.disturbance == "deploy":
                self._workers[0][0].cancel()
                self._start(os.environ["AGENTSTATE_ENDPOINT"])
                await _until(lambda: run.is_ending)
        if run in self._killed:
            await asyncio.Future()
        self.outcome.steps.append(json.loads(json.dumps(description)))

    async def after(self, tool: str) -> None:
        """Returns when a parallel tool has finished, and its result had two commits to be stored."""
        await _until(lambda: any(step[0] == tool for step in self.outcome.steps))
        for at in range(2 if current_run() else 0):
            await current_run().once(f"after/{tool}/{at}", lambda key: None)

    async def call(self, subject: Subject) -> Outcome:
        for message in MESSAGES:
            try:
                self.outcome.results.append(await subject.call(message))
            except Exception as error:
                self.outcome.results.append(type(error).__name__)
        self.outcome.state = await subject.state()
        return self.outcome

    async def serve(self, subject: Subject, messages: list[Any] = MESSAGES, *, answers: bool = True) -> Outcome:
        """Without ``answers``, it stops each run that waits. It skips the question "ignored"."""
        self._subject, self._is_cut = subject, False
        relay = await asyncio.start_server(self._forward, "127.0.0.1", 0)
        self._start(f"http://127.0.0.1:{relay.sockets[0].getsockname()[1]}")
        try:
            for message in messages:
                await asyncio.wait_for(
                    self._follow((await self.runs.send("chat", message)).id, answers), DEADLINE_SECONDS
                )
        finally:
            for worker, client in self._workers:
                while not worker.done():
                    worker.cancel()
                    await asyncio.wait([worker], timeout=0.02)
                await client.aclose()
            self._cut()
            relay.close()
        self.outcome.state = await subject.state()
        return self.outcome

    async def _follow(self, id: str, answers: bool) -> None:
        events = []
        async for event in self.runs.events(id):
            events.append(event)
            if event.type != "waiting" or event.data["id"] == "ignored":
                continue
            # Parallel tools finish first.
            await self.runs.wait(id)
            if answers:
                await self.runs.answer(id, event.data["id"], self.answer(event.data["data"]))
            else:
                await self.runs.stop(id)
        run = self.last_run = await self.runs.get(id)
        self.outcome.text += "".join(event.data for event in valid_output(events))
        reason = run.error.rpartition("RunFailed: ")[2].partition(":")[0] if run.status == "failed" else run.status
        self.outcome.results.append(run.output if run.status == "done" else reason)

    def _is_due(self) -> bool:
        self.at -= 1
        self.is_disturbed |= self.at == 0
        return self.at == 0

    def _start(self, url: str) -> None:
        client = AsyncClient(url, retry=Retry(max_retries=0))
        handler = self._subject.handler(client)

        def handle(run: Any) -> Awaitable[Any]:
            self._attempts.append(run)
            return handler(run)

        options = {"ttl_seconds": DEADLINE_SECONDS, "drain_seconds": DEADLINE_SECONDS, "retry_delay": 0}
        options["suspend_after_seconds"] = self._stay
        self._workers.append((asyncio.create_task(client.runs(self.namespace).serve(handle, **options)), client))

    async def _kill(self) -> None:
        """The worker loses its connections, and its steps never end. A release stands for its lease's expiry."""
        self._killed = [*self._attempts]
        self._cut()
        # Loading certificates would take longer than the test.
        async with httpx2.AsyncClient(
            base_url=f"{os.environ['AGENTSTATE_ENDPOINT']}/v1/{self.namespace}", verify=False
        ) as http:
            for lease in (await http.get("/leases")).json():
                await http.post("/lease/release", json={name: lease[name] for name in ("key", "owner", "token")})
        self._start(os.environ["AGENTSTATE_ENDPOINT"])

    def _cut(self) -> None:
        # The relay keeps its port, which another test could get.
        self._is_cut = True
        for connection in self._connections:
            connection.close()

    async def _forward(self, requests: asyncio.StreamReader, worker: asyncio.StreamWriter) -> None:
        node_url = urlsplit(os.environ["AGENTSTATE_ENDPOINT"])
        responses, node = await asyncio.open_connection(node_url.hostname, node_url.port)
        self._connections += [worker, node]

        async def copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
            with suppress(OSError):
                while (data := await source.read(2**20)) and not self._is_cut:
                    if (
                        target is worker
                        and self.disturbance == "kill after a request"
                        and self._attempts
                        and self._is_due()
                    ):
                        return await self._kill()
                    target.write(data)
            target.close()

        await asyncio.gather(copy(requests, node), copy(responses, worker))


async def _until(condition: Callable[[], bool]) -> None:
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.005)


async def compare(client: AsyncClient, build: Callable[[World], Subject], name: str) -> None:
    """Tries one seeded disturbance. With ``ALL_STEPS``, it tries each one at each step and request."""
    world = World(client)
    called = await world.call(build(world))

    async def check(disturbance: Disturbance, at: int) -> bool:
        world, case = World(client, disturbance, at), f"{name}: {disturbance} at {at}"
        served = await world.serve(build(world), [*MESSAGES, "next"] if disturbance == "stop" else MESSAGES)
        if disturbance == "stop":
            assert "stopped" in served.results and served.results[-1] == "Hello again.", f"{case}: {served.results}"
            request = json.dumps(served.steps[-1])
            assert all(request.count(f'"{message}"') <= 1 for message in MESSAGES), case
            if name != "trimmed history":
                assert all(f"{step[0]} done" in request for step in served.steps if step[0] != "model"), case
            return True
        if disturbance == "kill after a request":
            # A step that has ended just before the kill may not be stored.
            assert len(served.steps) <= len(called.steps) + 2, case
            served.steps = [step for at, step in enumerate(served.steps) if step not in served.steps[:at]]
        for part in vars(called):
            actual, expected = getattr(served, part), getattr(called, part)
            assert actual == expected, f"{case}: {part}\n{actual}\n{expected}"
        assert world.is_disturbed or disturbance in ("none", "kill after a request"), case
        return world.is_disturbed

    kinds: list[Disturbance] = ["kill", "deploy", "stop", "kill after a request"]
    cases = [(kind, at + 1) for kind in kinds for at in range(len(called.steps))]
    if not os.environ.get("ALL_STEPS"):
        await asyncio.gather(check("none", 0), check(*random.Random(name).choice(cases)))
        return
    await asyncio.gather(check("none", 0), *(check(*case) for case in cases))
    at = len(called.steps) + 1
    while all(await asyncio.gather(*(check("kill after a request", at + more) for more in range(8)))):
        at += 8
