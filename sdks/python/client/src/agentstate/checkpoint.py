"""Stores for the position of a watch, so that a restarted program resumes there."""

from __future__ import annotations

import os
import re
import time
from pathlib import Path
from typing import Protocol

from ._concurrency.per_process import current_process


class Checkpoint(Protocol):
    """Stores the position of a watch across restarts.

    A position is saved once its events are processed, that is, when the loop requests the next event. After a crash,
    the newest events may be delivered again; none is lost.
    """

    def load(self) -> int | None:
        """Returns the saved commit position, or ``None`` if there is none."""

    def save(self, position: int) -> None:
        """Saves a commit position up to which all events are processed."""


class FileCheckpoint:
    """Stores the position in a file. Each save syncs a new file and replaces the old one. Use one file per watch."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        """Sets the path of the file, which the first save creates."""
        self._path = Path(path)

    def load(self) -> int | None:
        """Returns the saved commit position, or ``None`` if there is no file."""
        try:
            text = self._path.read_text("ascii", "replace")
        except FileNotFoundError:
            return None
        if re.fullmatch(r"\d{1,16}\n", text) is None:
            raise ValueError(f"{self._path} does not contain a watch position; choose another file or delete it")
        return int(text)

    def save(self, position: int) -> None:
        """Saves the position. A crash leaves either the old or the new one."""
        written = self._path.with_name(f"{self._path.name}.new")
        with written.open("w", encoding="ascii") as file:
            file.write(f"{position}\n")
            file.flush()
            os.fsync(file.fileno())
        written.replace(self._path)


class CheckpointWriter:
    """Saves the position at most once per interval, and when the watch ends."""

    def __init__(self, checkpoint: Checkpoint | None, interval: float) -> None:
        self._checkpoint = checkpoint
        self._interval = interval
        self._saved_at = 0.0
        self._unsaved: int | None = None
        self._process = current_process()

    def processed(self, position: int) -> None:
        """Records that all events up to the position are processed."""
        if self._checkpoint is None:
            return
        self._unsaved, self._process = position, current_process()
        if time.monotonic() - self._saved_at >= self._interval:
            self.flush()

    def flush(self) -> None:
        """Saves the newest position if it is not saved yet. A forked child never saves that of its parent."""
        if self._checkpoint is None or self._unsaved is None or self._process != current_process():
            return
        position, self._unsaved = self._unsaved, None
        self._checkpoint.save(position)
        self._saved_at = time.monotonic()
