"""Goal: the errors of tools reach the worker, a retry policy or the model. Method: a payment provider fails."""

import pydantic_ai as ai
import pytest
from agentstate import RetryLater
from agentstate_pydantic_ai import AgentStateConversationStore, run_agent
from pydantic_ai.capabilities import AbstractCapability
from pydantic_ai.models.test import TestModel as CallsAllTools
from tool_errors import QUICKLY, Shop, ToolErrors, ToolRetries


def agent_of(*tools, **options):
    return ai.Agent(CallsAllTools(custom_output_text="Done."), tools=tools, **options)


class FormatsErrors(AbstractCapability):
    async def on_tool_execute_error(self, ctx, *, error, **_):
        return f"Sorry: {error}"


class CatchesErrors(AbstractCapability):
    async def wrap_tool_execute(self, ctx, *, args, handler, **_):
        try:
            return await handler(args)
        except Exception as error:
            return f"Sorry: {error}"


class TestTools(ToolRetries):
    status_after_the_last_try = "failed"

    @pytest.fixture
    def handler_of(self):
        def handler_of(client, shop, *tools, own=(), **options):
            store = AgentStateConversationStore(client, shop.namespace)
            return run_agent(agent_of(*tools, capabilities=own), store, **options)

        return handler_of

    @pytest.mark.parametrize("capability", [FormatsErrors, CatchesErrors])
    async def test_only_other_errors_become_results(self, serve, capability):
        shop = Shop(RetryLater(0.01), ValueError("declined"))
        run = await serve(shop, shop.pay, adapter={"own": [capability()]})
        assert (run.status, run.attempts, len(shop.keys)) == ("done", 2, 2)

    @pytest.mark.parametrize("message", [ai.ModelRetry, ai.exceptions.ToolFailed])
    async def test_retry_later_passes_as_the_cause_of_a_message(self, serve, message):
        error = message("try again")
        error.__cause__ = RetryLater(0.01)
        shop = Shop(error)
        run = await serve(shop, shop.pay)
        shop.check_paid(run, 2)
        assert run.attempts == 2

    async def test_the_policy_of_the_worker_is_the_default(self, serve):
        shop = Shop(ConnectionError())
        shop.check_paid(await serve(shop, shop.pay_directly, retry=QUICKLY, max_attempts=1), 2)


class TestInnerAgent(ToolErrors):
    @pytest.fixture
    def handler_of(self):
        def handler_of(client, shop, *tools):
            async def clerk() -> str:
                return (await agent_of(*tools).run("go")).output

            return run_agent(agent_of(clerk), AgentStateConversationStore(client, shop.namespace))

        return handler_of
