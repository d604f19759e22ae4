"""The handler that serves an agent."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from agentstate import AsyncRunContext, ConfigurationError, RunFailed, RunInterrupted, StepRetry
from agentstate.adapters import Section, checked_policy
from pydantic import ValidationError
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.durable_exec import is_non_retryable
from pydantic_ai.exceptions import (
    ContentFilterError,
    FallbackExceptionGroup,
    ModelAuthenticationError,
    ModelNotFoundError,
    ModelRequestRejectedError,
    RunCancelled,
)

from ._attempt import Attempt
from ._steering import PROMPT, Steering, SteeringOption
from ._store import AgentStateConversationStore
from ._waits import thread_exemption

_REJECTIONS = (ModelRequestRejectedError, ContentFilterError)


def run_agent(
    agent: AbstractAgent[Any, Any],
    store: AgentStateConversationStore,
    *,
    deps: Any = None,
    scope: str | Callable[[AsyncRunContext], str | Awaitable[str]] | None = None,
    retry: StepRetry | None = None,
    steering: SteeringOption = False,
    **options: Any,
) -> Callable[[AsyncRunContext], Awaitable[Any]]:
    """Returns a handler for ``runs.serve``. A run's input is the user's prompt, and its thread is the conversation.

    The handler emits the model's text, asks for the results of deferred tools, and returns the output as JSON.
    ``deps`` and ``scope`` are values, or functions of the run. ``retry`` calls a tool again after an error that would
    fail the attempt. ``agent.run`` gets the other options, such as ``usage_limits``.

    With ``steering``, the model gets the messages that were sent with ``if_busy="join"`` before its next call. During
    an open approval, they wait; with ``steering="decline"``, they decline it.

    The store needs the namespace of the runs or, in a pool, their pattern.
    """
    checked_policy(retry)
    if steering not in (False, True, "decline"):
        raise ConfigurationError(f"steering is {steering!r}; use True, False or 'decline'")

    async def handle(run: AsyncRunContext) -> Any:
        own_store = store._for_handler(run)
        # In another namespace, a worker that has lost the run could still save its steps.
        if (namespace := own_store._tenants.objects.name) != run.namespace:
            needed = run.pattern or run.namespace
            raise RunFailed(f"the store has the namespace {namespace!r}; create it with namespace={needed!r}")
        try:
            prompt = PROMPT.validate_python(run.input)
        except ValidationError as error:
            raise RunFailed("the input is not a prompt; send a string or a list of user content") from error
        own_scope = await _value(scope, run)
        arguments = {**options, "deps": await _value(deps, run)}
        messages = Steering(run, own_store, declines=steering == "decline") if steering and run.can_receive else None
        with Section.of_attempt(thread_exemption()):
            attempt = Attempt(run, own_store, own_scope, messages)
            try:
                return await attempt.finish(agent, prompt, arguments, retry)
            except (asyncio.CancelledError, RunInterrupted) as error:
                # A stopped child continues from its last step if its parent is retried.
                if run.is_stopped and run.parent is None and (cancelled := RunCancelled.from_cancellation(error)):
                    await attempt.save_stopped(cancelled)
                raise
            except Exception as error:
                if rejections := _final_rejections(error):
                    # The provider would also reject all later runs with these messages.
                    if not all(isinstance(one, ModelAuthenticationError | ModelNotFoundError) for one in rejections):
                        may_be_inherited = attempt.is_first_request_shared
                        await attempt.abandon()
                        # The next attempt omits the messages of an earlier run that were rejected again.
                        if may_be_inherited:
                            raise
                    reasons = "; ".join(map(str, rejections))
                    raise RunFailed(f"the provider rejected the request: {reasons}") from error
                if is_non_retryable(error) or type(error) is RunCancelled:
                    raise RunFailed(f"{type(error).__name__}: {error}") from error
                raise

    return handle


def _final_rejections(error: Exception) -> list[Exception]:
    """Returns the rejections in an error, or none if one model of a ``FallbackModel`` may succeed later."""
    errors = _errors_in(error)
    rejections: list[Exception] = [one for one in errors if isinstance(one, _REJECTIONS)]
    return rejections if all(one in rejections or is_non_retryable(one) for one in errors) else []


def _errors_in(error: Exception) -> list[Exception]:
    if not isinstance(error, FallbackExceptionGroup):
        return [error]
    return [one for member in error.exceptions for one in _errors_in(member)]


async def _value(option: Any, run: AsyncRunContext) -> Any:
    value = option(run) if inspect.isroutine(option) else option
    return await value if inspect.isawaitable(value) else value
