"""Serves the assistant at the node in ``AGENTSTATE_ENDPOINT``."""

import threading

import agentstate

from assistant import Assistant
from services import Services

assistant = Assistant(agentstate.Client(), Services())
assistant.install()
assistant.add_user("ada", "Europe/London")

# Runs have no priorities. With slots of its own, a chat never waits for the briefings of a thousand users.
background = dict(assistant.handlers)
chat = {"chat": background.pop("chat")}
threading.Thread(target=assistant.runs.serve, args=[background], kwargs={"concurrency": 8}, daemon=True).start()
assistant.runs.serve(chat, concurrency=8)
