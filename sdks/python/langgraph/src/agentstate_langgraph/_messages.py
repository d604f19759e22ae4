"""Serializes lists of LangChain messages to the same bytes as LangGraph's serializer, in a third of its time.

Every step serializes all messages of a conversation, and every load rebuilds them. The serializer does that through
several layers of Python for each message. Any other value, and any unusual message, still goes through them.
"""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import ormsgpack
from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, SystemMessage, ToolMessage
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer

from ._values import Serialized

# LangGraph's extension type for a pydantic model: [module, class, fields, method].
_MODEL = 5
_METHOD = "model_validate_json"
_MODULES = b"langchain_core.messages."
# The headers of a list and of its first member end within this many bytes.
_FIRST_MODULE_BYTES = 64
# With these options and without a default, anything but plain data raises an error.
_PLAIN = (
    ormsgpack.OPT_PASSTHROUGH_DATACLASS
    | ormsgpack.OPT_PASSTHROUGH_DATETIME
    | ormsgpack.OPT_PASSTHROUGH_ENUM
    | ormsgpack.OPT_PASSTHROUGH_SUBCLASS
    | ormsgpack.OPT_PASSTHROUGH_UUID
)
# The fields in which messages with only text differ.
_BLANK = dict.fromkeys(("content", "id", "response_metadata"))
# This validator only concerns tool calls. A class with any other one is always validated.
_KNOWN_VALIDATORS = {"_backwards_compat_tool_calls"}
_set = object.__setattr__


class _Kind(NamedTuple):
    """A class of messages. Reading these attributes from a pydantic class takes longer than packing a message."""

    model: type[BaseMessage]
    module: str
    name: str
    field_count: int
    validate: Callable[..., object]
    defaults: Mapping[str, object] | None
    """The fields of a message with only text, overlaid with ``_BLANK``; ``None`` if every message is validated."""

    @staticmethod
    def of(sample: BaseMessage) -> "_Kind":
        model = type(sample)
        validators = {*model.__pydantic_decorators__.model_validators, *model.__pydantic_decorators__.field_validators}
        defaults = {**sample.model_dump(), **_BLANK} if validators <= _KNOWN_VALIDATORS else None
        count, validate = len(model.__pydantic_fields__), model.__pydantic_validator__.validate_python
        return _Kind(model, model.__module__, model.__name__, count, validate, defaults)

    def build(self, fields: dict[str, Any]) -> Any:
        """Returns the same as the constructor.

        A message with only text skips the validators, which don't change it. That saves a tenth of a load.
        """
        message = object.__new__(self.model)
        if {**fields, **_BLANK} != self.defaults or not type(fields["content"]) is type(fields["id"]) is str:
            return self.validate(fields, self_instance=message)
        _set(message, "__dict__", fields)
        _set(message, "__pydantic_fields_set__", set(fields))
        _set(message, "__pydantic_extra__", {})
        _set(message, "__pydantic_private__", None)
        return message


def dumps(serde: SerializerProtocol, value: object) -> Serialized:
    """Returns the same as ``serde.dumps_typed``."""
    if type(value) is list and value and type(value[0]) in _KINDS and is_standard(serde):
        value = _packed(value, _KINDS)
    return serde.dumps_typed(value)


def loads(serde: SerializerProtocol, serialized: Serialized) -> Any:
    """Returns the same as ``serde.loads_typed``."""
    type, content = serialized
    if type != "msgpack" or _MODULES not in content[:_FIRST_MODULE_BYTES] or not is_standard(serde):
        return serde.loads_typed(serialized)

    def unpack(code: int, data: bytes) -> object:
        if code == _MODEL:
            try:
                module, name, fields, _ = ormsgpack.unpackb(data)
                return _KINDS_BY_NAME[module, name].build(fields)
            except Exception:  # The serializer has rules for other classes, nested objects and invalid fields.
                pass
        return serde.loads_typed((type, ormsgpack.packb(ormsgpack.Ext(code, data))))

    return ormsgpack.unpackb(content, ext_hook=unpack, option=ormsgpack.OPT_NON_STR_KEYS)


def is_standard(serde: SerializerProtocol) -> bool:
    """Whether it is LangGraph's serializer, with neither a hook nor pickle."""
    # Pickle can't store packed messages.
    is_default = type(serde) is JsonPlusSerializer and not serde.pickle_fallback
    return is_default and not getattr(serde, "_custom_unpack_ext_hook", True)


def _packed(members: list[Any], kinds: Mapping[type, _Kind]) -> list[object]:
    """Packs each message whose fields equal the result of ``model_dump``. A call for each would double the time."""
    packed = members.copy()
    for at, one in enumerate(members):
        kind = kinds.get(type(one))
        if kind and not one.__pydantic_extra__ and len(fields := one.__dict__) == kind.field_count:
            try:
                content = ormsgpack.packb((kind.module, kind.name, fields, _METHOD), option=_PLAIN)
            except ormsgpack.MsgpackEncodeError:
                continue
            packed[at] = ormsgpack.Ext(_MODEL, content)
    return packed


def _is_treated_alike(sample: BaseMessage) -> bool:
    """Whether the installed versions of LangGraph and LangChain treat a class as this module does."""
    try:
        kind, serde = _Kind.of(sample), JsonPlusSerializer()
        stored = serde.dumps_typed(sample)
        is_packed_alike = stored == ("msgpack", ormsgpack.packb(_packed([sample], {kind.model: kind})[0]))
        loaded = kind.build(sample.model_dump())
        return is_packed_alike and bool(loaded.__getstate__() == serde.loads_typed(stored).__getstate__())
    except Exception:
        return False


_SAMPLES = (
    AIMessage("a", id="b"),
    HumanMessage("a", id="b"),
    SystemMessage("a", id="b"),
    ToolMessage("a", id="b", tool_call_id="c"),
)
_KINDS = {type(one): _Kind.of(one) for one in _SAMPLES if _is_treated_alike(one)}
_KINDS_BY_NAME = {(kind.module, kind.name): kind for kind in _KINDS.values()}
