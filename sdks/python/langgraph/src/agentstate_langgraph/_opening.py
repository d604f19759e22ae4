"""Lets the saver and the store be opened like those of LangGraph."""

from collections.abc import Generator
from typing import Any, TypeVar

from ._connection import Connection

Self = TypeVar("Self", bound="Openable")


class Done:
    """The result of ``setup``. Code that was written for an asynchronous saver or store can await it."""

    def __await__(self) -> Generator[None, None, None]:
        yield from ()


class Openable:
    _opened: Connection
    """The connection of the constructor. Its namespace can be a pattern."""

    @classmethod
    def from_conn_string(cls: type[Self], conn_string: str, **options: Any) -> Self:
        """Connects to a URL, with the options of the constructor. ``with`` and ``async with`` close the connection."""
        create: Any = cls
        opened: Self = create(conn_string, **options)
        return opened

    def close(self) -> None:
        """Closes the client, if it was created from a URL."""
        self._opened.close()

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()
