"""Goal: the fast path for messages gives the same bytes and the same objects as LangGraph's serializer."""

from datetime import date
from enum import Enum
from typing import Any
from uuid import UUID

import pytest
from agentstate_langgraph import _messages
from langchain_core.messages import AIMessage, AIMessageChunk, BaseMessage, HumanMessage, SystemMessage, ToolMessage
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
from pydantic import BaseModel, field_validator

CALL = {"name": "search", "args": {"words": ["a", 1.5, None]}, "id": "1"}
RAW_CALL = {"id": "1", "function": {"name": "search", "arguments": "{}"}}


class Color(str, Enum):
    RED = "red"


class Note(BaseModel):
    text: str


class Reply(AIMessage):
    mood: str = "calm"


def changed(message: BaseMessage, **fields: object) -> BaseMessage:
    """Assignments are not validated, so the next load corrects or keeps them."""
    for name, value in fields.items():
        setattr(message, name, value)
    return message


MEMBERS: list[Any] = [
    SystemMessage("ü", id="1", name="a"),
    AIMessage("a", id="1", response_metadata={"model": "m", "filters": [{"safe": True}]}),
    HumanMessage("", id=""),
    ToolMessage("a", id="1", tool_call_id="c"),
    changed(AIMessage("a", id="1"), response_metadata=None),
    changed(AIMessage("a", id="1"), content=b"a"),
    changed(AIMessage("a"), id=None),
    HumanMessage([{"type": "text", "text": "a"}, "b"]),
    HumanMessage("half \ud83d"),
    HumanMessage("a", extra=1),
    AIMessage("a", tool_calls=[CALL], usage_metadata={"input_tokens": 1, "output_tokens": 2, "total_tokens": 3}),
    AIMessage("a", response_metadata={1: (2, b"3")}),
    AIMessage("a", response_metadata={"pair": (2, b"3")}),
    *(ToolMessage("a", tool_call_id="1", artifact=one) for one in (Color.RED, Note(text="a"), {1}, UUID(int=1))),
    ToolMessage("a", tool_call_id="1", artifact=date(2026, 1, 1), status="error"),
    changed(AIMessage("a"), tool_calls=[CALL]),
    changed(AIMessage("a"), additional_kwargs={"tool_calls": [RAW_CALL]}),
    changed(HumanMessage("a"), id=7),
    changed(HumanMessage("a"), content=None),
    AIMessageChunk("a"),
    Reply("a"),
    Note(text="a"),
    {"role": "user", "content": "a", 1: UUID(int=1)},
]


@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@pytest.mark.parametrize("options", [{}, {"allowed_msgpack_modules": None}, {"pickle_fallback": True}])
@pytest.mark.parametrize("member", MEMBERS, ids=range(len(MEMBERS)))
def test_the_results_equal_those_of_the_serializer(member: object, options: dict[str, Any]) -> None:
    serde, value = JsonPlusSerializer(**options), [HumanMessage("first"), member]
    stored = serde.dumps_typed(value)
    assert _messages.dumps(serde, value) == stored
    loaded, expected = _messages.loads(serde, stored), serde.loads_typed(stored)
    assert loaded == expected
    assert repr(loaded) == repr(expected)
    if isinstance(expected[1], BaseModel):
        assert loaded[1].__getstate__() == expected[1].__getstate__()


def test_loaded_messages_share_no_fields() -> None:
    serde = JsonPlusSerializer()
    stored = serde.dumps_typed([AIMessage("a", id="1"), AIMessage("a", id="1")])
    first, second = _messages.loads(serde, stored)
    first.additional_kwargs["a"] = first.response_metadata["a"] = first.extra = 1
    first.tool_calls.append(CALL)
    assert [second, second] == _messages.loads(serde, stored) == serde.loads_typed(stored)


def test_a_validator_of_a_later_langchain_still_runs() -> None:
    class Trimmed(HumanMessage):
        @field_validator("content")
        @classmethod
        def trim(cls, content: str) -> str:
            return content.strip()

    assert _messages._Kind.of(Trimmed("a", id="1")).defaults is None


def test_the_installed_versions_allow_the_fast_path() -> None:
    assert {AIMessage, HumanMessage, SystemMessage, ToolMessage} == _messages._KINDS.keys()
    assert _messages._KINDS[AIMessage].defaults and _messages._KINDS[HumanMessage].defaults
    assert _messages.is_standard(JsonPlusSerializer())


def test_a_list_that_needs_pickle_is_stored() -> None:
    serde, value = JsonPlusSerializer(pickle_fallback=True), [HumanMessage("a"), range(3)]
    assert _messages.loads(serde, _messages.dumps(serde, value)) == value


def test_a_custom_hook_sees_every_message() -> None:
    serde = JsonPlusSerializer(__unpack_ext_hook__=lambda code, data: code)
    assert _messages.loads(serde, serde.dumps_typed([HumanMessage("a")])) == [5]
