"""Goal: ``RetryLater`` and ``RunFailed`` of tools reach the worker. Method: a payment provider fails."""

import sys

import pytest
from agentstate import RetryLater
from agentstate_langgraph import AgentStateSaver, run_graph
from langchain_core.messages import AIMessage
from langchain_core.tools import StructuredTool, ToolException
from langgraph.prebuilt import ToolNode
from serving import HELLO, chain, finish, says, serving
from tool_errors import Shop, ToolErrors

pytestmark = pytest.mark.skipif(sys.version_info < (3, 11), reason="tools get their config from the context")


def tool_of(function):
    return StructuredTool.from_function(coroutine=function, handle_tool_error=True)


def builder_of(*functions, last=None):
    calls = [{"name": one.__name__, "args": {}, "id": one.__name__} for one in functions]
    tools = ToolNode([*map(tool_of, functions)], handle_tool_errors=True)
    return chain(lambda _: {"messages": [AIMessage("", tool_calls=calls)]}, tools, last or says("Done."))


class TestToolNode(ToolErrors):
    input = HELLO

    @pytest.fixture
    def handler_of(self):
        return lambda client, shop, *tools: run_graph(
            builder_of(*tools).compile(AgentStateSaver(client, shop.namespace))
        )

    async def test_other_errors_reach_the_model(self, serve):
        shop = Shop(ValueError("declined"))
        run = await serve(shop, shop.pay)
        assert (run.status, run.attempts, len(shop.keys)) == ("done", 1, 1)

    async def test_retry_later_passes_as_the_cause_of_a_message(self, serve):
        error = ToolException("try again")
        error.__cause__ = RetryLater(0.01)
        shop = Shop(error)
        shop.check_paid(await serve(shop, shop.pay), 2)


async def test_retry_later_leaves_a_plain_function(either, ns):
    errors = [RetryLater(0.01)]

    def pay() -> str:
        """Pays."""
        if errors:
            raise errors.pop()
        return "paid"

    decision = AIMessage("", tool_calls=[{"name": "pay", "args": {}, "id": "1"}])
    builder = chain(lambda _: {"messages": [decision]}, ToolNode([pay], handle_tool_errors=True))
    async with serving(either, ns, builder) as (runs, _):
        assert (await finish(runs)).output == "paid"


class TestGraphInTool(ToolErrors):
    input = HELLO

    @pytest.fixture
    def handler_of(self):
        def handler_of(client, shop, *tools):
            async def clerk() -> str:
                """Delegates the payment."""
                await builder_of(*tools, last=lambda _: {}).compile().ainvoke(HELLO)
                return "paid"

            return run_graph(builder_of(clerk).compile(AgentStateSaver(client, shop.namespace)))

        return handler_of
