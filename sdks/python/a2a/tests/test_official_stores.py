"""Goal: the adapter behaves like the stores of the A2A SDK. Method: compare the results of the same random calls."""

from contextlib import aclosing
from copy import deepcopy
from random import Random

import pytest
from a2a.server.cluster import ConcurrentTaskModificationError, DatabaseTaskEventStream, TaskVersion
from a2a.server.owner_resolver import resolve_user_scope
from a2a.server.tasks import InMemoryTaskStore, TaskManager
from a2a.types import (
    Artifact,
    ListTasksRequest,
    Message,
    Part,
    Role,
    Task,
    TaskArtifactUpdateEvent,
    TaskState,
    TaskStatus,
    TaskStatusUpdateEvent,
)
from a2a.utils.errors import InvalidParamsError
from agentstate import AsyncClient, Client
from agentstate_a2a import copy_tasks
from tasks import context_of, receive

OWNERS = ["", "ann", "ann/bob é"]
CONTEXTS = ["c", "c/ü"]
NAMES = ["a", "B", "a/head", "é", "😀", "\uffee", "~", "0", "a b"]
STATES = [*TaskState.values()[1:], *[TaskState.TASK_STATE_WORKING] * 8]


def random_message(random):
    parts = [Part(text=random.choice(NAMES)), Part(raw=random.randbytes(3)), Part(url="https://example.com/a")]
    return Message(message_id=str(random.random()), role=Role.ROLE_AGENT, parts=random.sample(parts, 2))


def random_time(random):
    return {"seconds": random.choice([-5, 0, 1_800_000_000]), "nanos": random.choice([0, 1_000])}


def random_status(random):
    return TaskStatus(
        state=random.choice(STATES),
        timestamp=random.choice([None, random_time(random), random_time(random)]),
        message=random.choice([None, random_message(random)]),
    )


def random_event(random, task):
    ids = {"task_id": task.id, "context_id": task.context_id}
    metadata = random.choice([None, {random.choice("xy"): {random.choice("uv"): random.random()}}])
    artifact = Artifact(artifact_id=random.choice("pq"), parts=random_message(random).parts)
    if metadata:
        artifact.metadata.update({random.choice("xy"): random.random()})
    exists = any(one.artifact_id == artifact.artifact_id for one in task.artifacts)
    return random.choice(
        [
            Task(id=task.id, context_id=task.context_id, status=random_status(random)),
            *[TaskStatusUpdateEvent(**ids, status=random_status(random), metadata=metadata)] * 3,
            *[TaskArtifactUpdateEvent(**ids, artifact=artifact, append=exists and random.random() < 0.7)] * 3,
        ]
    )


async def applied(event, task, context):
    """Returns the task after an event, as the SDK computes it."""
    scratch = InMemoryTaskStore()
    await scratch.save(task, context)
    return await TaskManager(scratch, context, task.id, task.context_id, None).save_task_event(deepcopy(event))


async def outcome(call):
    try:
        return await call
    except (ConcurrentTaskModificationError, InvalidParamsError) as error:
        return type(error)


@pytest.mark.parametrize(("seed", "client"), [(1, AsyncClient), (2, Client)], indirect=["client"])
async def test_random_calls(seed, store, stream, database, engine):
    random, memory = Random(seed), InMemoryTaskStore()
    reads, events, deleted, conflicts = {}, {}, set(), 0
    for _ in range(160):
        owner = random.choice(OWNERS)
        # The database has one row for an id, so owners only write their own ids, but use those of others.
        task_id, context = f"{random.choice(NAMES)}{OWNERS.index(owner)}", context_of(owner)
        caller = context_of(random.choice([owner, *OWNERS]))
        action = random.choices(["save", "list", "delete"], [16, 3, 1])[0]
        if action == "save":
            # Some writers have an old version, or none.
            seen = reads.setdefault((owner, task_id), [None])
            base = seen[-1] if random.random() < 0.8 else random.choice(seen)
            new = Task(id=task_id, context_id=random.choice(CONTEXTS), status={"state": TaskState.TASK_STATE_SUBMITTED})
            prev = deepcopy(base.task) if base else new
            if random.random() < 0.2:
                # The handler adds a user's message to the previous task in place.
                prev.history.append(random_message(random))
            event = random_event(random, prev)
            task = await applied(event, prev, context)
            event = event if random.random() < 0.9 else None
            call = {"event": event, "prev": prev, "prev_version": base.version if base else TaskVersion.MISSING}
            result = await outcome(store.save(task, **call, context=context))
            assert result == await outcome(database.save(task, **call, context=context))
            if isinstance(result, TaskVersion):
                await memory.save(task, context)
                seen.append(await store.get(task_id, context))
                events.setdefault((owner, task_id), []).extend([result] if event else [])
            else:
                conflicts += 1
        elif action == "delete":
            for one in (store, database, memory):
                await one.delete(task_id, caller)
            if caller.user.user_name == owner:
                deleted.add((owner, task_id))
                reads.setdefault((owner, task_id), []).append(None)
        else:
            await compare_listings(random, caller, store, database, memory)
        found = await store.get(task_id, caller)
        assert found == await database.get(task_id, caller)
        assert (found and found.task) == await memory.get(task_id, caller)
    assert conflicts > 5

    # The database keeps the events of deleted tasks.
    official = DatabaseTaskEventStream(engine, owner_resolver=resolve_user_scope)
    for (owner, task_id), versions in events.items():
        if (owner, task_id) in deleted:
            continue
        start = random.randint(0, len(versions) // 2)
        call = {"after": [TaskVersion.MISSING, *versions][start], "context": context_of(owner)}
        async with aclosing(stream.subscribe(task_id, **call)) as ours:
            async with aclosing(official.subscribe(task_id, **call)) as theirs:
                for _ in versions[start:]:
                    assert await receive(ours) == await receive(theirs)


async def compare_listings(random, context, store, *others):
    request = ListTasksRequest(
        context_id=random.choice(["", "", *CONTEXTS]),
        status=random.choice([0, 0, 0, TaskState.TASK_STATE_WORKING, random.choice(STATES)]),
        status_timestamp_after=random.choice([None, None, random_time(random)]),
        page_size=random.choice([None, 1, 2, 3]),
        page_token=random.choice(["", "", "", "", "", "?", "bm9uZQ=="]),
    )
    while True:
        page = await outcome(store.list(request, context))
        for other in others:
            assert page == await outcome(other.list(request, context))
        if page is InvalidParamsError or not page.next_page_token:
            return
        request.page_token = page.next_page_token


async def test_copy_from_the_official_stores_and_back(store, database):
    random, memory, context = Random(3), InMemoryTaskStore(), context_of("ann")
    tasks = [Task(id=str(n), context_id="c", status=random_status(random)) for n in range(60)]
    assert TaskState.TASK_STATE_CANCELED in {task.status.state for task in tasks}
    for task in tasks:
        await memory.save(task, context)
    everything = ListTasksRequest(page_size=100)

    assert await copy_tasks(memory, store) == 0
    for source, target in [(memory, store), (store, database), (database, InMemoryTaskStore())]:
        assert await copy_tasks(source, target, context) == 60
        assert await copy_tasks(source, target, context) == 0
        assert await target.list(everything, context) == await memory.list(everything, context)

    # A task that continued after the copy is copied back, and is not overwritten by its old version.
    old = next(task for task in tasks if task.status.state == TaskState.TASK_STATE_WORKING)
    new = deepcopy(old)
    new.status.timestamp.FromSeconds(1_900_000_000)
    await store.save(new, prev_version=TaskVersion(1), context=context)
    assert await copy_tasks(database, store, context) == 0
    assert await copy_tasks(store, database, context) == 1
    assert (await database.get(old.id, context)).task == new
