"""A LangGraph agent that asks before it sends a mail. ``langgraph.json`` names it for the server."""

import asyncio
import json
import os
import re
from collections.abc import AsyncIterator
from typing import Any
from uuid import uuid4

import agentstate
from langchain.agents import create_agent
from langchain.tools import ToolRuntime, tool
from langchain_core.language_models import BaseChatModel
from langchain_core.language_models.chat_models import agenerate_from_stream
from langchain_core.messages import AIMessageChunk, BaseMessage
from langchain_core.outputs import ChatGenerationChunk, ChatResult

from services import Services

SECONDS_PER_WORD = float(os.environ.get("SECONDS_PER_WORD", "0.3"))


@tool
async def send_mail(to: str, runtime: ToolRuntime) -> str:
    """Sends a greeting, if the user approves."""
    run, call = agentstate.current_run(), runtime.tool_call_id
    if await run.ask(f"approve {call}", f"Send a mail to {to}?") is not True:
        return "I have sent nothing."
    await run.once(f"mail {call}", lambda key: Services().mail(to, "Hello!", key))
    return f"I have written to {to}."


class ScriptedModel(BaseChatModel):
    """Needs no key. Replace it with your model."""

    _llm_type = "scripted"

    def bind_tools(self, *_: Any, **__: Any) -> "ScriptedModel":
        return self

    def _generate(self, messages: list[BaseMessage], *_: Any, **__: Any) -> ChatResult:
        return asyncio.run(agenerate_from_stream(self._astream(messages)))

    async def _astream(self, messages: list[BaseMessage], *_: Any, **__: Any) -> AsyncIterator[ChatGenerationChunk]:
        last = messages[-1]
        if last.type == "human" and last.text.startswith("mail "):
            call = {"name": "send_mail", "id": str(uuid4()), "args": json.dumps({"to": last.text[5:]}), "index": 0}
            yield ChatGenerationChunk(message=AIMessageChunk(content="", tool_call_chunks=[call]))
            return
        answer = last.text if last.type == "tool" else f"Let me think about {last.text}, one word at a time."
        for word in re.findall(r"\S+\s*", answer):
            yield ChatGenerationChunk(message=AIMessageChunk(content=word))
            await asyncio.sleep(SECONDS_PER_WORD)


graph = create_agent(ScriptedModel(), [send_mail])
