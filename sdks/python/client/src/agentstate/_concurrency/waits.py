"""Lets another thread or task end a wait for the network."""

from __future__ import annotations

from collections.abc import Callable


class Wait:
    """An attempt, or a read of a watch, that waits for an address."""

    is_ended = False
    _interrupt: Callable[[], object] | None = None

    def on_end(self, interrupt: Callable[[], object]) -> None:
        """Sets the function that interrupts the current step. Calls it at once if the wait has ended."""
        self._interrupt = interrupt
        if self.is_ended:
            interrupt()

    def end(self) -> None:
        """Makes the current step and all later ones fail."""
        self.is_ended = True
        if self._interrupt is not None:
            self._interrupt()
