"""Copies a conversation between two sessions."""

from agents import Session

# Overrides the limit of a session's settings. Every database accepts this number.
_ALL_ITEMS = 2**31 - 1


async def copy_session(source: Session, target: Session) -> int:
    """Copies all items between any two sessions, and returns their verified number. After a failure, call it again.

    Raises ``ValueError`` if the target has another conversation.
    """
    items, present = await source.get_items(_ALL_ITEMS), await target.get_items(_ALL_ITEMS)
    if items[: len(present)] != present[: len(items)]:
        raise ValueError(f"session {target.session_id!r} of the target has other items; clear it, or use another id")
    await target.add_items(items[len(present) :])
    if (await target.get_items(_ALL_ITEMS))[: len(items)] != items:
        raise ValueError(f"session {target.session_id!r} differs in the target; clear it, and copy it again")
    return len(items)
