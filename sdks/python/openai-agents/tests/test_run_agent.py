"""Goal: a served agent reaches the session, the result, the effects and the model requests of ``Runner.run``.

Method: call and serve the same agents with a scripted model, and disturb their workers.
"""

import asyncio
import json
from dataclasses import dataclass

import agents
import pytest
from agents import Agent, GuardrailFunctionOutput, RunConfig, Runner, function_tool
from agents.extensions.handoff_filters import remove_all_tools
from agentstate import AsyncClient, RunFailed, current_run
from agentstate_openai_agents import AgentStateSession, run_agent
from openai.types import responses
from pydantic_core import to_jsonable_python
from served import World, compare
from waiting_tools import IN_BOTH_MODES, QUESTION, WaitingTools

agents.set_tracing_disabled(True)
CALL_TYPES = ("function_call", "function_call_output")


@pytest.fixture
async def client():
    async with AsyncClient() as client:
        yield client


class Rejected(Exception):
    status_code = 400


class Script(agents.Model):
    """Replies to the message "first" with its turns. A turn has a text, and pairs of a tool and its arguments."""

    def __init__(self, world, *turns, is_step=True):
        self.world, self.turns, self.is_step = world, turns, is_step

    def reply(self, input):
        calls, results = ([one["call_id"] for one in input if one.get("type") == type] for type in CALL_TYPES)
        if sorted(calls) != sorted(results) or any(one.get("role") == "robot" for one in input):
            raise Rejected(f"invalid history: {input}")
        message = [one["content"] for one in input if one.get("role") == "user"][-1]
        turn = max((int(id.split("-")[1]) + 1 for id in calls), default=0)
        text, *tools = self.turns[turn] if message == "first" else ["Hello again."]
        content = [{"type": "output_text", "text": text, "annotations": []}]
        output = [
            {
                "type": "message",
                "id": f"{message}-{turn}",
                "role": "assistant",
                "status": "completed",
                "content": content,
            }
        ]
        for at, (name, arguments) in enumerate(tools):
            call = {"call_id": f"call-{turn}-{at}-{name}", "name": name, "arguments": json.dumps(arguments)}
            output.append({"type": "function_call", **call})
        return text, responses.Response.model_construct(id=f"{message}-{turn}", output=output, usage=None)

    async def step(self, text, instructions, input, settings, tools, *_):
        if self.is_step:
            await self.world.step("model", instructions, settings.tool_choice, [tool.name for tool in tools], input)
            self.world.say(text)

    async def get_response(self, system_instructions, input, model_settings, tools, **_):
        text, response = self.reply(input)
        await self.step(text, system_instructions, input, model_settings, tools)
        return agents.ModelResponse(response.output, agents.Usage(), response.id)

    async def stream_response(self, instructions, input, *others, **_):
        text, response = self.reply(input)
        yield responses.ResponseTextDeltaEvent.model_construct(type="response.output_text.delta", delta=text[:3])
        await self.step(text, instructions, input, *others)
        yield responses.ResponseTextDeltaEvent.model_construct(type="response.output_text.delta", delta=text[3:])
        yield responses.ResponseCompletedEvent.model_construct(type="response.completed", response=response)


def tool(world, name, *, before=None, result=None, **options):
    async def execute(context: agents.RunContextWrapper, amount: int = 0):
        await before(context.context) if before else None
        await world.step(name, amount)
        return result(context.context) if result else f"{name} done"

    return function_tool(execute, name_override=name, **options)


class Served:
    def __init__(self, world, agent, **options):
        self.world, self.agent, self.options = world, agent, options
        self.session = AgentStateSession(world.client, "chat", namespace=world.namespace)

    async def call(self, input):
        options = {**self.options, "context": self.options.get("context", lambda _: None)(None)}
        while (result := await Runner.run(self.agent, input, session=self.session, **options)).interruptions:
            input, options["context"] = result.to_state(), None
            for item in result.interruptions:
                answer = self.world.answer({"tool": item.name, "arguments": json.loads(item.arguments)})
                input.approve(item) if answer is True else input.reject(item, rejection_message=answer)
        return to_jsonable_python(result.final_output)

    def handler(self, client):
        return run_agent(self.agent, client, **self.options)

    async def state(self):
        return await self.session.get_items()


def shop(world, *turns, tools=(), name="Shop", **fields):
    tools = [tool(world, "look"), tool(world, "refund", needs_approval=True), *tools]
    return Agent(name=name, instructions=name, model=Script(world, *turns), tools=tools, **fields)


LOOK, REFUND, DONE = ("look", {}), ("refund", {"amount": 40}), ["All done."]


@dataclass
class Cart:
    items: int = 0


def parallel(world):
    slow = tool(world, "slow", before=lambda _: world.after("look"))
    return Served(world, shop(world, ["Both.", LOOK, ("slow", {})], DONE, tools=[slow]))


def parallel_approvals(world):
    pay = tool(world, "pay", needs_approval=True, before=lambda _: world.after("refund"))
    turn = ["Four.", REFUND, ("pay", {}), ("refund", {"amount": 900}), LOOK]
    return Served(world, shop(world, turn, DONE, tools=[pay]))


def conditional_approval(world):
    async def is_large(context, arguments, call_id):
        return arguments["amount"] > 10

    turns = [["Small.", ("pay", {"amount": 5})], ["Large.", ("pay", {"amount": 50})], DONE]
    return Served(world, shop(world, *turns, tools=[tool(world, "pay", needs_approval=is_large)]))


def handoff(world):
    turns = [["Moving.", ("transfer_to_billing", {})], ["Paying.", REFUND], DONE]
    billing = shop(world, *turns, name="billing")
    return Served(world, shop(world, *turns, handoffs=[agents.handoff(billing, on_handoff=lambda _: None)]))


def filtered_handoff(world):
    billing = shop(world, DONE, name="billing")
    handoffs = [agents.handoff(billing, input_filter=remove_all_tools)]
    return Served(world, shop(world, ["Moving.", ("transfer_to_billing", {})], handoffs=handoffs))


def agent_as_tool(world):
    clerk = shop(world, name="clerk").clone(model=Script(world, ["", REFUND], ["refund done"], is_step=False))
    turn = ["Asking.", ("clerk", {"input": "first"})]
    return Served(world, shop(world, turn, DONE, tools=[clerk.as_tool("clerk", "Refunds.")]))


def changed_context(world):
    def add(cart):
        cart.items += 1
        return "add done"

    agent = shop(world, ["Adding.", ("add", {})], ["Paying.", REFUND], DONE, tools=[tool(world, "add", result=add)])
    return Served(world, agent.clone(instructions=lambda run, _: str(run.context)), context=lambda _: Cart())


def guarded(world, trips):
    @agents.output_guardrail
    def check(context, agent, output):
        return GuardrailFunctionOutput(None, trips and output == DONE[0])

    @agents.input_guardrail
    def admit(context, agent, input):
        return GuardrailFunctionOutput(None, False)

    turns = [["Looking.", LOOK], ["Paying.", REFUND], DONE]
    return Served(world, shop(world, *turns, input_guardrails=[admit], output_guardrails=[check]))


def structured(world):
    counter = shop(world, None, ["{ }", LOOK], ['{"items": 2}'], name="counter", output_type=Cart)
    return Served(world, shop(world, ["Moving.", ("transfer_to_counter", {})], handoffs=[counter]))


def failing_tool(world):
    async def fail(_):
        raise ValueError("out of stock")

    return Served(world, shop(world, ["Trying.", ("buy", {})], DONE, tools=[tool(world, "buy", before=fail)]))


SHAPES = {
    "text": lambda world: Served(world, shop(world, DONE)),
    "sequence of tools": lambda world: Served(
        world, shop(world, ["One.", LOOK], ["Two.", ("look", {"amount": 2})], DONE)
    ),
    "parallel tools": parallel,
    "approval": lambda world: Served(world, shop(world, ["Looking.", LOOK], ["Paying.", REFUND], DONE)),
    "parallel approvals": parallel_approvals,
    "conditional approval": conditional_approval,
    "handoff": handoff,
    "filtered handoff": filtered_handoff,
    "agent as a tool": agent_as_tool,
    "changed context": changed_context,
    "guardrails": lambda world: guarded(world, False),
    "tripped guardrail": lambda world: guarded(world, True),
    "structured output": structured,
    "failing tool": failing_tool,
    "output of a tool": lambda world: Served(
        world, shop(world, ["One.", LOOK], tool_use_behavior="stop_on_first_tool")
    ),
    "forced tool": lambda world: Served(
        world, shop(world, ["One.", LOOK], DONE, model_settings=agents.ModelSettings(tool_choice="required"))
    ),
    "turn limit": lambda world: Served(
        world, shop(world, ["One.", LOOK], ["Two.", REFUND], ["Three.", ("look", {"amount": 3})], DONE), max_turns=3
    ),
    "trimmed history": lambda world: Served(
        world, shop(world, ["One.", LOOK], DONE), run_config=RunConfig(session_settings=agents.SessionSettings(limit=2))
    ),
}


@pytest.mark.parametrize("name", SHAPES)
async def test_served_like_called(client, name):
    await compare(client, SHAPES[name], name)


async def test_thread_continues_after_a_stop_during_an_approval(client):
    world = World(client)
    served = await world.serve(Served(world, shop(world, ["Both.", LOOK, REFUND])), answers=False)
    assert served.results == ["stopped", "Hello again."]
    assert "look done" in json.dumps(served.steps[-1])


async def test_stop_keeps_the_text_so_far(client):
    world = World(client, "stop", 1)
    served = await world.serve(Served(world, shop(world, DONE)), ["first"])
    assert [item["content"] for item in served.state] == ["first", "All"]


async def test_bad_input_fails_only_its_run(client):
    world = World(client)
    served = await world.serve(Served(world, shop(world)), [7, [{"role": "robot", "content": "?"}], "next"])
    assert served.results[0].startswith("the input is not a message")
    assert served.results[1:] == ["the provider rejected the request", "Hello again."]


@pytest.mark.parametrize(("error", "attempts"), [(OSError("down"), 5), (RunFailed("no"), 1)])
async def test_error_of_a_tool_repeats_only_the_tool(client, error, attempts):
    world, calls = World(client), []

    async def fail(_):
        calls.append(1)
        raise error

    buy = tool(world, "buy", before=fail, failure_error_function=None)
    served = await world.serve(Served(world, shop(world, ["Trying.", ("buy", {})], tools=[buy])))
    assert (len(calls), len(served.steps), served.results[1]) == (attempts, 2, "Hello again.")


async def test_history_and_results_can_exceed_a_request(client):
    world, large = World(client, "kill", 3), '😀"' * 300_000
    agent = shop(
        world, ["One.", ("read", {})], ["Two.", REFUND], DONE, tools=[tool(world, "read", result=lambda _: large)]
    )
    served = await world.serve(Served(world, agent), ["first"])
    assert [step[0] for step in served.steps] == ["model", "read", "model", "refund", "model"]
    assert served.state[3]["output"] == large


class TestWaitingTools(WaitingTools):
    def calling(self, world, *tools, timeout=None):
        turn = ["Both.", *((one.__name__, {}) for one in tools)]
        return Served(world, shop(world, turn, DONE, tools=[function_tool(one, timeout=timeout) for one in {*tools}]))

    def delegating(self, world, tool):
        clerk = self.calling(world, tool).agent.clone(name="clerk").as_tool("clerk", "Orders.")
        return Served(world, shop(world, ["Asking.", ("clerk", {"input": "first"})], DONE, tools=[clerk]))


@IN_BOTH_MODES
async def test_a_parallel_guardrail_that_waits_still_decides(client, stay):
    world = World(client, stay=stay)

    @agents.input_guardrail
    async def refuse(context, agent, input):
        return GuardrailFunctionOutput(None, await current_run().ask("refuse", QUESTION))

    served = await world.serve(Served(world, shop(world, ["One.", LOOK], DONE, input_guardrails=[refuse])), ["first"])
    assert served.results == ["InputGuardrailTripwireTriggered"]


@pytest.mark.parametrize(
    "options", [{}, {"timeout_behavior": "raise_exception"}, {"timeout_error_function": lambda _, error: repr(error)}]
)
async def test_a_tool_times_out_as_in_a_called_agent(client, options):
    def build(world):
        hang = tool(world, "hang", before=lambda _: asyncio.Future(), timeout=0.01, **options)
        return Served(world, shop(world, ["One.", ("hang", {})], DONE, tools=[hang]))

    called, served = World(client), World(client)
    await called.call(build(called))
    await served.serve(build(served), ["first"])
    assert served.outcome.steps == called.outcome.steps[:-1]
