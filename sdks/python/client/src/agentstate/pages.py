"""Listings that fetch their pages on demand."""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Generic, TypeVar

from ._calls import Page
from .options import PageOptions

Item = TypeVar("Item")
_DEFAULT_PAGE_SIZE = 100


class _PageCursor:
    """The cursor of the next page, and the number of remaining items."""

    def __init__(self, options: PageOptions) -> None:
        self._remaining = options.get("limit", sys.maxsize)
        self._page_size = options.get("page_size", _DEFAULT_PAGE_SIZE)
        self.cursor = options.get("cursor")
        self.is_done = self._remaining <= 0

    @property
    def limit(self) -> int:
        return min(self._remaining, self._page_size)

    def advance(self, page: Page[Item]) -> None:
        self._remaining -= len(page.items)
        self.cursor = page.next_cursor
        self.is_done = page.next_cursor is None or self._remaining <= 0


class Pages(Generic[Item]):
    """A listing that fetches its pages on demand.

    Each page is a separate read, so writes during the listing may or may not be included. No item is returned twice,
    except by queries ordered by ``commit_seq``: a write moves its object to another place in that order, so the object
    can be returned again or be left out.
    """

    def __init__(self, fetch: Callable[[int, str | None], Page[Item]], options: PageOptions) -> None:
        self._fetch = fetch
        self._options = options

    def __iter__(self) -> Iterator[Item]:
        for page in self.pages():
            yield from page.items

    def pages(self) -> Iterator[Page[Item]]:
        """Yields the items page by page."""
        position = _PageCursor(self._options)
        while not position.is_done:
            page = self._fetch(position.limit, position.cursor)
            position.advance(page)
            yield page

    def all(self) -> list[Item]:
        """Fetches all pages and returns their items in one list."""
        return list(self)

    def first(self) -> Item | None:
        """Returns the first item, or ``None`` if there is none."""
        return next(iter(Pages(self._fetch, {**self._options, "limit": 1})), None)


class AsyncPages(Generic[Item]):
    """A listing that fetches its pages on demand.

    Each page is a separate read, so writes during the listing may or may not be included. No item is returned twice,
    except by queries ordered by ``commit_seq``: a write moves its object to another place in that order, so the object
    can be returned again or be left out.
    """

    def __init__(self, fetch: Callable[[int, str | None], Awaitable[Page[Item]]], options: PageOptions) -> None:
        self._fetch = fetch
        self._options = options

    async def __aiter__(self) -> AsyncIterator[Item]:
        async for page in self.pages():
            for item in page.items:
                yield item

    async def pages(self) -> AsyncIterator[Page[Item]]:
        """Yields the items page by page."""
        position = _PageCursor(self._options)
        while not position.is_done:
            page = await self._fetch(position.limit, position.cursor)
            position.advance(page)
            yield page

    async def all(self) -> list[Item]:
        """Fetches all pages and returns their items in one list."""
        return [item async for item in self]

    async def first(self) -> Item | None:
        """Returns the first item, or ``None`` if there is none."""
        return next(iter(await AsyncPages(self._fetch, {**self._options, "limit": 1}).all()), None)
