"""Each turn changes the state, and ends with a request for a confirmation."""

from typing import Any

from agentstate_google_adk import AgentStateSessionService
from google.adk.events import Event, EventActions
from google.genai.types import FunctionCall, ModelContent, Part, UserContent

USER = {"app_name": "shop", "user_id": "ada"}
CALL = Part(function_call=FunctionCall(id="call", name="adk_request_confirmation", args={}))


async def say(options: dict[str, Any], name: str, text: str) -> None:
    service = AgentStateSessionService(**options)
    session = await service.get_session(**USER, session_id=name) or await service.create_session(
        **USER, session_id=name
    )
    actions = EventActions(state_delta={"events": len(session.events)})
    await service.append_event(session, Event(author="user", content=UserContent(text), actions=actions))
    await service.append_event(session, Event(author="support", content=ModelContent(CALL)))


async def read(options: dict[str, Any], name: str) -> object:
    session = await AgentStateSessionService(**options).get_session(**USER, session_id=name)
    return [session.state, [event.content.model_dump(exclude_none=True) for event in session.events]]


async def erase(options: dict[str, Any], name: str) -> str:
    return (await AgentStateSessionService(**options).erase_session(**USER, session_id=name)).id
