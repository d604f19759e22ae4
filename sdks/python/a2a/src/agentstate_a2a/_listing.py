"""Finds a page of tasks in the order of ``ListTasks``: by the time of the status, then by id, both descending."""

from typing import Any, NamedTuple, cast

from a2a.types.a2a_pb2 import ListTasksRequest, Task, TaskState
from a2a.utils.errors import InvalidParamsError
from a2a.utils.task import ListTasksCursor, decode_list_tasks_cursor, encode_list_tasks_cursor
from agentstate import Filter, Query
from agentstate.session_log import Objects, segment

# Added to nanoseconds, so that every time from the year 1 to 9999 is positive.
_TIME_OFFSET = 10**20
_TIME_DIGITS = 21


class Page(NamedTuple):
    task_ids: list[str]
    next_token: str
    total: int


def tags_of(owner: str, context_id: str, state: int) -> dict[str, str]:
    """Returns the tags of a task, or those that a listing requires."""
    tags = {"owner": segment(owner)}
    if context_id:
        tags["context"] = segment(context_id)
    if state:
        tags["state"] = TaskState.Name(state) if state in TaskState.values() else str(state)
    return tags


def position_of(task: Task) -> str:
    """Returns a string that sorts like the task."""
    return _position(task.status.timestamp.ToNanoseconds() if task.status.HasField("timestamp") else None, task.id)


async def find_page(objects: Objects, owner: str, params: ListTasksRequest, size: int) -> Page:
    bounds: dict[str, str] = {}

    def matching(**more: str) -> Filter:
        where = {"where": {"$.position": bounds | more}, "allow_scan": True} if bounds or more else {}
        return cast(Filter, {"tags": tags_of(owner, params.context_id, params.status), **where})

    async def positions(filter: Filter, **options: Any) -> set[str]:
        query = cast(Query, {**filter, "fields": ["position"], "order": "-commit_seq"})
        heads = await objects.call(
            lambda ns: ns.query(query, page_size=1_000, consistency="linearizable", **options).all()
        )
        return {head.body["position"] for head in heads}

    if params.HasField("status_timestamp_after"):
        bounds["gte"] = _position(params.status_timestamp_after.ToNanoseconds(), "")
    total: int = await objects.call(lambda ns: ns.count(matching(), consistency="linearizable"))
    if params.page_token:
        bounds["lt"] = _parse_token(params.page_token)
    # The server can't sort by a field. But the page can't reach below the lowest of any `size + 1` tasks, and if those
    # are the last written, few others are above it.
    found = await positions(matching(), limit=size + 1)
    if len(found) > size:
        found |= await positions(matching(gte=min(found)))
    page = sorted(found, reverse=True)[:size]
    # A task that changed between the two queries has two positions.
    task_ids = list(dict.fromkeys(position[_TIME_DIGITS:] for position in page))
    return Page(task_ids, _token_of(page[-1]) if len(found) > size else "", total)


def _position(nanoseconds: int | None, task_id: str) -> str:
    time = 0 if nanoseconds is None else min(max(nanoseconds + _TIME_OFFSET, 1), 10**_TIME_DIGITS - 1)
    return f"{time:0{_TIME_DIGITS}}{task_id}"


def _token_of(position: str) -> str:
    time = int(position[:_TIME_DIGITS])
    return encode_list_tasks_cursor(ListTasksCursor(time - _TIME_OFFSET if time else None, position[_TIME_DIGITS:]))


def _parse_token(token: str) -> str:
    cursor = decode_list_tasks_cursor(token)
    if cursor is None or any("\ud800" <= character <= "\udfff" for character in cursor.task_id):
        raise InvalidParamsError(f"Invalid page token: {token}")
    return _position(cursor.timestamp_ns, cursor.task_id)
