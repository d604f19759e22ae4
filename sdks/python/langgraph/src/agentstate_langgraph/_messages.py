"""Loads lists of LangChain messages with the same result as LangGraph's serializer, in about half of its time.

The serializer rebuilds each message through several layers of Python, which is a large share of the time of a load.
Any other value, and any unusual message, still goes through them.
"""

from typing import Any

import ormsgpack
from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, SystemMessage, ToolMessage
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer

from ._values import Serialized

# LangGraph's extension type for a pydantic model: [module, class, fields, method].
_MODEL = 5
_MODULES = b"langchain_core.messages."
# The headers of a list and of its first member end within this many bytes.
_FIRST_MODULE_BYTES = 64


def loads(serde: SerializerProtocol, serialized: Serialized) -> Any:
    """Returns the same as ``serde.loads_typed``."""
    type, content = serialized
    if type != "msgpack" or _MODULES not in content[:_FIRST_MODULE_BYTES] or not is_standard(serde):
        return serde.loads_typed(serialized)

    def unpack(code: int, data: bytes) -> object:
        if code == _MODEL:
            try:
                module, name, fields, _ = ormsgpack.unpackb(data)
                return _validated(_MODELS[module, name], fields)
            except Exception:  # The serializer has rules for other classes, nested objects and invalid fields.
                pass
        return serde.loads_typed((type, ormsgpack.packb(ormsgpack.Ext(code, data))))

    return ormsgpack.unpackb(content, ext_hook=unpack, option=ormsgpack.OPT_NON_STR_KEYS)


def is_standard(serde: SerializerProtocol) -> bool:
    """Whether it is LangGraph's serializer, with neither a hook nor pickle."""
    is_default = type(serde) is JsonPlusSerializer and not serde.pickle_fallback
    return is_default and not getattr(serde, "_custom_unpack_ext_hook", True)


def _validated(model: type[BaseMessage], fields: dict[str, Any]) -> Any:
    """Runs all validators, as the constructor does after three layers that only pass on its arguments."""
    return model.__pydantic_validator__.validate_python(fields, self_instance=object.__new__(model))


def _loads_alike(sample: BaseMessage) -> bool:
    """Whether the installed versions of LangGraph and LangChain treat a class as this module does."""
    try:
        serde = JsonPlusSerializer()
        expected = serde.loads_typed(serde.dumps_typed(sample))
        return bool(_validated(type(sample), sample.model_dump()).__getstate__() == expected.__getstate__())
    except Exception:
        return False


_SAMPLES = (
    AIMessage("a", id="b"),
    HumanMessage("a", id="b"),
    SystemMessage("a", id="b"),
    ToolMessage("a", id="b", tool_call_id="c"),
)
_MODELS = {(type(one).__module__, type(one).__name__): type(one) for one in _SAMPLES if _loads_alike(one)}
