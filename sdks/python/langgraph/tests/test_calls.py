"""Goal: calls keep their meaning beside blocking tools, cancellations, timeouts and each other."""

from agentstate import Client
from agentstate_langgraph import AgentStateSaver, AgentStateStore
from interference import busy_default_executor
from threads import thread


async def test_calls_do_not_wait_for_the_default_executor(client: Client, saver: AgentStateSaver, ns: str) -> None:
    with busy_default_executor():
        assert await saver.aget_tuple(thread()) is None
        await saver.adelete_thread("t")
        await AgentStateStore(client, ns).aput(("a",), "b", {})
