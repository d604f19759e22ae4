"""An agent whose model follows a script. It is also the agent of the test for `adk run`."""

from google.adk.agents import Agent
from google.adk.models import BaseLlm, LlmResponse
from google.adk.tools import ToolContext
from google.genai.types import Content, Part


class ScriptedModel(BaseLlm):
    """Calls the tool that the user names, and then replies with its result. Repeats all other questions so far."""

    model: str = "scripted"

    async def generate_content_async(self, llm_request, stream=False):
        last = llm_request.contents[-1].parts[0]
        if last.function_response:
            part = Part(text=f"result: {last.function_response.response}")
        elif (name := last.text.split()[0]) in llm_request.tools_dict:
            part = Part.from_function_call(name=name, args={"query": last.text.split()[1]})
        else:
            asked = [one.parts[0].text for one in llm_request.contents if one.role == "user" and one.parts[0].text]
            part = Part(text=" | ".join(asked))
        yield LlmResponse(content=Content(role="model", parts=[part]))


def order(query: str, tool_context: ToolContext) -> int:
    """Orders an article."""
    tool_context.state["cart"] = [*tool_context.state.get("cart", []), query]
    tool_context.state["user:orders"] = tool_context.state.get("user:orders", 0) + 1
    return tool_context.state["user:orders"]


root_agent = Agent(name="shop", model=ScriptedModel(), tools=[order])
