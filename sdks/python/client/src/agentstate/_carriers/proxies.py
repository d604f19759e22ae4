"""The proxy variables. httpx2 would prepare every proxy at once, and fail on a SOCKS proxy that is for other hosts."""

from __future__ import annotations

import urllib.request
from collections.abc import Callable
from typing import Generic, TypeVar

import httpx2

from ..errors import ConfigurationError

Inner = TypeVar("Inner", httpx2.HTTPTransport, httpx2.AsyncHTTPTransport)


class Proxies:
    """The settings at the time of its creation."""

    def __init__(self) -> None:
        self._settings = urllib.request.getproxies()

    def of(self, url: httpx2.URL) -> str | None:
        """Returns the proxy for a URL, if it has one."""
        proxy = self._settings.get(url.scheme) or self._settings.get("all")
        if not proxy or any(_exempts(entry, url) for entry in self._settings.get("no", "").split(",")):
            return None
        return proxy if "://" in proxy else f"http://{proxy}"


def _exempts(entry: str, url: httpx2.URL) -> bool:
    """``a.com`` in ``NO_PROXY`` includes its subdomains; ``.a.com`` and ``*.a.com`` mean only those."""
    scheme, _, rest = entry.strip().lower().rpartition("://")
    name = rest.partition("/")[0]
    if not name or scheme not in ("", "all", url.scheme):
        return False
    spellings = url.host, f"[{url.host}]", url.netloc.decode()
    return name == "*" or any(one == name or one.endswith(f".{name.lstrip('*.')}") for one in spellings)


class _Transports(Generic[Inner]):
    """Creates the transport of a proxy when a request needs it."""

    def __init__(self, create: Callable[[str | None], Inner]) -> None:
        self._create: Callable[[str | None], Inner] = create
        self._proxies = Proxies()
        self._by_proxy: dict[str | None, Inner] = {None: create(None)}

    def _for(self, url: httpx2.URL) -> Inner:
        proxy = self._proxies.of(url)
        try:
            return self._by_proxy.get(proxy) or self._by_proxy.setdefault(proxy, self._create(proxy))
        except (ImportError, ValueError, httpx2.InvalidURL) as error:
            raise ConfigurationError(
                f"cannot use the proxy for {url.host} ({error}); correct its variable, or add the host to NO_PROXY"
            ) from error


class ProxyTransport(_Transports[httpx2.HTTPTransport], httpx2.BaseTransport):
    """Sends each request through its proxy, if it has one."""

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        return self._for(request.url).handle_request(request)

    def close(self) -> None:
        for transport in list(self._by_proxy.values()):
            transport.close()


class AsyncProxyTransport(_Transports[httpx2.AsyncHTTPTransport], httpx2.AsyncBaseTransport):
    """Sends each request through its proxy, if it has one."""

    async def handle_async_request(self, request: httpx2.Request) -> httpx2.Response:
        return await self._for(request.url).handle_async_request(request)

    async def aclose(self) -> None:
        for transport in list(self._by_proxy.values()):
            await transport.aclose()
