"""Rate limit middleware for ASGI applications, such as those of FastAPI and Starlette."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, MutableMapping
from typing import Any

from typing_extensions import Unpack

from ._client import AsyncMillrace
from ._middleware import MiddlewareOptions, RequestLimiter

__all__ = ["RateLimitMiddleware", "client_address"]

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]


def client_address(scope: Scope) -> str:
    """Returns the client's IP address. Behind a proxy, let your server trust the proxy's headers."""
    return str(scope["client"][0]) if scope.get("client") else ""


class RateLimitMiddleware:
    """Checks each HTTP request against a rate limit, adds RateLimit headers, and rejects with status 429.

    Pass `limit` or `descriptor`. The functions `key`, `descriptor`, `cost` and `skip` receive the ASGI scope.
    If a check fails, the request is allowed, or with `fail_closed` gets status 503.
    """

    def __init__(
        self, app: App, *, client: AsyncMillrace, **options: Unpack[MiddlewareOptions[Scope]]
    ) -> None:
        if not isinstance(client, AsyncMillrace):
            raise TypeError("RateLimitMiddleware needs an AsyncMillrace client")
        self.app = app
        self._client = client
        self._limiter = RequestLimiter(client, options, client_address)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return await self.app(scope, receive, send)
        decision = await self._limiter.decide(scope)
        send = _with_headers(send, decision.headers)
        if decision.status:
            await send({"type": "http.response.start", "status": decision.status.value})
            return await send({"type": "http.response.body", "body": decision.body})
        try:
            await self.app(scope, receive, send)
        finally:
            if decision.slot:
                release = self._limiter.release(*decision.slot)
                await asyncio.wait([self._client._transport.session.spawn(release)])


def _with_headers(send: Send, headers: Mapping[str, str]) -> Send:
    async def send_with_headers(message: Message) -> None:
        if message["type"] == "http.response.start":
            added = [(name.lower().encode(), value.encode()) for name, value in headers.items()]
            message = {**message, "headers": [*message.get("headers", ()), *added]}
        await send(message)

    return send_with_headers
