"""The threads, runs and crons of the API, as objects, runs and triggers of AgentState; see FORMAT.md."""
