"""The request for a run, and the form in which it reaches a worker."""

from collections.abc import Mapping
from typing import Annotated, Any, Literal

from langgraph.types import Send
from pydantic import BaseModel, BeforeValidator, Field, model_validator

from .._errors import unsupported
from .._json import visible_metadata

ORDER = "langgraph"
"""The key of a run's metadata that has its order."""
JOB = "langgraph_job"
"""The key of a run's metadata that has a job of the server. The API doesn't show such a run."""

StreamMode = Literal[
    "values", "updates", "messages", "messages-tuple", "custom", "tools", "tasks", "checkpoints", "debug", "events"
]
Breakpoints = Literal["*"] | list[str]


def as_list(value: Any) -> Any:
    return value if isinstance(value, list) else [value]


class Body(BaseModel):
    """The JSON of a request. Null counts as absent, and newer clients may send further fields."""

    @model_validator(mode="before")
    @classmethod
    def _without_nulls(cls, fields: Any) -> Any:
        if not isinstance(fields, Mapping):
            return fields
        # Dropping one of these would lose a notification, or keep data that should expire.
        for name in ("webhook", "ttl", "extract"):
            if fields.get(name) and name not in cls.model_fields:
                raise unsupported(f"the field {name}")
        return {name: value for name, value in fields.items() if value is not None}


class Address(Body):
    checkpoint_id: str | None = None
    checkpoint_ns: str | None = None
    checkpoint_map: dict[str, str] | None = None


class Addressed(Body):
    checkpoint: Address = Address()
    checkpoint_id: str | None = None

    @property
    def address(self) -> dict[str, Any]:
        """The entries of ``configurable`` that name the checkpoint."""
        id = {"checkpoint_id": self.checkpoint_id} if self.checkpoint_id else {}
        return {**id, **self.checkpoint.model_dump(exclude_none=True)}


class Target(Body):
    node: str
    input: Any = None


class CommandFields(Body):
    resume: Any = None
    update: Any = None
    goto: Annotated[list[str | Target], BeforeValidator(as_list)] = []

    @property
    def changes(self) -> dict[str, Any]:
        """``update`` and ``goto`` as the arguments of a ``Command``."""
        update = self.update
        if isinstance(update, list) and all(isinstance(pair, list) and len(pair) == 2 for pair in update):
            update = [tuple(pair) for pair in update]
        goto = [Send(one.node, one.input) if isinstance(one, Target) else one for one in self.goto]
        return {name: value for name, value in {"update": update, "goto": goto}.items() if value}


class Config(Body):
    tags: list[str] = []
    recursion_limit: int | None = Field(default=None, ge=1)
    max_concurrency: int | None = Field(default=None, ge=1)
    metadata: dict[str, Any] = {}
    configurable: dict[str, Any] = {}


class RunRequest(Addressed):
    assistant_id: str
    input: Any = None
    command: CommandFields | None = None
    metadata: dict[str, Any] = {}
    config: Config = Config()
    context: dict[str, Any] = {}
    interrupt_before: Breakpoints | None = None
    interrupt_after: Breakpoints | None = None
    stream_mode: Annotated[list[StreamMode], BeforeValidator(as_list)] = ["values"]
    stream_subgraphs: bool = False
    multitask_strategy: Literal["reject", "interrupt", "rollback", "enqueue"] = "enqueue"
    if_not_exists: Literal["create", "reject"] = "reject"
    on_disconnect: Literal["cancel", "continue"] = "continue"
    on_completion: Literal["delete", "keep"] = "delete"
    after_seconds: float = Field(default=0, ge=0, le=3e9)

    @property
    def address(self) -> dict[str, Any]:
        return {**Address.model_validate(self.config.configurable).model_dump(exclude_none=True), **super().address}

    @property
    def settings(self) -> dict[str, Any]:
        """The client's part of ``configurable``. It must not pose as a user, or reach the internals of the graph."""
        given = visible_metadata({**self.config.configurable, **self.context})
        return {
            name: value
            for name, value in given.items()
            if not name.startswith(("__", "langgraph_auth")) and name not in Address.model_fields
        }


class Order(BaseModel):
    """A request that the server has accepted."""

    request: RunRequest
    user: dict[str, Any] | None = None
    is_temporary: bool = False
    """The run has no thread in the API."""
    input_may_answer: bool = False
    """The command ``run.start`` also resumes an interrupted thread."""

    def as_metadata(self) -> dict[str, Any]:
        """The request's input becomes that of the run."""
        return {ORDER: self.model_dump(mode="json", exclude_defaults=True, exclude={"request": {"input"}})}


def order_of(run: Any) -> Order:
    """Takes a run or its context. One that an SDK or a trigger has sent gets the defaults."""
    if not has_order(run):
        return Order(request=RunRequest(assistant_id=run.agent, input=run.input))
    order = Order.model_validate(run.metadata[ORDER])
    order.request.input = run.input
    return order


def has_order(run: Any) -> bool:
    return isinstance(run.metadata, Mapping) and ORDER in run.metadata


def job_of(run: Any) -> Mapping[str, Any] | None:
    return run.metadata.get(JOB) if isinstance(run.metadata, Mapping) else None
