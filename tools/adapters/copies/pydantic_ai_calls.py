"""Each turn denies the open call, and ends with another one that needs an approval."""

from typing import Any

from agentstate_pydantic_ai import AgentStateConversationStore
from pydantic_ai import Agent, DeferredToolRequests, DeferredToolResults, ToolDenied
from pydantic_ai.conversation import Conversation
from pydantic_ai.messages import ModelMessage, ModelResponse, ToolCallPart
from pydantic_ai.models.function import FunctionModel


def model(messages: list[ModelMessage], _: object) -> ModelResponse:
    return ModelResponse([ToolCallPart("refund", {}, f"call-{len(messages)}")])


agent = Agent(FunctionModel(model), output_type=[str, DeferredToolRequests])


@agent.tool_plain(requires_approval=True)
def refund() -> str:
    return "Refunded"


async def say(options: dict[str, Any], name: str, text: str) -> None:
    store = AgentStateConversationStore(**options)
    if conversation := await store.load(name):
        denial = DeferredToolResults(approvals={conversation.messages[-1].parts[0].tool_call_id: ToolDenied(text)})
        await store.save(await agent.run(conversation=conversation, deferred_tool_results=denial))
    else:
        await store.save(await agent.run(text, conversation=Conversation(conversation_id=name)))


async def read(options: dict[str, Any], name: str) -> object:
    conversation = await AgentStateConversationStore(**options).load(name)
    return [getattr(part, "content", None) or part.tool_call_id for one in conversation.messages for part in one.parts]


async def erase(options: dict[str, Any], name: str) -> str:
    return (await AgentStateConversationStore(**options).erase(name)).id
