"""The user of a request, and the decisions of a project's ``Auth`` about it."""

import inspect
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Any

from langgraph_sdk import Auth
from starlette.exceptions import HTTPException
from starlette.requests import Request

from ._json import jsonable

Filter = Mapping[str, Any]
"""The conditions that a handler has set on the metadata of a resource."""

_DEFAULTS: Mapping[str, Any] = {"is_authenticated": True, "permissions": ()}
_PARTS_OF_REQUEST: Mapping[str, Callable[[Request], Any]] = {
    "request": lambda request: request,
    "scope": lambda request: request.scope,
    "path": lambda request: request.url.path,
    "method": lambda request: request.method,
    "path_params": lambda request: request.path_params,
    "query_params": lambda request: request.query_params,
    "headers": lambda request: dict(request.scope["headers"]),
    "authorization": lambda request: request.headers.get("authorization"),
}


class User(Mapping[str, Any]):
    """The result of ``authenticate``. Its fields are both items and attributes."""

    def __init__(self, given: Any) -> None:
        if isinstance(given, str):
            given = {"identity": given}
        fields = dict(given) if isinstance(given, Mapping) else _fields_of(given)
        if not isinstance(fields.get("identity"), str) or not fields["identity"]:
            raise TypeError("the authenticate handler must return an identity, or a user that has one")
        self._given = given
        self._fields = {**_DEFAULTS, "display_name": fields["identity"], **fields}

    def __getitem__(self, name: str) -> Any:
        return self._fields[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._fields)

    def __len__(self) -> int:
        return len(self._fields)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return self._fields[name] if name in self._fields else getattr(self._given, name)

    def as_json(self) -> dict[str, Any]:
        fields: dict[str, Any] = jsonable(self._fields)
        return fields


def _fields_of(user: object) -> dict[str, Any]:
    names = [*getattr(user, "__dict__", ()), "identity", "display_name", *_DEFAULTS]
    return {name: getattr(user, name) for name in names if not name.startswith("_") and hasattr(user, name)}


class Guard:
    """Calls the handlers of an ``Auth``. The SDK has no public way to read them."""

    def __init__(self, auth: Auth) -> None:
        if (authenticate := auth._authenticate_handler) is None:
            raise ValueError("it has no handler with @auth.authenticate")
        parameters = inspect.signature(authenticate).parameters
        self._parameters = [name for name in parameters if name in _PARTS_OF_REQUEST or name == "body"]
        for name, parameter in parameters.items():
            is_required = parameter.default is parameter.empty and parameter.kind is not parameter.VAR_KEYWORD
            if is_required and name not in self._parameters:
                raise ValueError(f"authenticate has the parameter {name!r}; use body, {', '.join(_PARTS_OF_REQUEST)}")
        self._auth = auth
        self._authenticate = authenticate

    async def user_of(self, request: Request, body: Callable[[], Awaitable[Any]]) -> User:
        parts = {
            name: await body() if name == "body" else _PARTS_OF_REQUEST[name](request) for name in self._parameters
        }
        user: Any = self._authenticate(**parts)
        return User(await user if inspect.isawaitable(user) else user)

    async def allow(self, user: Any, resource: Any, action: Any, value: dict[str, Any]) -> Filter:
        """Asks the most specific handler, which may change ``value``. Raises 403 if it refuses."""
        keys = [(resource, action), (resource, "*"), ("*", action)]
        handlers = next((self._auth._handlers[key] for key in keys if key in self._auth._handlers), None)
        if not (handlers := handlers or self._auth._global_handlers):
            return {}
        context = Auth.types.AuthContext(permissions=user.permissions, user=user, resource=resource, action=action)
        try:
            decision = await handlers[-1](ctx=context, value=value)
        except AssertionError as error:
            raise HTTPException(403, str(error) or None) from None
        if decision is False:
            raise HTTPException(403)
        if decision is None or decision is True:
            return {}
        if not isinstance(decision, Mapping):
            raise TypeError(f"the handler for {resource}.{action} must return None, a boolean or a filter")
        filter: Filter = jsonable(decision)
        return filter


def matches(metadata: Mapping[str, Any], filter: Filter) -> bool:
    return all(_holds(metadata, name, condition) for name, condition in filter.items())


def _holds(metadata: Mapping[str, Any], name: str, condition: Any) -> bool:
    if name in ("$or", "$and"):
        return (any if name == "$or" else all)(matches(metadata, one) for one in condition)
    if name not in metadata:
        return False
    found = metadata[name]
    if not isinstance(condition, Mapping) or not any(key.startswith("$") for key in condition):
        return bool(found == condition)
    if unknown := condition.keys() - {"$eq", "$contains"}:
        raise ValueError(f"the filter of an auth handler has the operator {min(unknown)}; use $eq or $contains")
    if "$contains" in condition:
        wanted = condition["$contains"] if isinstance(condition["$contains"], list) else [condition["$contains"]]
        if not isinstance(found, list) or any(one not in found for one in wanted):
            return False
    return bool(found == condition.get("$eq", found))


def required_values(filter: Filter) -> dict[str, Any]:
    """Returns the values that each matching resource has, so that a search can use their index."""
    return {name: one.get("$eq") if isinstance(one, Mapping) else one for name, one in filter.items()}
