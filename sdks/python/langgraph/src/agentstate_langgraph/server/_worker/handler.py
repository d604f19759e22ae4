"""The handler of all graphs: it performs a job of the server, or prepares a turn and reports its end."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any
from uuid import NAMESPACE_OID, UUID, uuid5

from agentstate import AgentStateError, AsyncRunContext, NotFoundError, RunFailed
from agentstate.adapters import error_for_worker

from ..._serving.execution import FINAL_ERRORS
from ..._serving.tenants import injected
from ..._serving.thread import UnreadableState
from ...saver import AgentStateSaver
from ...store import AgentStateStore
from .._json import error_json, visible_metadata
from .._project.graphs import Graph, Use, context_for
from .._resources.crons import fire
from .._resources.orders import CommandFields, Order, RunRequest, has_order, job_of, order_of
from .._resources.runs import send_job, send_run
from .._resources.states import States, identity_config
from .._resources.tenants import Tenant, Tenants
from .._resources.threads import ThreadRecord, find_thread, note_of_run
from .._users import User
from .ledger import TIMED_OUT, Ledger
from .recorder import Recorder
from .rollback import roll_back
from .turn import Turn


class Handler:
    def __init__(self, tenants: Tenants) -> None:
        client, pattern = tenants.client, tenants.pattern
        self._tenants = tenants
        self._saver = AgentStateSaver(client, pattern)
        self._expiring_saver = AgentStateSaver(client, pattern, ttl_minutes=tenants.retention_seconds / 60)
        self._store = AgentStateStore(client, pattern, **tenants.project.store_options)

    async def __call__(self, run: AsyncRunContext) -> Any:
        tenant = self._tenants.named(run.namespace)
        graph = tenant.project.graphs[run.agent or ""]
        thread = await find_thread(tenant, run.thread, min_seq=run.lease.token)
        if thread and run.id in thread.rollbacks:
            return {"graph": "interrupted"}
        min_seq = run.lease.token
        if thread and thread.rollbacks:
            min_seq = await roll_back(tenant, self._fenced(self._saver, run), thread, run)
        job = job_of(run)
        if job is None:
            return await self._execute(tenant, graph, run, thread, min_seq)
        if job["type"] == "cron":
            return {"run": await fire(tenant, graph, run, job)}
        if job["type"] == "timeout" and thread:
            return {"run": await _time_out(tenant, graph, run, thread, job)}
        return None

    async def _execute(
        self, tenant: Tenant, graph: Graph, run: AsyncRunContext, thread: ThreadRecord | None, min_seq: int
    ) -> Any:
        order = order_of(run)
        request = order.request
        is_noted = has_order(run) and run.id == run.first_id and not request.after_seconds
        if thread and not is_noted:
            with suppress(NotFoundError):
                await tenant.objects.batch([note_of_run(run.thread, run.id, graph, request)], lease=run.lease)
        recorder = Recorder(run, request.stream_mode, has_subgraphs=request.stream_subgraphs)
        await recorder.begin()
        saver = self._expiring_saver if order.is_temporary else self._saver
        ledger = Ledger(self._fenced(saver, run), run.first_id)
        user = User(order.user) if order.user else None
        config, context = _arguments_of(graph, run, order, user)
        breakpoints = {
            "interrupt_before_nodes": request.interrupt_before,
            "interrupt_after_nodes": request.interrupt_after,
        }
        replaced = {name: nodes for name, nodes in breakpoints.items() if nodes}
        try:
            use = Use("threads.create_run", config, injected(self._store, run), user, context)
            async with graph.built(use, checkpointer=saver, store=self._store, **replaced) as built:
                turn = Turn(tenant, built, run, order, recorder, ledger, min_seq)
                is_interrupted = await turn.advance(config, context_for(built, context))
        except Exception as error:
            recorder.add("error", error_json(_original_of(error)))
            if isinstance(error, AgentStateError) or error_for_worker(error):
                raise
            raise RunFailed(f"{type(error).__name__}: {error}") from error
        for id, seconds in ledger.timeouts.items() if is_interrupted else ():
            job = {"type": "timeout", "interrupt": id, "order": order.as_metadata()}
            job_id = str(uuid5(NAMESPACE_OID, f"{run.first_id}/{id}"))
            await send_job(tenant, run.thread, graph.id, job, id=job_id, delay_seconds=seconds, lease=run.lease)
        return {"graph": "interrupted" if is_interrupted else "completed"}

    @staticmethod
    def _fenced(saver: AgentStateSaver, run: AsyncRunContext) -> AgentStateSaver:
        return injected(saver, run).fenced_by(run.thread, run.lease)


def _original_of(error: Exception) -> BaseException:
    """The adapter wraps the errors that another attempt would get again."""
    cause = error.__cause__
    is_wrapped = isinstance(error, UnreadableState) or (type(error) is RunFailed and isinstance(cause, FINAL_ERRORS))
    return cause if cause and is_wrapped else error


def _arguments_of(graph: Graph, run: AsyncRunContext, order: Order, user: User | None) -> tuple[dict[str, Any], Any]:
    """Returns the config and the context. As in LangGraph's server, each also gets the values of the other."""
    request = order.request
    given = request.settings
    ids = {"run_id": run.first_id, "thread_id": run.thread, "graph_id": graph.id, "assistant_id": graph.assistant_id}
    config = {
        **request.config.model_dump(exclude_defaults=True),
        "run_name": graph.id,
        "configurable": {"user_id": user.identity if user else "", **given, **ids, **identity_config(user)},
        "metadata": {**visible_metadata(request.metadata), **ids},
    }
    with suppress(ValueError):
        config["run_id"] = UUID(run.first_id)
    context = request.context or {name: value for name, value in given.items() if name not in ids}
    return config, context


async def _time_out(
    tenant: Tenant, graph: Graph, run: AsyncRunContext, thread: ThreadRecord, job: Mapping[str, Any]
) -> str | None:
    """Resumes a question of ``ask`` that is still open after its timeout. Returns the id of that run."""
    order = Order.model_validate(*job["order"].values())
    state = await States(tenant, thread, User(order.user) if order.user else None).get()
    if not state or all(one.id != job["interrupt"] for one in state.interrupts):
        return None
    kept = {"assistant_id", "metadata", "config", "context", "stream_mode", "stream_subgraphs"}
    order.request = RunRequest.model_validate(order.request.model_dump(include=kept))
    order.request.command = CommandFields(resume={job["interrupt"]: TIMED_OUT})
    order.request.config.configurable.pop("checkpoint_id", None)
    id = str(uuid5(NAMESPACE_OID, run.first_id))
    await send_run(tenant, id, graph, order, thread)
    return id
