"""Goal: the replay machine decides as in every other SDK. Method: the shared cases."""

from __future__ import annotations

import json

import pytest
import yaml
from nodes import ROOT
from pydantic.alias_generators import to_snake

from agentstate.runs._replay import messages
from agentstate.runs._replay.machine import ReplayMachine

CASES = yaml.safe_load((ROOT / "sdks/runs/replay-cases.yaml").read_text("utf-8"))


def event_of(text, batch):
    """Returns an event and its time."""
    type, *words = text.split(" ")
    fields = {"id": int(words.pop(0))} if words and words[0].isdigit() else {}
    fields |= {to_snake(name): json.loads(value) for name, value in (word.split("=") for word in words if "=" in word)}
    place = " ".join(word for word in words if "=" not in word)
    ms = fields.pop("ms", 0)
    if type == "call":
        kind, name = place.split(" ")
        defaults = {"kind": kind, "name": name, "place": place, "error_place": f"error {name}", "lane": ""}
        return messages.CallEvent(**{"batch": batch, **defaults, **fields}), ms
    if type in ("outcome", "step", "skip"):
        fields["place"] = place
    if type == "finish" and place:
        fields["outcome"] = messages.Outcome(place, fields.pop("order", None), fields.pop("error", None))
    is_plain = type in messages.PlainEvent.__args__
    return type if is_plain else getattr(messages, type.title())(**fields), ms


def text_of(action):
    if isinstance(action, str):
        return action
    values = [value for name, value in action._asdict().items() if name != "place" and value is not None]
    words = [value if isinstance(value, str) else json.dumps(value) for value in values]
    return " ".join([type(action).__name__.lower(), *words]).replace('"', "")


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_case(case):
    notes = []
    for lines in case["attempts"]:
        machine = ReplayMachine(notes.copy(), case.get("suspend_after_ms", 60_000))
        for batch, line in enumerate(lines):
            given = line.split("=>")[0].strip()
            events = [*filter(None, given.split("; ")), "settled"]
            actions = [action for event in events for action in machine.step(*event_of(event, batch))]
            notes += [action.note for action in actions if isinstance(action, messages.TakeNote)]
            shown = [action for action in actions if action != "settle" and not isinstance(action, messages.TakeNote)]
            assert f"{given} => {'; '.join(map(text_of, shown))}".strip() == line
    if "notes" in case:
        assert [f"{note['type']} {note['call']}" for note in notes] == case["notes"]


def test_a_cancellation_that_overtakes_a_delivery_recurs():
    first = ["call 1 once card => start 1", "finish 1 once card => deliver 1", "cancel 1 => keep 1 true"]
    test_case({"attempts": [first, ["outcome once card; call 1 once card => rest; timer 3000"]]})
