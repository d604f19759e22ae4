"""The record of a thread, which exists before its first checkpoint and has its metadata."""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from agentstate import PreconditionFailedError, StoredObject

from ..._ids import record_id
from ..._json import json_text
from ..._readable_fields import metadata_tags
from .._errors import invalid, not_found
from .._project.graphs import Graph
from .._users import Filter, matches
from .orders import RunRequest
from .tenants import Tenant

THREAD = "langgraph.api-thread"
FINISHED = ("done", "stopped", "failed")
"""The statuses of runs that no longer keep their thread busy."""
_TEMPORARY_THREAD = "langgraph.api-temporary-thread"
_FORMAT = 1
# An object has at most 64 tags, and a run adds two keys.
_INDEXED_KEYS = 60


def queue_id(thread_id: str) -> str:
    """This object exists while the thread has unfinished runs. Its id is also the key of the thread's lease."""
    return f"runs/queue/{thread_id}"


def run_object_id(run_id: str) -> str:
    return f"runs/run/{run_id}"


class ThreadRecord(NamedTuple):
    stored: StoredObject

    @property
    def id(self) -> str:
        return str(self.stored.body["thread_id"])

    @property
    def metadata(self) -> dict[str, Any]:
        return dict(self.stored.body["metadata"])

    @property
    def is_temporary(self) -> bool:
        return self.stored.type == _TEMPORARY_THREAD

    @property
    def last_run(self) -> str | None:
        id: str | None = self.stored.body.get("last_run")
        return id

    @property
    def settings(self) -> dict[str, Any]:
        return dict(json.loads(self.stored.body.get("settings") or "{}"))

    @property
    def rollbacks(self) -> dict[str, int]:
        """The runs that must be removed. Each has the position of its first write, or 0 until that is known."""
        return dict(self.stored.body.get("rollbacks", {}))


async def find_thread(tenant: Tenant, id: str, **freshness: Any) -> ThreadRecord | None:
    [stored] = await tenant.objects.get_many([record_id(id)], **freshness)
    if stored and stored.body["format"] != _FORMAT:
        raise RuntimeError(f"the thread {id} has the format {stored.body['format']}; upgrade agentstate-langgraph")
    return ThreadRecord(stored) if stored else None


async def get_thread(tenant: Tenant, id: str, filter: Filter, *, may_be_temporary: bool = False) -> ThreadRecord:
    thread = await find_thread(tenant, id)
    if not thread or not matches(thread.metadata, filter) or (thread.is_temporary and not may_be_temporary):
        raise not_found("thread", id)
    return thread


def creation_of(id: str, metadata: Mapping[str, Any], ttl_seconds: int | None = None, **body: Any) -> dict[str, Any]:
    """Returns the operation that creates a thread. With a time to live, the thread is temporary."""
    return {
        "op": "put",
        "id": record_id(id),
        "body": {"format": _FORMAT, "thread_id": id, "metadata": metadata, **body},
        "tags": _tags_of(metadata),
        "if_none_match": True,
        **({"type": _TEMPORARY_THREAD, "ttl_seconds": ttl_seconds} if ttl_seconds else {"type": THREAD}),
    }


def metadata_of_graph(graph: Graph) -> dict[str, str]:
    return {"graph_id": graph.id, "assistant_id": graph.assistant_id}


def fields_of_run(run_id: str, graph: Graph, request: RunRequest) -> dict[str, Any]:
    """A factory may need the settings of the last run to build the graph that reads the thread."""
    return {"last_run": run_id, "settings": json_text(request.settings) if graph.is_factory else None}


def note_of_run(thread_id: str, run_id: str, graph: Graph, request: RunRequest) -> dict[str, Any]:
    """Returns the operation that makes a run the last one of its thread. It also wakes the thread's subscribers."""
    metadata = metadata_of_graph(graph)
    patch = {"body": {**fields_of_run(run_id, graph, request), "metadata": metadata}, "tags": metadata_tags(metadata)}
    return {"op": "patch", "id": record_id(thread_id), "patch": patch}


async def create_thread(tenant: Tenant, id: str, metadata: Mapping[str, Any]) -> ThreadRecord | None:
    """Returns ``None`` if the id is in use."""
    try:
        created = await tenant.objects.batch([creation_of(id, metadata)])
    except PreconditionFailedError:
        return None
    return ThreadRecord(StoredObject.model_validate(created.results[0]))


async def merge_metadata(tenant: Tenant, id: str, filter: Filter, changes: Mapping[str, Any]) -> ThreadRecord:
    while True:
        thread = await get_thread(tenant, id, filter)
        metadata = {**thread.metadata, **changes}
        body = {**thread.stored.body, "metadata": metadata}
        with suppress(PreconditionFailedError):
            stored = await tenant.objects.put(
                {"id": record_id(id), "type": THREAD, "body": body, "tags": _tags_of(metadata)},
                if_match=thread.stored.commit_seq,
            )
            return ThreadRecord(stored)


async def delete_thread(tenant: Tenant, id: str) -> None:
    """The record goes last, so that the request can be repeated after a failure. The runs include the crons."""
    await tenant.runs.terminate(id)
    while (await tenant.objects.delete_matching({"prefix": "runs/", "tags": {"thread": id}})).more:
        pass
    await tenant.saver.adelete_thread(id)


def _tags_of(metadata: Mapping[str, Any]) -> dict[str, str]:
    tags = metadata_tags(metadata)
    if len(tags.keys() - {"metadata.graph_id", "metadata.assistant_id"}) > _INDEXED_KEYS:
        raise invalid(f"the metadata has more than {_INDEXED_KEYS} short strings and integers; nest some of them")
    return tags
