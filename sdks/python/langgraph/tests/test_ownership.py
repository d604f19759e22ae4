"""Goal: the 15 clauses of ``write_ownership`` (langchain-ai/langgraph#8894) hold. They are numbered in its order."""

from contextlib import AbstractContextManager

import pytest
from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateSaver, StaleWriteOwnerError, _ownership
from langgraph.checkpoint.base import empty_checkpoint
from threads import history, put, thread, written


class Takeover:
    """A thread with one checkpoint, and two owners."""

    def __init__(self, saver: AgentStateSaver) -> None:
        self.old = saver.claim_write_ownership("t")
        self.first = put(self.old, thread())
        self.new = saver.claim_write_ownership("t")


@pytest.fixture
def owners(saver: AgentStateSaver) -> Takeover:
    return Takeover(saver)


def refused() -> AbstractContextManager[object]:
    return pytest.raises(StaleWriteOwnerError, check=lambda error: error.is_stale_write_owner_error is True)


async def test_1_a_claim_returns_a_writer(either: Client | AsyncClient, ns: str) -> None:
    saver = AgentStateSaver(either, ns)
    owner = await saver.aclaim_write_ownership("t")
    first = await owner.aput(thread(), empty_checkpoint(), {}, {})
    await owner.acheck_write_ownership()
    await saver.aclaim_write_ownership("t")
    with refused():
        await owner.aput_writes(first, [("a", 1)], "task")
    with refused():
        await owner.acheck_write_ownership()


def test_2_the_owner_stores_checkpoints(saver: AgentStateSaver) -> None:
    assert [put(saver.claim_write_ownership("t"), thread())] == history(saver)


def test_3_the_owner_stores_writes(saver: AgentStateSaver, owners: Takeover) -> None:
    owners.new.put_writes(owners.first, [("a", 1)], "task")
    assert written(saver, thread()) == [1]


def test_4_5_a_stale_checkpoint_is_refused_and_not_stored(owners: Takeover, client: Client, ns: str) -> None:
    with refused():
        put(owners.old, owners.first, a=1)
    assert client.count(ns, {"type": "langgraph.checkpoint"}) == 1


def test_6_a_stale_owner_cannot_fork(saver: AgentStateSaver, owners: Takeover) -> None:
    second = put(owners.new, owners.first)
    with refused():
        put(owners.old, owners.first)
    assert history(saver) == [second, owners.first]


def test_7_8_a_stale_write_is_refused_and_not_stored(saver: AgentStateSaver, owners: Takeover) -> None:
    with refused():
        owners.old.put_writes(owners.first, [("a", 1)], "task")
    assert written(saver, thread()) == []


@pytest.mark.parametrize("channel", ["a", "__resume__"])
def test_9_10_a_stale_write_replaces_nothing(saver: AgentStateSaver, owners: Takeover, channel: str) -> None:
    owners.new.put_writes(owners.first, [(channel, "new")], "task")
    with refused():
        owners.old.put_writes(owners.first, [(channel, "old")], "task")
    assert written(saver, thread()) == ["new"]


def test_11_an_owner_stays_stale_even_after_a_deletion(saver: AgentStateSaver, owners: Takeover) -> None:
    for _ in range(2):
        with refused():
            put(owners.old, owners.first)
        saver.delete_thread("t")


def test_12_each_thread_has_its_own_owner(saver: AgentStateSaver, owners: Takeover) -> None:
    saver.claim_write_ownership("other")
    assert put(owners.new, owners.first) == history(saver)[0]
    with pytest.raises(ValueError, match="claim thread 'other'"):
        put(owners.new, thread("other"))


def test_13_the_new_owner_continues(saver: AgentStateSaver, owners: Takeover) -> None:
    owners.new.put_writes(put(owners.new, owners.first), [("a", 1)], "task")
    assert written(saver, thread()) == [1]


def test_14_the_owner_may_repeat_a_write(saver: AgentStateSaver, owners: Takeover) -> None:
    for _ in range(2):
        owners.new.put_writes(owners.first, [("a", 1)], "task")
    owners.new.check_write_ownership()
    assert written(saver, thread()) == [1]


def test_15_reads_need_no_ownership(saver: AgentStateSaver, owners: Takeover) -> None:
    assert history(saver) == history(owners.old) == [owners.first]


@pytest.mark.parametrize("strategy", ["delete", "keep_latest"])
def test_a_stale_owner_cannot_delete(owners: Takeover, strategy: str) -> None:
    put(owners.new, owners.first)
    with refused():
        owners.old.prune(["t"], strategy=strategy)


def test_writes_renew_the_lease(owners: Takeover, client: Client, ns: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_ownership, "_RENEW_AFTER_SECONDS", 0)
    before = client.lease_holder(ns, "thread/t/")
    with refused():
        put(owners.old, owners.first)
    put(owners.new, put(owners.new, owners.first))
    assert client.lease_holder(ns, "thread/t/").expires_at > before.expires_at


def test_any_lease_can_fence_a_thread(saver: AgentStateSaver, client: Client, ns: str) -> None:
    with client.lease(ns, "job", ttl_seconds=600) as lease:
        owner = saver.fenced_by("t", lease)
        first = put(owner, thread())
    with refused():
        put(owner, first)
