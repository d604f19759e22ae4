"""Goal: each function runs in the right thread, and none costs a lease. Method: a worker in this process."""

from __future__ import annotations

import asyncio
import gc
import sqlite3
import threading
from contextlib import closing
from unittest import mock

import httpx2
import pytest
from nodes import until
from serving import finished

import agentstate


def test_a_blocked_event_loop_keeps_its_leases_and_its_token_function(url):
    threads = set()

    def token():
        threads.add(threading.current_thread())
        return "made-up"

    async def handle(run):
        expiries = set()
        until("renewals for longer than the lease", lambda: expiries.add(run.lease.expires_at) or len(expiries) > 4)

    assert finished(url, handle, ttl_seconds=2, max_attempts=1, token=token)[0].status == "done"
    assert threads == {threading.main_thread()}


@pytest.mark.filterwarnings("ignore:coroutine 'connect_tcp:RuntimeWarning")
def test_a_blocked_event_loop_keeps_its_leases_with_the_option_http(url):
    async def handle(run):
        expiries = set()
        until("renewals for longer than the lease", lambda: expiries.add(run.lease.expires_at) or len(expiries) > 2)

    assert finished(url, handle, ttl_seconds=3, max_attempts=1, http=httpx2.AsyncClient)[0].status == "done"
    # anyio drops a coroutine if the worker stops while it connects.
    gc.collect()


@pytest.mark.parametrize("thread", [True, False])
def test_the_option_selects_the_thread(url, thread):
    async def handle(run):
        plain = await run.once("plain", lambda key: threading.get_ident(), thread=thread)
        bound = await run.once("bound", lambda key: asyncio and threading.get_ident(), thread=thread)
        return [ident != threading.get_ident() for ident in (plain, bound)]

    assert finished(url, handle)[0].output == [thread, thread]


class Ledger:
    def __init__(self, database):
        self.database = database

    def is_on_main(self):
        self.database.execute("select 1")
        return threading.current_thread() is threading.main_thread()


@pytest.mark.parametrize("is_bound", [True, False])
def test_a_helper_stays_in_the_loop_only_if_its_connection_needs_that(url, is_bound):
    with closing(sqlite3.connect(":memory:", check_same_thread=is_bound)) as database:
        ledger = Ledger(database)
        assert finished(url, lambda run: run.once("read", lambda key: ledger.is_on_main()))[0].output is is_bound


def test_a_helper_can_start_a_task_or_its_own_loop(url):
    def task():
        return asyncio.ensure_future(asyncio.sleep(0, "task"))

    def loop():
        return asyncio.run(asyncio.sleep(0, "loop"))

    async def handle(run):
        return [await run.once("task", lambda key: task()), await run.once("loop", lambda key: loop())]

    assert finished(url, handle)[0].output == ["task", "loop"]


def test_a_function_in_the_wrong_thread_is_called_once_and_its_error_names_the_option(url):
    calls = []
    hidden = [asyncio.get_running_loop]
    run, _ = finished(url, lambda run: run.once("pay", lambda key: calls.append(key) or hidden[0]()), max_attempts=1)
    assert len(calls) == 1 and "thread=False" in run.error


def test_a_thread_can_both_submit_a_call_and_block(url):
    def tool(run, loop):
        submitted = asyncio.run_coroutine_threadsafe(run.once(run.once("name", lambda key: "a"), len), loop).result()
        return [submitted, run.once("b", len)]

    assert finished(url, lambda run: asyncio.to_thread(tool, run, asyncio.get_running_loop()))[0].output == [32, 32]


def test_a_mock_of_the_context_can_be_awaited():
    run = mock.create_autospec(agentstate.AsyncRunContext, instance=True)
    asyncio.run(run.emit("hello"))
    run.emit.assert_awaited_once_with("hello")


def test_a_replay_drops_the_late_output_of_a_parallel_thread(url):
    async def handle(run):
        def show():
            run.emit("shown")

        # The thread is faster than the question at first, and slower in the replay.
        is_late = run.is_replaying
        if not is_late:
            await asyncio.to_thread(show)
        await run.ask("ok")
        if is_late:
            await asyncio.to_thread(show)

    assert finished(url, handle, suspend_after_seconds=0)[1] == ["shown"]
