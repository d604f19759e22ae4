"""Events and state as JSON values."""

from typing import Any

from google.adk.events import Event, EventActions
from google.adk.sessions import State
from google.genai.types import Content
from pydantic_core import to_jsonable_python

Json = dict[str, Any]


def encode_state(state: Json) -> Json:
    """Returns the state that outlasts an invocation, converted as ADK's database service converts it."""
    lasting = {key: value for key, value in state.items() if not key.startswith(State.TEMP_PREFIX)}
    try:
        return dict(to_jsonable_python(lasting))
    except ValueError:
        # ADK has fallbacks for binary data and arbitrary objects, but its serializer turns NaN and Infinity into null.
        return dict(EventActions(state_delta=lasting).model_dump(mode="json")["state_delta"])


def encode_event(event: Event) -> Json:
    item = event.model_dump(mode="json", exclude_none=True, exclude={"actions": {"state_delta"}})
    item["actions"]["state_delta"] = encode_state(event.actions.state_delta)
    return item


def delta_of(items: list[Json]) -> Json:
    """Returns the combined change of state of encoded events."""
    return {key: value for item in items for key, value in item["actions"]["state_delta"].items()}


def is_shared(key: str) -> bool:
    """Whether a key belongs to the app or the user, and not to one session."""
    return key.startswith((State.APP_PREFIX, State.USER_PREFIX))


def session_part(state: Json) -> Json:
    return {key: value for key, value in state.items() if not is_shared(key)}


def visible_text(content: Content | None) -> str:
    """Returns the text of a message, without the model's thoughts."""
    return "\n".join(part.text for part in (content and content.parts) or [] if part.text and not part.thought)
