"""Runs attempts through Python's replay machine. Each line of the input has one, and each of the output its actions.

Both have the JSON form of sdks/typescript/client/src/runs/replay/messages.ts.
"""

import json
import sys
from typing import Any

from pydantic.alias_generators import to_camel, to_snake

from agentstate.runs._replay import messages
from agentstate.runs._replay.machine import ReplayMachine


def event_of(given: dict[str, Any]) -> Any:
    fields = {to_snake(name): value for name, value in given.items()}
    kind = fields.pop("type")
    if kind in messages.PlainEvent.__args__:
        return kind
    if "outcome" in fields:
        fields["outcome"] = messages.Outcome(**fields["outcome"])
    return (messages.CallEvent if kind == "call" else getattr(messages, kind.title()))(**fields)


def json_of(action: Any) -> dict[str, Any]:
    if isinstance(action, str):
        return {"type": action}
    fields = {to_camel(name.rstrip("_")): value for name, value in action._asdict().items() if value is not None}
    return {"type": "note" if isinstance(action, messages.TakeNote) else type(action).__name__.lower(), **fields}


for line in sys.stdin:
    attempt = json.loads(line)
    machine = ReplayMachine(attempt["notes"], attempt["suspendAfterMs"])
    steps = [machine.step(event_of(step["event"]), step["ms"]) for step in attempt["steps"]]
    print(json.dumps([[*map(json_of, actions)] for actions in steps]))
