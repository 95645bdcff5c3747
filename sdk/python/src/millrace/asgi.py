"""Rate limit middleware for ASGI applications, such as those of FastAPI and Starlette."""

import asyncio
import hashlib
import json
import math
import time
from collections.abc import Awaitable, Callable, Mapping, MutableMapping
from http import HTTPStatus
from typing import Any

from ._client import AsyncMillrace
from ._runner import logger
from .errors import InvalidRequestError, MillraceError, UnavailableError
from .models import LimitCheck

__all__ = ["RateLimitMiddleware", "client_address"]

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]

_KEY_UTF16_UNITS_MAX = 256
_OUTAGE_PAUSE_SECONDS = 1
_LOG_INTERVAL_SECONDS = 10


def client_address(scope: Scope) -> str:
    """Returns the client's IP address. Behind a proxy, let your server trust the proxy's headers."""
    return str(scope["client"][0]) if scope.get("client") else ""


class RateLimitMiddleware:
    """Checks each HTTP request against a rate limit, adds RateLimit headers, and rejects with status 429.

    Args:
        limit: The name of an existing limit. A concurrency limit's slot is freed after the response.
        key: Returns the key to charge. If it returns None, the key is the client's address.
        cost: The units to consume, or a function that returns them.
        skip: Returns True for requests that are not limited, such as health checks.
        fail_closed: If a check fails, respond with status 503 instead of allowing the request.
        on_error: Called for each failed check. Default: log an error, at most every 10 s.
    """

    def __init__(
        self,
        app: App,
        *,
        client: AsyncMillrace,
        limit: str,
        domain: str | None = None,
        key: Callable[[Scope], str | None] = client_address,
        cost: int | Callable[[Scope], int] = 1,
        skip: Callable[[Scope], bool] = lambda _: False,
        fail_closed: bool = False,
        on_error: Callable[[MillraceError], None] | None = None,
    ) -> None:
        if not isinstance(client, AsyncMillrace):
            raise TypeError("RateLimitMiddleware needs an AsyncMillrace client")
        self.app = app
        self._client = client
        self._limit = limit
        self._domain = domain
        self._key = key
        self._cost = cost
        self._skip = skip
        self._fail_closed = fail_closed
        self._on_error = on_error or self._log
        self._failure: str | None = None
        self._probe_at: float | None = None
        self._log_at = -math.inf

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or self._skip(scope):
            return await self.app(scope, receive, send)
        key = self._key(scope)
        key = _shorten(client_address(scope) if key is None else key)
        cost = self._cost(scope) if callable(self._cost) else self._cost
        try:
            check = await self._check(key, cost)
        except MillraceError as error:
            # A client that can cause an invalid cost must not bypass the limit.
            fallback = self._fall_back(error, may_allow=not isinstance(error, InvalidRequestError))
            return await fallback(scope, receive, send)
        if check.error:
            fallback = self._fall_back(UnavailableError(check.error), may_allow=check.allowed)
            return await fallback(scope, receive, send)
        if not check.allowed:
            return await _reject(send, HTTPStatus.TOO_MANY_REQUESTS, check.headers)
        try:
            await self.app(scope, receive, _with_headers(send, check.headers))
        finally:
            if check.lease:
                await asyncio.wait([self._client._transport.session.spawn(self._release(key, check.lease))])

    def _fall_back(self, error: MillraceError, may_allow: bool) -> App:
        """Reports a failed check, and returns the application that handles its request."""
        self._on_error(error)
        return self.app if may_allow and not self._fail_closed else _unavailable

    async def _check(self, key: str, cost: int) -> LimitCheck:
        """Checks behind a circuit breaker: during an outage, few requests wait for a broker."""
        earlier_failure = self._failure
        if earlier_failure and self._probe_at is not None:
            if time.monotonic() < self._probe_at:
                raise UnavailableError(earlier_failure)
            self._probe_at = time.monotonic() + _OUTAGE_PAUSE_SECONDS
        try:
            check = await self._client.limits.check(self._limit, key, cost=cost, domain=self._domain)
        except MillraceError as error:
            self._failure = error.detail if isinstance(error, UnavailableError) else None
            # One failure does not open the breaker, because the next check goes to another broker.
            self._probe_at = time.monotonic() + _OUTAGE_PAUSE_SECONDS if earlier_failure else None
            raise
        self._failure = None
        return check

    async def _release(self, key: str, lease: str) -> None:
        try:
            await self._client.limits.release(self._limit, key, lease=lease, domain=self._domain)
        except MillraceError as error:
            self._on_error(error)

    def _log(self, error: MillraceError) -> None:
        if time.monotonic() >= self._log_at:
            self._log_at = time.monotonic() + _LOG_INTERVAL_SECONDS
            logger.error("failed to apply rate limit %s: %s", self._limit, error)


def _shorten(key: str) -> str:
    """Hashes a long key as the other SDKs do, so that applications in all languages share its quota."""
    if len(key.encode("utf-16-le", "surrogatepass")) <= 2 * _KEY_UTF16_UNITS_MAX:
        return key
    return hashlib.sha256(key.encode(errors="surrogatepass")).hexdigest()


def _with_headers(send: Send, headers: Mapping[str, str]) -> Send:
    async def send_with_headers(message: Message) -> None:
        if message["type"] == "http.response.start":
            added = [(name.lower().encode(), value.encode()) for name, value in headers.items()]
            message = {**message, "headers": [*message.get("headers", ()), *added]}
        await send(message)

    return send_with_headers


async def _unavailable(_scope: Scope, _receive: Receive, send: Send) -> None:
    await _reject(send, HTTPStatus.SERVICE_UNAVAILABLE, {"Retry-After": "1"})


async def _reject(send: Send, status: HTTPStatus, headers: Mapping[str, str]) -> None:
    body = json.dumps({"title": status.phrase, "status": status.value}).encode()
    headers = {**headers, "Content-Type": "application/problem+json", "Content-Length": str(len(body))}
    await _with_headers(send, headers)({"type": "http.response.start", "status": status.value})
    await send({"type": "http.response.body", "body": body})
