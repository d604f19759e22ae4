"""The handler that serves an agent."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

import agents
from agentstate import (
    AsyncClient,
    AsyncRunContext,
    ChildRunError,
    QuestionTimeoutError,
    RunFailed,
    RunInterrupted,
    StepRetry,
)
from agentstate.adapters import Section, checked_policy, exempt_waiting_threads

from ._attempt import Attempt
from ._internals import RETRY
from ._session import AgentStateSession

_REJECTED_STATUSES = (400, 404, 413, 422)


def run_agent(
    agent: agents.Agent[Any],
    client: AsyncClient,
    *,
    context: Any = None,
    ttl_minutes: float | None = None,
    retry: StepRetry | None = None,
    **options: Any,
) -> Callable[[AsyncRunContext], Awaitable[Any]]:
    """Returns a handler for ``runs.serve``. A run's input is the user's message, and its thread is the session.

    The handler emits the model's text, asks for the approvals of tools, and returns the final output as JSON.
    ``context`` is a value, or a function of the run. ``ttl_minutes`` is that of the session. ``retry`` calls a
    function tool again after an error, before the model gets that error. ``Runner.run_streamed`` gets the other
    options, such as ``max_turns``, ``hooks`` and ``run_config``.

    The session is in the namespace of its run, so one handler serves all tenants of a pool.
    """
    checked_policy(retry)

    async def handle(run: AsyncRunContext) -> Any:
        if not isinstance(run.input, str | list):
            raise RunFailed("the input is not a message; send a string or a list of input items")
        value = context(run) if inspect.isroutine(context) else context
        value = await value if inspect.isawaitable(value) else value
        session = AgentStateSession(client, run.thread, namespace=run.namespace, ttl_minutes=ttl_minutes)
        exempt_waiting_threads()
        RETRY.set(retry)
        with Section.of_attempt():
            attempt = Attempt(run, agent, session.for_run(run), value, options)
            try:
                return await attempt.finish()
            except (asyncio.CancelledError, RunInterrupted):
                # A stopped child continues from its last step if its parent is retried.
                if run.is_stopped and run.parent is None:
                    await attempt.save_stopped()
                raise
            except agents.AgentsException as error:
                # The SDK wraps these errors of a tool. After another attempt, a successor would also get them again.
                if isinstance(error.__cause__, ChildRunError | QuestionTimeoutError):
                    raise RunFailed(str(error)) from error
                if not attempt.is_final(error):
                    raise
                await attempt.save_failed()
                raise RunFailed(f"{type(error).__name__}: {error}") from error
            except Exception as error:
                # The message stays out of the session, or the provider would reject all later runs.
                if getattr(error, "status_code", None) in _REJECTED_STATUSES and attempt.is_in_model_call:
                    raise RunFailed(f"the provider rejected the request: {error}") from error
                raise

    return handle
