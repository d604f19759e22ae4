"""A personal assistant. It wakes on a message, at a time, and after a change of data."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import agentstate
from agentstate import RunContext

from limits import spend, wait_for_turn
from services import Services

QUIET_TIME = timedelta(minutes=1)
REMINDERS = 3


class Assistant:
    def __init__(self, client: agentstate.Client, services: Services, namespace: str = "assistant") -> None:
        self.data = client.namespace(namespace)
        self.runs = client.runs(namespace)
        self.services = services
        self.handlers = {
            "chat": self.chat,
            "briefing": self.briefing,
            "digest": self.digest,
            "mail": self.mail,
            "triage": self.triage,
        }

    # The web server of an application calls these.

    def install(self) -> None:
        """Repeating this changes nothing, so each worker calls it at its start."""
        self.runs.triggers.put("triage", changes={"prefix": "tasks/", "where": {"$.status": "new"}}, agent="triage")

    def add_user(self, user: str, time_zone: str) -> None:
        self.runs.triggers.put(
            f"briefing/{user}",
            cron="30 7 * * *",
            time_zone=time_zone,
            spread_seconds=300,
            agent="briefing",
            input=user,
        )

    def say(self, user: str, text: str) -> agentstate.Run:
        return self.runs.send(f"chat/{user}", text, agent="chat", if_busy="join")

    def on_webhook(self, user: str, delivery_id: str, event: str) -> None:
        """Providers repeat a delivery, so its id becomes that of the message."""
        thread = f"webhooks/{user}"
        self.runs.send(thread, event, agent="digest", if_busy="join", id=f"{thread}/{delivery_id}")

    def ask_by_mail(self, mail_id: str, to: str, text: str) -> agentstate.Run:
        return self.runs.send(f"mail/{mail_id}", {"to": to, "text": text}, agent="mail")

    def on_reply(self, mail_id: str, text: str) -> None:
        self.runs.send(f"mail/{mail_id}", text, agent="mail", if_busy="join", topic="reply")

    # The handlers.

    def chat(self, run: RunContext) -> str:
        """Steering: if the user writes while the model works, the model gets that before it answers."""
        wishes = [run.input]
        while True:
            answer = self.think(run, f"answer-{len(wishes)}", f"Do this: {'; '.join(wishes)}")
            messages = run.receive("steer", timeout_seconds=0)
            if not messages:
                return answer
            wishes += [message.input for message in messages]

    def briefing(self, run: RunContext) -> None:
        user = run.input
        tasks = run.once("tasks", lambda key: [task.body["title"] for task in self.data.list(prefix=f"tasks/{user}/")])
        text = self.think(run, "briefing", f"Brief me on: {', '.join(tasks) or 'nothing'}")
        run.once("notify", lambda key: self.services.notify(user, text, key))

    def digest(self, run: RunContext) -> None:
        """Merges the webhooks of a user until none has arrived for a minute."""
        events = [run.input]
        while messages := run.receive("more", timeout_seconds=QUIET_TIME):
            events += [message.input for message in messages]
        user = run.thread.removeprefix("webhooks/")
        run.once("notify", lambda key: self.services.notify(user, f"News: {', '.join(events)}", key))

    def mail(self, run: RunContext) -> Any:
        """Sends a mail on each of three days, until it gets a reply."""
        if run.topic == "reply":
            # It has arrived after the last wait, so it is a run of its own.
            return f"late reply: {run.input}"
        for day in range(REMINDERS):
            run.once(f"mail-{day}", lambda key: self.services.mail(run.input["to"], run.input["text"], key))
            if replies := run.receive("reply", topic="reply", timeout_seconds=timedelta(days=1)):
                return replies[0].input
        return None

    def triage(self, run: RunContext) -> None:
        assert run.trigger is not None
        task_id = run.trigger["object_id"]
        # The task may have changed, or been deleted, since it has fired the trigger.
        title = run.once("read", lambda key: self.title_of(task_id))
        if title is None:
            return
        plan = self.think(run, "plan", f"Plan: {title}")
        # The task keeps its status. With the lease, this write doesn't fire the trigger again.
        run.once("store", lambda key: self.data.patch(task_id, {"body": {"plan": plan}}, lease=run.lease).commit_seq)

    def title_of(self, task_id: str) -> str | None:
        [task] = self.data.get_many([task_id])
        return None if task is None else str(task.body["title"])

    def think(self, run: RunContext, step: str, prompt: str) -> str:
        """Calls the model within the limits that all workers share."""
        if not spend(run, self.data, f"{step}-budget", cents=2, daily_cents=500):
            raise agentstate.RunFailed("the budget of today is used up")
        wait_for_turn(run, self.data, f"{step}-turn", calls=60, seconds=60)
        return str(run.once(step, lambda key: self.services.complete(prompt)))
