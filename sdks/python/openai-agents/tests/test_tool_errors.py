"""Goal: the errors of tools reach the worker, a retry policy or the model. Method: a payment provider fails."""

import json
from uuid import uuid4

import agents
import pytest
from agentstate import RetryLater
from agentstate_openai_agents import run_agent
from openai.types import responses
from tool_errors import Shop, ToolErrors, ToolRetries

agents.set_tracing_disabled(True)


class Model(agents.Model):
    """Calls all its tools, and then ends."""

    def __init__(self):
        self.results = []

    def respond(self, input, tools):
        id, self.results = str(uuid4()), [one["output"] for one in input if "output" in one]
        content = [{"type": "output_text", "text": "Done.", "annotations": []}]
        output = [{"type": "message", "id": id, "role": "assistant", "status": "completed", "content": content}]
        if not self.results:
            output = [call_of(tool) for tool in tools]
        return responses.Response.model_construct(id=id, output=output, usage=None)

    async def get_response(self, system_instructions, input, model_settings, tools, *_, **__):
        return agents.ModelResponse(self.respond(input, tools).output, agents.Usage(), None)

    async def stream_response(self, system_instructions, input, model_settings, tools, *_, **__):
        response = self.respond(input, tools)
        if self.results:
            yield responses.ResponseTextDeltaEvent.model_construct(type="response.output_text.delta", delta="Done.")
        yield responses.ResponseCompletedEvent.model_construct(type="response.completed", response=response)


def call_of(tool):
    call = {"call_id": tool.name, "name": tool.name}
    if isinstance(tool, agents.CustomTool):
        return {"type": "custom_tool_call", "input": "", **call}
    return {"type": "function_call", "arguments": json.dumps({"input": "go"} if tool.name == "clerk" else {}), **call}


def agent_of(*tools):
    return agents.Agent(name="shop", model=Model(), tools=[*tools])


class TestFunctionTools(ToolRetries):
    @pytest.fixture
    def handler_of(self):
        def handler_of(client, shop, *tools, wrap=agents.function_tool, **options):
            self.agent = agent_of(*map(wrap, tools))
            return run_agent(self.agent, client, **options)

        return handler_of

    @pytest.mark.parametrize("options", [{}, {"timeout": 60}])
    async def test_only_other_errors_reach_a_formatter(self, serve, options):
        shop = Shop(RetryLater(0.01), ValueError("declined"))

        def wrap(tool):
            return agents.function_tool(tool, failure_error_function=lambda _, error: f"Sorry: {error}", **options)

        run = await serve(shop, shop.pay, adapter={"wrap": wrap})
        assert (run.status, self.agent.model.results) == ("done", ["Sorry: declined"])

    async def test_retry_later_leaves_a_custom_tool(self, serve):
        shop = Shop(RetryLater(0.01))

        def wrap(tool):
            return agents.CustomTool(name="pay", description="Pays.", on_invoke_tool=lambda *_: tool())

        shop.check_paid(await serve(shop, shop.pay, adapter={"wrap": wrap}), 2)


class TestAgentAsTool(ToolErrors):
    @pytest.fixture
    def handler_of(self):
        def handler_of(client, shop, *tools):
            clerk = agent_of(*map(agents.function_tool, tools)).as_tool("clerk", "Pays.")
            return run_agent(agent_of(clerk), client)

        return handler_of
