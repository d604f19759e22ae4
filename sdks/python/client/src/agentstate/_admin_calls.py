"""The requests below ``/admin/namespaces``."""

from __future__ import annotations

from pydantic import TypeAdapter

from ._answers import Request
from ._calls import Call, Page, _call_headers, _model, _page, encoded_id, json_of
from .erasure import Erasure
from .namespace_settings import NamespaceSettings, StoredSettings
from .options import CallOptions

# Additional time for the response to a change, because the node waits a while for its completion.
_CHANGE_SECONDS = 15.0
POLL_SECONDS = 0.5


def list_settings(options: CallOptions) -> Call[Page[StoredSettings]]:
    """Reads all settings, which are one page."""
    return Call("", _request("GET", "", options), _page(TypeAdapter(list[StoredSettings])))


def get_settings(ns: str, options: CallOptions) -> Call[StoredSettings]:
    """Reads the own settings of a namespace or a pattern."""
    return Call("", _request("GET", f"/{encoded_id(ns)}", options), _model(StoredSettings))


def set_settings(ns: str, settings: NamespaceSettings, options: CallOptions) -> Call[StoredSettings]:
    """Replaces the settings of a namespace or a pattern."""
    return Call("", _request("PUT", f"/{encoded_id(ns)}", options, json_of(settings)), _model(StoredSettings))


def delete_settings(ns: str, confirm: bool, options: CallOptions) -> Call[None]:
    """Deletes the settings of a namespace or a pattern."""
    query = "?confirm=true" if confirm else ""
    return Call("", _request("DELETE", f"/{encoded_id(ns)}{query}", options), lambda response: None)


def remove(ns: str, options: CallOptions) -> Call[Erasure]:
    """Starts the removal of a namespace."""
    return Call("", _request("POST", f"/{encoded_id(ns)}/removal", options), _model(Erasure))


def removal(ns: str, options: CallOptions) -> Call[Erasure]:
    """Reads the progress of a removal."""
    return Call("", _request("GET", f"/{encoded_id(ns)}/removal", options), _model(Erasure))


def _request(method: str, path: str, options: CallOptions, content: bytes | None = None) -> Request:
    headers = _call_headers(options)
    if content is not None:
        headers["content-type"] = "application/json"
    return Request(method, f"/admin/namespaces{path}", headers, content, 0.0 if method == "GET" else _CHANGE_SECONDS)
