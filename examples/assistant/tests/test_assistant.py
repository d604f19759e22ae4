"""Each test has a real node, whose clock it advances."""

import threading
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from assistant import Assistant
from services import Services


class Recorded(Services):
    def __init__(self):
        self.notices, self.mails, self.prompts = [], [], []

    def complete(self, prompt):
        self.prompts.append(prompt)
        return super().complete(prompt)

    def notify(self, user, text, idempotency_key):
        self.notices.append((user, text))

    def mail(self, to, text, idempotency_key):
        self.mails.append(to)


@pytest.fixture
def services():
    return Recorded()


@pytest.fixture
def assistant(agentstate_client, agentstate_advance, services, serve):
    assistant = Assistant(agentstate_client, services)
    assistant.install()
    serve(assistant.handlers)
    return assistant


def test_a_message_steers_the_answer(assistant, services):
    is_thinking, may_answer = threading.Event(), threading.Event()

    def complete(prompt):
        is_thinking.set()
        assert may_answer.wait(60)
        return prompt

    services.complete = complete
    first = assistant.say("ada", "plan a dinner")
    assert is_thinking.wait(60)
    correction = assistant.say("ada", "no nuts")
    may_answer.set()

    assert assistant.runs.wait(first.id, timeout_seconds=60).output == "Do this: plan a dinner; no nuts"
    assert assistant.runs.get(correction.id).taken_by == first.id


def test_each_user_gets_three_briefings_in_three_days(assistant, services, agentstate_advance):
    zones = {"ada": "Europe/London", "kenji": "Asia/Tokyo"}
    # No briefing is near 15:00 UTC, so a change of the offset can't move one out of the three days.
    now = agentstate_advance(0)
    agentstate_advance(now.replace(hour=15) + timedelta(days=1) - now)
    for user, zone in zones.items():
        assistant.add_user(user, zone)

    agentstate_advance(timedelta(days=3))

    assert [user for user, _ in services.notices] == ["kenji", "ada"] * 3
    for user, zone in zones.items():
        times = [run.trigger["due_at"].replace("Z", "+00:00") for run in assistant.runs.list(thread=f"briefing/{user}")]
        assert [f"{datetime.fromisoformat(time).astimezone(ZoneInfo(zone)):%H:%M}" for time in times] == ["07:30"] * 3


def test_webhooks_are_merged_until_a_minute_is_quiet(assistant, services, agentstate_advance):
    for delivery, event in [("1", "build failed"), ("2", "build fixed"), ("2", "build fixed"), ("3", "deployed")]:
        assistant.on_webhook("ada", delivery, event)
        agentstate_advance(5)
    agentstate_advance(timedelta(minutes=2))
    assistant.on_webhook("ada", "4", "review requested")
    agentstate_advance(timedelta(minutes=2))

    assert services.notices == [("ada", "News: build failed, build fixed, deployed"), ("ada", "News: review requested")]


def test_a_mail_is_repeated_each_day_until_its_reply(assistant, services, agentstate_advance):
    answered = assistant.ask_by_mail("lunch", "bo@example.com", "Lunch on Friday?")
    ignored = assistant.ask_by_mail("invoice", "cy@example.com", "Did you get the invoice?")
    agentstate_advance(timedelta(days=1, hours=12))
    assistant.on_reply("lunch", "Yes!")
    agentstate_advance(timedelta(days=2))

    assert assistant.runs.get(answered.id).output == "Yes!"
    assert assistant.runs.get(ignored.id).status == "done"
    assert (services.mails.count("bo@example.com"), services.mails.count("cy@example.com")) == (2, 3)


def test_a_new_task_gets_one_plan(assistant, services, agentstate_advance):
    assistant.data.put({"id": "tasks/ada/1", "body": {"title": "taxes", "status": "new"}})
    assistant.data.put({"id": "tasks/ada/2", "body": {"title": "holidays", "status": "done"}})
    agentstate_advance(timedelta(hours=1))

    assert assistant.data.get("tasks/ada/1").body["plan"] == "OK. Plan: taxes"
    assert services.prompts == ["Plan: taxes"]
