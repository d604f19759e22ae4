"""Tokens with fewer permissions, for sub-agents."""

from __future__ import annotations

import base64
import hmac
import json
import math
import re
import secrets
import time
from collections.abc import Sequence
from typing import Literal

from typing_extensions import TypedDict, Unpack

from ._answers import Answer
from .errors import ConfigurationError, ProtocolError

_JWT = re.compile(r"([\w-]+)\.[\w-]+\.[\w~-]*[\w-]", re.ASCII)


class TokenLimits(TypedDict, total=False):
    """The limits of a derived token. It never has more permissions than its parent; omitted limits are inherited."""

    ns: str | Sequence[str]
    """Namespaces; a trailing ``*`` matches a prefix."""
    ops: Sequence[Literal["PUT", "GET", "DELETE", "WATCH", "LEASE", "ANSWER", "ADMIN"]]
    """Operations."""
    regions: Sequence[str]
    """Regions whose nodes accept the token."""
    ttl_seconds: float
    """Validity from now. Nodes tolerate another 60 seconds for differences between clocks."""


def derive_token(parent: str, **limits: Unpack[TokenLimits]) -> str:
    """Derives a token with fewer permissions, for instance for a sub-agent, without a request.

    Its holder can narrow it further, but can't recover the parent. For a token of an identity provider, use
    ``Client.derive_token``.
    """
    if not _is_derivable(parent):
        raise ConfigurationError("a token of an identity provider has to be sealed first; use client.derive_token()")
    # The parent's last part is the key of the new one, and is left out; see libs/tokens/FORMAT.md.
    is_derived = "~" in parent
    head, _, key = parent.rpartition("~" if is_derived else ".")
    link = _base64url(json.dumps(_restriction_of(limits), separators=(",", ":")).encode())
    proof = _base64url(hmac.digest(key.encode(), link.encode(), "sha256"))
    return f"{head}{'' if is_derived else '.'}~{link}~{proof}"


class ParentToken:
    """Keeps the sealed form of a client's token, so that each token of an identity provider needs one request."""

    def __init__(self) -> None:
        self._sealed: dict[str | None, str] = {}

    def derivable(self, token: str | None) -> str | None:
        """Returns the token in a form that ``derive_token`` accepts, or ``None`` if a node has to seal it."""
        if token is None:
            raise ConfigurationError('this client has no token to derive from; set the "token" option')
        return token if _is_derivable(token) else self._sealed.get(token)

    def keep(self, token: str | None, response: Answer) -> str:
        """Stores and returns the sealed token in a node's response."""
        try:
            sealed = str(json.loads(response.content)["token"])
        except (ValueError, KeyError, TypeError):
            raise ProtocolError("the response contains no token") from None
        self._sealed = {token: sealed}
        return sealed


def _restriction_of(limits: TokenLimits) -> dict[str, object]:
    restriction: dict[str, object] = {"nonce": secrets.token_hex(16)}
    for name, value in limits.items():
        if name == "ttl_seconds":
            restriction["exp"] = _expiry_after(value)
        elif name not in ("ns", "ops", "regions"):
            # A misspelled limit would silently pass on all permissions.
            raise ConfigurationError(f'"{name}" is not a limit of a token; use ns, ops, regions or ttl_seconds')
        else:
            restriction[name] = _list_of(name, value)
    return restriction


def _expiry_after(ttl_seconds: object) -> int:
    if not isinstance(ttl_seconds, (int, float)) or not 0 < ttl_seconds < math.inf:
        raise ConfigurationError("ttl_seconds must be a positive number")
    return math.ceil(time.time() + ttl_seconds)


def _list_of(name: str, value: object) -> list[object]:
    if not isinstance(value, Sequence):
        raise ConfigurationError(f"{name} must be a list of strings")
    return [value] if isinstance(value, str) else list(value)


def _is_derivable(token: str) -> bool:
    parts = _JWT.fullmatch(token)
    try:
        algorithm = json.loads(base64.urlsafe_b64decode(f"{parts[1]}==" if parts else ""))["alg"]
    except (ValueError, KeyError, TypeError):
        raise ConfigurationError("the token is not a JWT; check that it is complete and has no spaces") from None
    return algorithm == "HS256" or "~" in token


def _base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")
