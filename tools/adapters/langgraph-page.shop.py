"""The module that the page of the LangGraph guide leaves to its reader: a login, a model and a payment."""

from typing import Any

from agentstate import RunFailed
from fastapi import Cookie, HTTPException
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, BaseMessage
from langchain_core.outputs import ChatGeneration, ChatResult


def current_user(session: str = Cookie("")) -> str:
    if not session:
        raise HTTPException(401)
    return session


def pay(user: str, euros: int, key: str) -> str:
    return f"paid {euros} to {user}"


class Model(BaseChatModel):
    @property
    def _llm_type(self) -> str:
        return "scripted"

    def bind_tools(self, *_: Any, **__: Any) -> "Model":
        return self

    def _generate(self, messages: list[BaseMessage], *_: Any, **__: Any) -> ChatResult:
        if (last := messages[-1]).text == "Fail":
            raise RunFailed("a secret")
        call = AIMessage("Let me check.", tool_calls=[{"name": "refund", "id": "1", "args": {"euros": 40}}])
        return ChatResult(generations=[ChatGeneration(message=call if last.type == "human" else AIMessage(last.text))])


model = Model()
