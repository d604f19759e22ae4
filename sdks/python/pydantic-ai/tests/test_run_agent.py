"""Goal: a served agent reaches the conversation, the result, the effects and the model requests of ``agent.run``.

Method: call and serve the same agents with a scripted model, and disturb their workers.
"""

import json
from dataclasses import dataclass

import pydantic_ai as ai
import pytest
from agentstate import AsyncClient, RunFailed, current_run
from agentstate.session_log import list_sessions
from agentstate_pydantic_ai import AgentStateConversationStore, run_agent
from pydantic_ai.capabilities import ProcessHistory
from pydantic_ai.conversation import Conversation
from pydantic_ai.exceptions import ModelRequestRejectedError
from pydantic_ai.models.function import DeltaToolCall, FunctionModel
from pydantic_core import to_jsonable_python
from served import World, compare
from waiting_tools import WaitingTools


@pytest.fixture
async def client():
    async with AsyncClient() as client:
        yield client


def plain(messages):
    """Returns the parts with their instructions. The framework merges requests, so their borders don't count."""
    names = ("part_kind", "tool_name", "tool_call_id", "args", "content", "outcome")
    parts = [[getattr(part, name, None) for name in names] for one in messages for part in one.parts]
    instructions = [one.instructions for one in messages if one.kind == "request"][-1:]
    return to_jsonable_python([instructions, parts], bytes_mode="base64")


def script(world, *turns, is_step=True):
    """Replies to the prompt "first" with its turns. A turn has a text, and pairs of a tool and its arguments."""

    async def stream(messages, info):
        parts = [part for one in messages for part in one.parts]
        calls, results = (
            [p.tool_call_id for p in parts if p.part_kind == kind] for kind in ("tool-call", "tool-return")
        )
        prompt = [part.content for part in parts if part.part_kind == "user-prompt" and part.content in PROMPTS][-1]
        if sorted(calls) != sorted(results) or any(getattr(part, "content", "") == "poison" for part in parts):
            raise ModelRequestRejectedError("script", f"invalid history: {parts}")
        turn = sum(one.kind == "response" for one in messages)
        text, *tools = turns[turn] if prompt == "first" else ["Hello again."]
        yield text[:3]
        if is_step:
            await world.step("model", [tool.name for tool in info.function_tools], plain(messages))
            world.say(text)
        yield text[3:]
        for at, (name, arguments) in enumerate(tools):
            yield {at: DeltaToolCall(name, json.dumps(arguments), tool_call_id=f"call-{turn}-{at}")}

    return FunctionModel(stream_function=stream)


def tool(world, name, *, before=None, result=None, **options):
    async def execute(ctx: ai.RunContext, amount: int = 0):
        await before(ctx) if before else None
        await world.step(name, amount)
        return result or f"{name} done"

    return ai.Tool(execute, name=name, **options)


async def ignore(ctx, events):
    async for _ in events:
        pass


class Served:
    def __init__(self, world, *turns, tools=(), options=None, **fields):
        tools = [tool(world, "look"), tool(world, "refund", requires_approval=True), *tools]
        fields = {"output_type": [str, ai.DeferredToolRequests], "instructions": "Be kind.", **fields}
        self.agent = ai.Agent(script(world, *turns), tools=tools, **fields)
        self.world, self.options = world, options or {}
        self.store = AgentStateConversationStore(world.client, world.namespace)

    async def call(self, prompt):
        results = None
        while True:
            conversation = await self.store.load("chat") or Conversation(conversation_id="chat")
            options = {"conversation": conversation, "deferred_tool_results": results, **self.options}
            result = await self.agent.run(prompt, event_stream_handler=ignore, **options)
            await self.store.save(result)
            if not isinstance(requests := result.output, ai.DeferredToolRequests):
                return to_jsonable_python(result.output)
            prompt, results = None, ai.DeferredToolResults()
            for call in requests.approvals + requests.calls:
                answer = self.world.answer(
                    {"tool": call.tool_name, "arguments": requests.validated_args[call.tool_call_id]}
                )
                if call in requests.calls:
                    results.calls[call.tool_call_id] = answer
                else:
                    results.approvals[call.tool_call_id] = answer is True or ai.ToolDenied(answer)

    def handler(self, client):
        return run_agent(self.agent, AgentStateConversationStore(client, self.world.namespace), **self.options)

    async def state(self):
        stored = await self.store.load("chat")
        requests = [one.instructions for one in stored.messages if one.kind == "request"]
        return plain(stored.messages), requests, stored.usage, stored.deferred_tool_requests


PROMPTS = ("first", "second", "next", "poison")
LOOK, REFUND, DONE = ("look", {}), ("refund", {"amount": 40}), ["All done."]


@dataclass
class Cart:
    items: int


def parallel(world, result=None):
    tools = [tool(world, "fast", result=result), tool(world, "slow", before=lambda _: world.after("fast"))]
    return Served(world, ["Both.", ("fast", {}), ("slow", {})], DONE, tools=tools)


def parallel_approvals(world):
    pay = tool(world, "pay", requires_approval=True, before=lambda _: world.after("refund"))
    return Served(world, ["Four.", REFUND, ("pay", {}), ("refund", {"amount": 900}), LOOK], DONE, tools=[pay])


def raising(error):
    def build(world):
        async def before(ctx):
            if not ctx.tool_call_approved and not ctx.retry and ctx.tool_call_id == "call-0-0":
                raise error

        turns = [["Trying.", ("buy", {})], ["Again.", ("buy", {"amount": 2})], DONE]
        return Served(world, *turns, tools=[tool(world, "buy", before=before)])

    return build


def validated(world):
    served = Served(world, ["One.", LOOK], ["Wrong."], DONE)

    @served.agent.output_validator
    def check(output):
        if output == "Wrong.":
            raise ai.ModelRetry("try again")
        return output

    return served


def delegation(world):
    async def clerk(ctx: ai.RunContext):
        agent = ai.Agent(script(world, ["...", LOOK], ["look done"], is_step=False), tools=[tool(world, "look")])
        return (await agent.run("first", event_stream_handler=ignore)).output

    return Served(world, ["Asking.", ("clerk", {})], DONE, tools=[clerk])


IMAGE = ai.BinaryContent(b"\x89PNG", media_type="image/png")
SHAPES = {
    "text": lambda world: Served(world, DONE, system_prompt="You sell kettles."),
    "sequence of tools": lambda world: Served(world, ["One.", LOOK], ["Two.", ("look", {"amount": 2})], DONE),
    "parallel tools": parallel,
    "object as a result": lambda world: parallel(world, {"fast done": Cart(2)}),
    "image as a result": lambda world: parallel(world, ai.ToolReturn("fast done", content=["See:", IMAGE])),
    "approval": lambda world: Served(world, ["Looking.", LOOK], ["Paying.", REFUND], DONE),
    "parallel approvals": parallel_approvals,
    "conditional approval": raising(ai.ApprovalRequired()),
    "external tool": raising(ai.CallDeferred()),
    "retry of a tool": raising(ai.ModelRetry("not yet")),
    "invalid arguments": lambda world: Served(world, ["One.", ("look", {"amount": "x"})], ["Two.", LOOK], DONE),
    "structured output": lambda world: Served(
        world, ["One.", LOOK], ["Two.", ("final_result", {"items": 2})], output_type=[Cart, str]
    ),
    "output validator": validated,
    "delegation": delegation,
    "trimmed history": lambda world: Served(
        world, ["One.", LOOK], DONE, capabilities=[ProcessHistory(lambda all: all[-1:] if len(all) > 4 else all)]
    ),
    "dependencies": lambda world: Served(
        world, ["One.", REFUND], DONE, instructions=lambda ctx: ctx.deps, deps_type=str, options={"deps": "Be brief."}
    ),
}


@pytest.mark.parametrize("name", SHAPES)
async def test_served_like_called(client, name):
    await compare(client, SHAPES[name], name)


@pytest.mark.parametrize("output_type", [str, str | ai.DeferredToolRequests])
async def test_approval_with_any_output_type(client, output_type):
    world = World(client)
    served = await world.serve(Served(world, ["Both.", LOOK, REFUND], DONE, output_type=output_type), ["first"])
    assert [step[0] for step in served.steps] == ["model", "look", "refund", "model"]
    assert served.questions == [{"tool": "refund", "arguments": {"amount": 40}}]


@pytest.mark.parametrize("output_type", [str, str | ai.DeferredToolRequests])
async def test_thread_continues_after_a_stop_during_an_approval(client, output_type):
    world = World(client)
    subject = Served(world, ["Both.", LOOK, REFUND], output_type=output_type)
    await world.serve(subject, ["first"], answers=False)
    [listed] = await list_sessions(client, world.namespace)
    assert listed.status == ("idle" if output_type is str else "waiting")
    served = await world.serve(subject, ["next"])
    assert served.results == ["stopped", "Hello again."]
    assert "look done" in json.dumps(served.steps[-1])


async def test_finished_tool_stays_if_another_fails(client):
    world = World(client)

    async def before(_):
        await world.after("look")
        raise RunFailed("no: out of stock")

    subject = Served(world, ["Both.", ("pay", {}), LOOK], tools=[tool(world, "pay", before=before)])
    served = await world.serve(subject, ["first", "next"])
    assert served.results == ["no", "Hello again."]
    assert "look done" in json.dumps(served.steps[-1])


@pytest.mark.parametrize(
    "result",
    [
        b"\xff",
        b"text",
        ai.BinaryImage(b"\xff", media_type="image/png"),
        '😀"' * 300_000,
        ai.ModelRetry("not now"),
        ai.ToolFailed("never"),
    ],
    ids=["bytes", "readable bytes", "image", "large", "retry", "failure"],
)
async def test_any_result_is_stored_beside_an_approval(client, result):
    def build(world):
        async def read():
            await world.step("read")
            if isinstance(result, Exception):
                raise result
            return result

        return Served(world, ["Both.", ("read", {}), REFUND], DONE, tools=[read], output_type=output_type)

    world, output_type = World(client), [str, ai.DeferredToolRequests]
    called = await world.call(build(world))
    world, output_type = World(client), str
    assert (await world.serve(build(world))).steps == called.steps


async def test_stop_keeps_the_text_so_far(client):
    world = World(client, "stop", 1)
    subject = Served(world, DONE)
    await world.serve(subject, ["first"])
    assert [one.parts[0].content for one in (await subject.store.load("chat")).messages] == ["first", "All"]


async def test_rejected_message_fails_only_its_run(client):
    world = World(client)
    subject = Served(world, ["One.", ("read", {})], tools=[tool(world, "read", result="poison")])
    served = await world.serve(subject, [7, "poison", "first", "next"])
    assert served.results[0].startswith("the input is not a prompt")
    assert served.results[1:] == ["the provider rejected the request"] * 2 + ["Hello again."]


async def test_usage_limit_holds_across_a_kill(client):
    world = World(client, "kill", 3)
    options = {"usage_limits": ai.UsageLimits(request_limit=2)}
    served = await world.serve(Served(world, ["One.", LOOK], ["Two.", LOOK], DONE, options=options), ["first"])
    assert ([step[0] for step in served.steps], served.results) == (["model", "look"] * 2, ["UsageLimitExceeded"])


async def test_result_can_exceed_a_request(client):
    world = World(client, "kill", 3)
    served = await world.serve(
        Served(world, ["One.", ("read", {})], DONE, tools=[tool(world, "read", result="x" * 2**21)])
    )
    assert [step[0] for step in served.steps] == ["model", "read", "model", "model"]


async def test_scope_protects_a_conversation(client):
    world = World(client)
    subject = Served(world, DONE, options={"scope": lambda run: run.input})
    served = await world.serve(subject)
    assert served.results[1].startswith("the conversation is not in the scope 'second'") and len(served.steps) == 1


class TestWaitingTools(WaitingTools):
    def calling(self, world, *tools, timeout=None):
        turn = ["Both.", *((one.__name__, {}) for one in tools)]
        return Served(world, turn, DONE, tools={*tools}, tool_timeout=timeout)

    def delegating(self, world, tool):
        async def clerk():
            return (await self.calling(world, tool).agent.run("first", event_stream_handler=ignore)).output

        return self.calling(world, clerk)


async def test_the_timeout_of_the_agent_only_suspends_a_wait(client):
    world = World(client)
    pay = tool(world, "pay", before=lambda _: current_run().sleep("nap", 2.5))
    served = await world.serve(
        Served(world, ["One.", ("pay", {})], DONE, tools=[pay], options={"timeout": 2}), ["first"]
    )
    assert (served.results, world.last_run.attempts) == (DONE, 1)
