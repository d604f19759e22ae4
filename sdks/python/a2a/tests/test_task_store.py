"""Races, sizes, exact values, expiry and the stored format."""

import asyncio
import json
from base64 import urlsafe_b64encode
from functools import partial
from pathlib import Path

import pytest
from a2a.helpers import new_data_part
from a2a.server.cluster import ConcurrentTaskModificationError, TaskVersion
from a2a.types import Artifact, ListTasksRequest, Task, TaskStatus
from a2a.utils.errors import InvalidParamsError
from agentstate.session_log import SessionLog, SessionLogs
from agentstate_a2a import AgentStateTaskStore
from google.protobuf.json_format import MessageToDict
from nodes import until
from tasks import ANONYMOUS, chunk, context_of, started


async def create(store, task, context=ANONYMOUS):
    return await store.save(task, prev_version=TaskVersion.MISSING, context=context)


@pytest.mark.parametrize("size", [1, 200_000])
async def test_one_of_several_writers_wins(client, ns, store, size):
    for version in (TaskVersion.MISSING, TaskVersion(1)):
        tasks = [Task(id="t", artifacts=[chunk(str(n) * size).artifact]) for n in range(5)]
        writers = [(AgentStateTaskStore(client, namespace=ns), task) for task in tasks]
        saves = (writer.save(task, prev_version=version, context=ANONYMOUS) for writer, task in writers)
        results = await asyncio.gather(*saves, return_exceptions=True)
        assert [type(result) for result in results].count(ConcurrentTaskModificationError) == 4
        stored = await store.get("t", ANONYMOUS)
        assert stored.task == tasks[results.index(stored.version)]


async def test_a_deletion_follows_a_save_that_is_still_running(store):
    large = Task(id="t", artifacts=[chunk("x" * 200_000).artifact])
    await asyncio.gather(create(store, large), store.delete("t", ANONYMOUS))
    assert await store.get("t", ANONYMOUS) is None


async def test_owners_can_use_the_same_id(store):
    for owner, task_id in [("a", "b/c"), ("a/b", "c"), ("d", "c")]:
        await create(store, Task(id=task_id, context_id=owner), context_of(owner))
    assert [task.context_id for task in (await store.list(ListTasksRequest(), context_of("a/b"))).tasks] == ["a/b"]


async def test_large_task(store):
    manager = await started(store)
    await manager.process(chunk("😀" * 1_500_000))
    assert (await store.get("t", ANONYMOUS)).task == await manager.get_task()


async def test_exact_values(store):
    nested = [1]
    for _ in range(30):
        nested = {"inner": nested}
    values = [2.0**53, 2.0**63, 0.1 + 0.2, 1e300, 5e-324, None, True, "\0", "9007199254740993", {}, [], nested]
    status = TaskStatus(timestamp={"seconds": 1_800_000_000, "nanos": 123_456_789})
    task = Task(id="t", status=status, artifacts=[Artifact(parts=[new_data_part(value) for value in values])])
    await create(store, task)
    assert (await store.get("t", ANONYMOUS)).task == task

    with pytest.raises(Exception, match="NaN"):
        await create(store, Task(id="nan", metadata={"value": float("nan")}))
    assert await store.get("nan", ANONYMOUS) is None


async def test_streaming_stores_each_chunk_once(store, client, ns):
    manager = await started(store)
    for n in range(50):
        await manager.process(chunk("x" * 1_000, append=n > 0))
    assert sum([len(one.body.get("text", "")) async for one in client.list(ns)]) < 60_000


async def test_a_read_skips_replaced_artifacts(store, client, ns):
    manager = await started(store)
    for n in range(30):
        await manager.process(chunk(f"{n}" * 10_000))
    [head] = await client.query(ns, {"type": "session.head"}).all()
    assert head.body["length"] - head.body["base"] < 6
    assert (await store.get("t", ANONYMOUS)).task == await manager.get_task()


async def test_expiry(client, ns):
    await started(AgentStateTaskStore(client, namespace=ns), "kept")
    store = AgentStateTaskStore(client, namespace=ns, ttl_minutes=1 / 60)
    await started(store, "expires")
    loop = asyncio.get_running_loop()

    def is_gone():
        return asyncio.run_coroutine_threadsafe(store.get("expires", ANONYMOUS), loop).result() is None

    await asyncio.to_thread(until, "the task to expire", is_gone)
    page = await store.list(ListTasksRequest(), ANONYMOUS)
    assert ([task.id for task in page.tasks], page.total_size) == (["kept"], 1)


async def test_bad_listings(store):
    def request(cursor):
        return ListTasksRequest(page_token=urlsafe_b64encode(json.dumps(cursor).encode()))

    await started(store)
    assert len((await store.list(request({"ts": 10**40, "id": "t"}), ANONYMOUS)).tasks) == 1
    assert (await store.list(ListTasksRequest(status=99), ANONYMOUS)).total_size == 0
    for bad in (request({"ts": 1, "id": "\ud800"}), ListTasksRequest(page_size=-1)):
        with pytest.raises(InvalidParamsError):
            await store.list(bad, ANONYMOUS)


async def test_reads_the_golden_file(store, client, ns):
    golden = json.loads(Path(__file__).with_name("golden.json").read_bytes())
    logs = SessionLogs(client, ns, framework="a2a")
    for record in golden["records"]:
        await logs.transact("ann/t/", partial(SessionLog.commit, text=json.dumps([record]), fields={"base": 0}))
    assert MessageToDict((await store.get("t", context_of("ann"))).task) == golden["task"]
