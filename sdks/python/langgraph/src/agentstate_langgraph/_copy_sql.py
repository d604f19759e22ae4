"""Runs SQL on the connection of one of LangGraph's SQLite or PostgreSQL savers or stores, synchronous or not.

Their public methods can't list in constant memory, and hide task paths, expiry and vectors.
"""

import asyncio
from collections.abc import Coroutine, Sequence
from contextlib import suppress
from inspect import iscoroutine, iscoroutinefunction
from typing import Any

from ._copy_internals import cursor_of

Row = tuple[Any, ...]


def is_a(instance: object, *names: str) -> bool:
    """Like ``isinstance`` for LangGraph's classes, whose packages may not be installed."""
    return any(one.__module__.startswith("langgraph.") and one.__name__ in names for one in type(instance).__mro__)


def set_up(owner: Any) -> None:
    """Creates the tables or indexes of a saver or store, if it has any."""
    if iscoroutine(pending := getattr(owner, "setup", lambda: None)()):
        _wait(owner, pending)


def _wait(owner: Any, work: Coroutine[Any, Any, Any]) -> Any:
    running = None
    with suppress(RuntimeError):
        running = asyncio.get_running_loop()
    if running is owner.loop:
        work.close()
        raise RuntimeError(f"{type(owner).__name__} needs this event loop; await acopy_threads or acopy_items")
    return asyncio.run_coroutine_threadsafe(work, owner.loop).result()


class Sql:
    def __init__(self, owner: Any, is_postgres: bool) -> None:
        self._owner = owner
        self.is_postgres = is_postgres
        if not is_postgres:
            # SQLite's classes do this on their first use.
            set_up(owner)

    @classmethod
    def of(cls, owner: object, kind: str) -> "Sql | None":
        """``kind`` is ``Saver`` or ``Store``."""
        if is_a(owner, f"Postgres{kind}", f"AsyncPostgres{kind}"):
            return cls(owner, is_postgres=True)
        return cls(owner, is_postgres=False) if is_a(owner, f"Sqlite{kind}", f"AsyncSqlite{kind}") else None

    def run(self, statement: str, *values: object) -> list[Row]:
        """Runs and commits a statement whose placeholders are ``?``."""
        owner = self._owner
        statement = statement.replace("?", "%s") if self.is_postgres else statement
        if iscoroutinefunction(owner.setup):
            return list(_wait(owner, self._run_async(statement, values)))
        if self.is_postgres:
            with cursor_of(owner) as cursor:
                cursor.execute(statement, values)
                return [tuple(row.values()) for row in cursor.fetchall()] if statement.startswith("SELECT") else []
        with owner.lock, owner.conn:
            return [tuple(row) for row in owner.conn.execute(statement, values)]

    async def _run_async(self, statement: str, values: Sequence[object]) -> list[Row]:
        owner = self._owner
        if self.is_postgres:
            async with cursor_of(owner) as cursor:
                await cursor.execute(statement, values)
                rows = await cursor.fetchall() if statement.startswith("SELECT") else []
                return [tuple(row.values()) for row in rows]
        async with owner.lock:
            rows = await owner.conn.execute_fetchall(statement, values)
            await owner.conn.commit()
            return [tuple(row) for row in rows]
