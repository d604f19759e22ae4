"""Like worker.mjs. A name that starts with "sync" selects ``Client``, and any other ``AsyncClient``."""

import asyncio
import concurrent.futures
import contextvars
import inspect
import json
import os
import signal
import sys
import threading
import time
from collections import Counter
from contextlib import suppress
from functools import partial
from typing import Any

import agentstate

endpoints, namespace, owner, ttl, attempts, *agent = sys.argv[1:]
IS_SYNC = owner.startswith("sync")
client: Any = (agentstate.Client if IS_SYNC else agentstate.AsyncClient)(endpoints, token=False, follow_leader=False)


async def result(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


def blocking(coroutine: Any) -> Any:
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value


def plain(function: Any) -> Any:
    """``Client`` takes no coroutine functions."""
    return (lambda *values: blocking(function(*values))) if IS_SYNC else function


def branch(coroutine: Any) -> Any:
    """Starts a task or a thread, and returns its future."""
    if not IS_SYNC:
        return asyncio.ensure_future(coroutine)
    pool = concurrent.futures.ThreadPoolExecutor(1)
    future = pool.submit(contextvars.copy_context().run, blocking, coroutine)
    pool.shutdown(wait=False)
    return future


async def joined(future: Any) -> Any:
    return future.result() if IS_SYNC else await future


async def done_among(futures: list[Any], **options: Any) -> list[Any]:
    done, _ = await result((concurrent.futures if IS_SYNC else asyncio).wait(futures, **options))
    return [future for future in futures if future in done]


async def first_of(futures: list[Any]) -> Any:
    """Like ``Promise.race``, it leaves the losers running."""
    return (await done_among(futures, return_when=asyncio.FIRST_COMPLETED))[0].result()


async def all_of(futures: list[Any]) -> list[Any]:
    return [future.result() for future in await done_among(futures)] if IS_SYNC else await asyncio.gather(*futures)


async def pause(ms: float) -> None:
    await result((time.sleep if IS_SYNC else asyncio.sleep)(ms / 1000))


class Declined(Exception):
    pass


def log_error(error: BaseException | None, seen_as: str) -> None:
    if " is down (" in str(error):
        os.write(1, json.dumps({"error": str(error), "as": seen_as}).encode() + b"\n")


def catch_later_error(first: BaseException, future: Any) -> None:
    if not future.cancelled() and future.exception() is not first:
        log_error(future.exception(), "caught")


call_counts = Counter[str]()


def raise_during_outage(run: Any, name: str, outage: Any) -> None:
    run.raise_if_interrupted()
    call_counts[name] += 1
    if run.id == run.first_id if outage == "first run" else call_counts[name] <= outage:
        error = Declined(f"{name} is down ({os.getpid()}.{call_counts[name]})")
        log_error(error, "raised")
        raise error


class Steps:
    def __init__(self, run: Any) -> None:
        self.run = run
        self.is_one_pass = run.metadata == "one pass"

    async def perform(self, steps: Any) -> list[Any]:
        results = []
        for step in steps:
            (name, value), *options = step.items()
            results.append(await result(getattr(self, name)(value, **dict(options))))
        return [one for one in results if one is not None]

    def log(self, name: str, key: str) -> None:
        os.write(1, json.dumps({"run": self.run.id, "name": name, "key": key}).encode() + b"\n")

    def emit(self, data: Any) -> Any:
        return agentstate.current_run().emit(data)

    def buffer(self, data: Any) -> Any:
        return self.run.emit(data, wait=False)

    def token(self, text: str) -> Any:
        return self.run.emit([text, self.run.lease.token])

    def once(self, name: str) -> Any:
        def effect(key: str) -> Any:
            self.log(name, key)
            return self.run.attempt

        return self.run.once(name, effect)

    def ask(self, id: str) -> Any:
        return self.run.ask(id, {"about": id})

    def asks(self, ids: list[str]) -> Any:
        if not IS_SYNC:
            return asyncio.gather(*map(self.ask, ids))
        return [*self.run.ask_many({id: {"about": id} for id in ids}).values()]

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

    def context(self, _: Any) -> Any:
        return [self.run.agent, self.run.metadata, self.run.parent is not None]

    def nap(self, named: Any) -> Any:
        return None if self.is_one_pass else self.run.sleep(*named)

    async def receive(self, name: str, **options: Any) -> list[Any]:
        return [message.input for message in await result(self.run.receive(name, **options))]

    def call(self, child: Any) -> Any:
        return self.perform(child["input"]) if self.is_one_pass else self.run.call(**child)

    def recurse(self, count: int) -> Any:
        return self.run.call_many({str(at): [{"recurse": count}] for at in range(count)})

    async def question(self, asked: Any) -> Any:
        if self.is_one_pass:
            return [asked["data"], None]
        value = await result(self.run.ask(asked["id"], asked.get("data"), timeout_seconds=asked.get("timeout")))
        return [value, self.run.answer_of(asked["id"]).by]

    def varying(self, id: str) -> Any:
        return self.run.ask(id, len(self.run.answers))

    async def unstorable(self, name: str) -> str:
        with suppress(Exception):
            await result(self.run.once(name, lambda key: object()))
        return "caught"

    def later(self, seconds: float) -> None:
        if self.run.attempt == 1:
            raise agentstate.RetryLater(seconds)

    def skipped(self, name: str) -> Any:
        return self.once(name) if self.run.attempt == 1 else None

    async def stumble(self, name: str) -> None:
        self.fail(await result(self.once(name.replace("#", str(self.run.attempt)))))

    async def effect(self, given: Any) -> Any:
        async def function(key: str) -> Any:
            self.log(given["name"], key)
            results = await self.perform(given.get("steps", []))
            await pause(given.get("ms", 0))
            if given.get("fails"):
                raise Declined(given["name"])
            if "outage" in given:
                raise_during_outage(self.run, given["name"], given["outage"])
            return [given["name"], *results]

        options = {}
        if retry := given.get("retry"):
            options["retry"] = agentstate.StepRetry(attempts=retry[0], delay_seconds=retry[1])
        value = await result(self.run.once(given["name"], plain(function), **options))
        self.log(given["name"], "stored")
        return value

    async def all(self, branches: Any) -> Any:
        futures = [branch(self.perform(steps)) for steps in branches]
        try:
            return await all_of(futures)
        except Exception as first:
            for future in futures:
                future.add_done_callback(partial(catch_later_error, first))
            raise

    def spawn(self, steps: Any) -> None:
        self.run.spawn(plain(partial(self.perform, steps)))

    def stray(self, steps: Any) -> None:
        branch(self.perform(steps))

    async def settled(self, branches: Any) -> Any:
        futures = await done_among([branch(self.perform(steps)) for steps in branches])
        for future in futures:
            log_error(future.exception(), "caught")
        return ["failed" if future.exception() else future.result() for future in futures]

    async def cleanup(self, given: Any) -> Any:
        first = None
        try:
            return await self.perform(given[0])
        except Exception as error:
            first = error
            raise
        finally:
            try:
                await self.perform(given[1])
            except (Declined, agentstate.ChildRunError):
                log_error(first, "caught")
                raise
            except agentstate.RunInterrupted as interruption:
                # The error of a spawned branch replaces the first one, too.
                if "has ended" in str(interruption):
                    log_error(first, "caught")
                raise

    async def step(self, name: str, function: Any) -> Any:
        return await result(self.run.once(name, plain(function)))

    async def resource(self, given: Any) -> Any:
        effect, steps = given
        is_open = True

        async def use(key: str) -> bool:
            self.log(effect["name"], key)
            await pause(effect["ms"])
            return is_open

        try:
            return await all_of([branch(self.step(effect["name"], use)), branch(self.perform(steps))])
        finally:
            is_open = False

    async def background(self, given: Any) -> Any:
        unawaited = branch(self.perform(given[0]))
        return [await self.perform(given[1]), await joined(unawaited)]

    def race(self, given: Any) -> Any:
        winner, loser, *kind = given
        if self.is_one_pass:
            return self.perform(winner)
        if kind == ["closing"]:
            return self.run.race(*(plain(partial(self.perform, steps)) for steps in (loser, winner)))
        return first_of([branch(self.perform(steps)) for steps in (loser, winner)])

    async def overtake(self, given: Any) -> Any:
        name, steps = given
        released = asyncio.Event()

        async def slow(key: str) -> str:
            await released.wait()
            return "slow"

        async def fast() -> str:
            await self.perform(steps)
            return "fast"

        overtaken = branch(self.step(f"{name} slow", slow))
        winner = await first_of([overtaken, branch(fast())])
        order = branch(self.effect({"name": f"{name} from {winner}", "ms": 30}))
        released.set()
        return [await joined(order), await joined(overtaken)]

    async def impatient(self, steps: Any) -> Any:
        with suppress(asyncio.TimeoutError):
            if not self.is_one_pass:
                return await asyncio.wait_for(self.perform(steps), 0.05)
        return "late"

    async def loop(self, given: Any) -> Any:
        return [await self.perform(json.loads(json.dumps(given[1]).replace("$", str(at)))) for at in range(given[0])]

    async def attempt(self, given: Any) -> Any:
        try:
            return await self.perform(given[0])
        except (Declined, agentstate.QuestionTimeoutError, agentstate.ChildRunError) as error:
            log_error(error, "caught")
            return [type(error).__name__, *await self.perform(given[1])]


async def handle(run: Any) -> list[Any]:
    return await Steps(run).perform(run.input)


def serve(handler: Any, **more: Any) -> Any:
    more["concurrency"] = int(os.environ.get("SLOTS", 3))
    limits = {"ttl_seconds": int(ttl), "max_attempts": int(attempts), "retry_delay": 0.001, "drain_seconds": 5}
    more["on_error"] = lambda error, *_: log_error(error, "reported")
    return client.runs(namespace).serve(handler, owner=owner, agent=next(iter(agent), None), **limits, **more)


async def main() -> None:
    serving = asyncio.ensure_future(serve(handle))
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, serving.cancel)
    with suppress(asyncio.CancelledError):
        await serving


if IS_SYNC:
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    serve(plain(handle), stop=stop)
else:
    asyncio.run(main())
