"""A take of messages, from its request until the handler has settled after the response."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from .scopes import Branch, Scope


@dataclass(eq=False)
class OpenTake:
    scopes: Sequence[Scope]
    caller: object
    """The task or the thread that gets the messages."""
    is_finished: bool = False
    decisions: list[Callable[[], None]] = field(default_factory=list)
    """The ends of other branches of races. They wait, so that the messages don't go to a loser."""

    def belongs_to(self, branch: Branch, competitor: object) -> bool:
        return competitor is self.caller or any(scope.branch is branch for scope in self.scopes)
