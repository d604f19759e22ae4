"""The versions that a watch has delivered most recently. A ``LEAVE`` event needs no request if its object is here."""

from __future__ import annotations

from collections import OrderedDict

from ..models import StoredObject

# The most bytes of JSON that one watch keeps.
_MAX_SIZE = 4 * 1024 * 1024


class LastVersions:
    """Keeps one version of each object, and drops the oldest ones."""

    def __init__(self) -> None:
        self._versions: OrderedDict[str, tuple[StoredObject, int]] = OrderedDict()
        self._size = 0

    def add(self, version: StoredObject, size: int) -> None:
        """Replaces the version of an object."""
        self.take(version.id)
        self._versions[version.id] = (version, size)
        self._size += size
        while self._size > _MAX_SIZE:
            self.take(next(iter(self._versions)))

    def take(self, id: str) -> StoredObject | None:
        """Removes the version of an object, and returns it."""
        version, size = self._versions.pop(id, (None, 0))
        self._size -= size
        return version
