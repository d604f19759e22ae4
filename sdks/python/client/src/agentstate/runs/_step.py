"""The arguments of one call of ``once``."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from ..errors import ConfigurationError
from ._jobs import in_thread
from ._run import checked_name
from ._thread_fallback import may_be_wrong_thread, needs_loop


@dataclass(frozen=True)
class Step:
    name: str
    function: Callable[[str], Any]
    repeat: bool
    errors: Sequence[type[Exception]]
    thread: bool | None

    def check(self) -> None:
        checked_name("name of a step", self.name)
        is_list = isinstance(self.errors, (list, tuple))
        if not is_list or not all(isinstance(kind, type) and issubclass(kind, Exception) for kind in self.errors):
            raise ConfigurationError(f"errors is {self.errors!r}; use a list of exception classes")
        if self.thread is not None and type(self.thread) is not bool:
            raise ConfigurationError(f"thread is {self.thread!r}; use True or False")

    async def call_from_loop(self, key: str, on_doubt: Callable[[Exception], object]) -> Any:
        """Can return an awaitable. ``on_doubt`` gets an error that the fallback's choice may have caused."""
        if inspect.iscoroutinefunction(self.function) or self.thread is False:
            return self.function(key)
        if self.thread is None and await needs_loop(self.function):
            return self.function(key)
        try:
            return await in_thread(partial(self.function, key))
        except Exception as error:
            if self.thread is None and may_be_wrong_thread(error):
                on_doubt(error)
            raise
