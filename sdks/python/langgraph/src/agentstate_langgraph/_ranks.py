"""Orders the writes of a task; see FORMAT.md of the TypeScript package."""

from agentstate import StoredObject

# More than the commits of one merge, and a power of two, so that ranks are exact.
_MERGE_ORDERS = 16_384


def rank_of(writes: StoredObject) -> float:
    """Returns the position of the last put. A renewal of the time to live saves it in the body."""
    merged = writes.commit_seq + writes.merge_order / _MERGE_ORDERS if writes.merge_order else writes.commit_seq
    rank: float = writes.body.get("rank", merged)
    return rank


def first_rank_of(writes: StoredObject) -> float:
    """Returns the position of the first put."""
    rank = rank_of(writes)
    return rank if int(rank) == writes.created_seq else writes.created_seq
