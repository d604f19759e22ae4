"""All private names of LangGraph's savers and stores that a copy needs. Their public methods hide parts of the data.

The import checks the store in memory. The packages for SQL are optional, so their names are checked when they are used.
"""

from typing import Any

from langgraph.store.memory import InMemoryStore

_SAMPLE = InMemoryStore(index={"dims": 1, "embed": lambda texts: [[0.0] for _ in texts]})
_FIELDS = "__tokenized_fields"
_IS_KNOWN = hasattr(_SAMPLE, "_data") and hasattr(_SAMPLE, "_vectors") and _FIELDS in (_SAMPLE.index_config or {})


def items_of(memory_store: Any) -> Any:
    """Returns the items by namespace and key."""
    _require(_IS_KNOWN, memory_store)
    return memory_store._data


def vectors_of(memory_store: Any) -> Any:
    """Returns the vectors by namespace, key and path."""
    _require(_IS_KNOWN, memory_store)
    return memory_store._vectors


def indexed_paths_of(store: Any) -> Any:
    """Returns pairs of a path and its tokens."""
    _require(_FIELDS in store.index_config, store)
    return store.index_config[_FIELDS]


def cursor_of(postgres: Any) -> Any:
    _require(hasattr(postgres, "_cursor"), postgres)
    return postgres._cursor()


def has_task_paths(saver: Any, is_postgres: bool) -> bool:
    return bool(getattr(saver, "_has_task_path", is_postgres))


def _require(is_known: bool, owner: object) -> None:
    if not is_known:
        raise RuntimeError(f"this version of {type(owner).__name__} can't be copied; upgrade the adapter")
