"""New tokens, signed with the server's key."""

from __future__ import annotations

import base64
import contextlib
import hmac
import json
import time
from collections.abc import Sequence

from typing_extensions import Unpack

from .errors import ConfigurationError
from .tokens import TokenLimits, _base64url, _expiry_after, _list_of

_DEFAULT_TTL_SECONDS = 3600
_KEY_BYTES = 32
_LISTS = frozenset({"ns", "ops", "roles", "regions"})


class TokenClaims(TokenLimits, total=False):
    """The content of a new token. Set ``ns`` and ``ops``, or ``roles``."""

    roles: Sequence[str]
    """Roles, whose permissions the token has in addition."""
    sub: str
    """The user or agent that holds the token. It is the author of its writes, and can be revoked."""
    jti: str
    """The id of the token, for logs, limits and revocation."""
    max_qps: int
    """The requests per second that each node accepts."""
    max_bytes: int
    """The maximum size of a request body."""
    kid: str
    """The server's ``CAP_KEY_ACTIVE_ID``. Default ``active``."""
    iss: str
    """The server's ``CAP_ISSUER``, if it has one."""
    aud: str
    """The server's ``CAP_AUDIENCE``, if it has one."""


def mint_token(key: str, **claims: Unpack[TokenClaims]) -> str:
    """Signs a token with the server's ``CAP_KEY_ACTIVE``, without a request. By default, it is valid for an hour.

    The key grants everything, so keep it in your backend; ``derive_token`` needs none.
    """
    header = {"alg": "HS256", "typ": "JWT", "kid": claims.pop("kid", "active")}
    expiry = _expiry_after(claims.pop("ttl_seconds", _DEFAULT_TTL_SECONDS))
    payload: dict[str, object] = {"iat": int(time.time()), "exp": expiry}
    for name, value in claims.items():
        if name not in TokenClaims.__optional_keys__:
            # A misspelled limit would silently not apply.
            raise ConfigurationError(f'"{name}" is not a claim of a token; use those of TokenClaims')
        if value is None:
            raise ConfigurationError(f"{name} is None; set or omit it")
        payload[name] = _list_of(name, value) if name in _LISTS else value
    has_grant = claims.get("ns") and claims.get("ops")
    has_only_roles = claims.get("roles") and "ns" not in claims and "ops" not in claims
    if not has_grant and not has_only_roles:
        raise ConfigurationError("a token needs ns and ops, or roles")
    signed = f"{_encoded(header)}.{_encoded(payload)}"
    return f"{signed}.{_base64url(hmac.digest(_secret_of(key), signed.encode(), 'sha256'))}"


def _encoded(part: object) -> str:
    return _base64url(json.dumps(part, separators=(",", ":")).encode())


def _secret_of(key: str | None) -> bytes:
    text = "".join((key or "").split()).rstrip("=").replace("-", "+").replace("_", "/")
    with contextlib.suppress(ValueError):
        secret = base64.b64decode(text + "=" * (-len(text) % 4), validate=True)
        if len(secret) >= _KEY_BYTES:
            return secret
    raise ConfigurationError(f"the key must be base64 of at least {_KEY_BYTES} bytes; pass CAP_KEY_ACTIVE")
