"""The part of the rate limit middleware that is the same for ASGI, WSGI and Django."""

import hashlib
import json
import math
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Generic, TypeVar

from typing_extensions import TypedDict

from ._bridge import block_on
from ._client import AsyncMillrace, Millrace
from ._runner import logger
from .errors import MillraceError, UnavailableError
from .models import LimitCheck

Request = TypeVar("Request")
Target = str | Mapping[str, str]
"""A key of the middleware's limit, or a descriptor."""

_TEXT_UTF16_UNITS_MAX = 256
_OUTAGE_PAUSE_SECONDS = 1
_LOG_INTERVAL_SECONDS = 10


class MiddlewareOptions(TypedDict, Generic[Request], total=False):
    """The options of the rate limit middleware. Pass either `limit` or `descriptor`."""

    limit: str
    """The name of an existing limit. A concurrency limit's slot is freed after the response."""
    key: Callable[[Request], str | int | None]
    """Returns the key to charge. Default, also if it returns None: the client's address."""
    descriptor: Callable[[Request], Mapping[str, str | int | None]]
    """Returns the attributes of a request, which select every limit whose `match` they satisfy."""
    domain: str | None
    cost: int | Callable[[Request], int]
    """The units to consume, or a function that returns them. Default: 1."""
    skip: Callable[[Request], bool]
    """Returns True for requests that are not limited, such as health checks."""
    fail_closed: bool
    """In an outage, respond with status 503 instead of allowing the request. Other errors always do."""
    on_error: Callable[[MillraceError], None] | None
    """Called for each failed check. Default: log an error, at most every 10 s."""


@dataclass(frozen=True)
class Decision:
    """The middleware's decision on one request."""

    headers: Mapping[str, str] = field(default_factory=dict)
    status: HTTPStatus | None = None
    """If set, respond with this status and `body` instead of calling the application."""
    body: bytes = b""
    slot: tuple[Target, str] | None = None
    """The target and lease of a concurrency slot, to release after the response."""


class RequestLimiter(Generic[Request]):
    """Decides requests. The `_blocking` methods run the application's callbacks in the calling thread."""

    def __init__(
        self,
        client: AsyncMillrace,
        options: MiddlewareOptions[Request],
        address_of: Callable[[Request], str],
    ) -> None:
        if unknown := options.keys() - MiddlewareOptions.__optional_keys__:
            raise TypeError(f"unknown option {min(unknown)!r} of the rate limit middleware")
        if ("limit" in options) == ("descriptor" in options) or {"key", "descriptor"} <= options.keys():
            raise TypeError(
                "the rate limit middleware needs either limit, with an optional key, or descriptor"
            )
        self._limits = client.limits
        self._options = options
        self._address_of = address_of
        self._name = options.get("limit", "by descriptor")
        self._domain = options.get("domain")
        self._on_error = options.get("on_error") or self._log
        self._failure: str | None = None
        self._probe_at: float | None = None
        self._log_at = -math.inf

    async def decide(self, request: Request) -> Decision:
        if "skip" in self._options and self._options["skip"](request):
            return Decision()
        target = self._target_of(request)
        return self._conclude(target, await self._check(target, self._cost_of(request)))

    def decide_blocking(self, request: Request) -> Decision:
        if "skip" in self._options and self._options["skip"](request):
            return Decision()
        target = self._target_of(request)
        return self._conclude(target, block_on(self._check(target, self._cost_of(request))))

    async def release(self, target: Target, lease: str) -> None:
        if error := await self._release(target, lease):
            self._on_error(error)

    def release_blocking(self, target: Target, lease: str) -> None:
        if error := block_on(self._release(target, lease)):
            self._on_error(error)

    def _target_of(self, request: Request) -> Target:
        if "descriptor" in self._options:
            attributes = self._options["descriptor"](request).items()
            return {name: _truncate(str(value)) for name, value in attributes if value is not None}
        key = self._options["key"](request) if "key" in self._options else None
        return _shorten(self._address_of(request) if key is None else str(key))

    def _cost_of(self, request: Request) -> int:
        cost = self._options.get("cost", 1)
        return cost(request) if callable(cost) else cost

    async def _check(self, target: Target, cost: int) -> LimitCheck | MillraceError:
        """Checks behind a circuit breaker: during an outage, few requests wait for a broker."""
        earlier_failure = self._failure
        if earlier_failure and self._probe_at is not None:
            if time.monotonic() < self._probe_at:
                return UnavailableError(earlier_failure)
            self._probe_at = time.monotonic() + _OUTAGE_PAUSE_SECONDS
        try:
            if isinstance(target, str):
                check = await self._limits.check(self._name, target, cost=cost, domain=self._domain)
            else:
                check = await self._limits.check_descriptor(target, cost=cost, domain=self._domain)
        except MillraceError as error:
            self._failure = error.detail if isinstance(error, UnavailableError) else None
            # One failure does not open the breaker, because the next check goes to another broker.
            self._probe_at = time.monotonic() + _OUTAGE_PAUSE_SECONDS if earlier_failure else None
            return error
        self._failure = None
        return check

    def _conclude(self, target: Target, check: LimitCheck | MillraceError) -> Decision:
        if isinstance(check, MillraceError):
            return self._fall_back(check, may_allow=_is_outage(check))
        if check.error:
            return self._fall_back(UnavailableError(check.error), may_allow=check.allowed)
        if not check.allowed:
            return _reject(HTTPStatus.TOO_MANY_REQUESTS, check.headers)
        return Decision(check.headers, slot=(target, check.lease) if check.lease else None)

    def _fall_back(self, error: MillraceError, may_allow: bool) -> Decision:
        self._on_error(error)
        if may_allow and not self._options.get("fail_closed"):
            return Decision()
        return _reject(HTTPStatus.SERVICE_UNAVAILABLE, {"Retry-After": "1"})

    async def _release(self, target: Target, lease: str) -> MillraceError | None:
        try:
            if isinstance(target, str):
                await self._limits.release(self._name, target, lease=lease, domain=self._domain)
            else:
                await self._limits.release_descriptor(target, lease=lease, domain=self._domain)
        except MillraceError as error:
            return error
        return None

    def _log(self, error: MillraceError) -> None:
        if time.monotonic() >= self._log_at:
            self._log_at = time.monotonic() + _LOG_INTERVAL_SECONDS
            logger.error("failed to apply rate limit %s: %s", self._name, error)


def blocking_limiter(
    client: Millrace, options: MiddlewareOptions[Request], address_of: Callable[[Request], str]
) -> RequestLimiter[Request]:
    """Creates the limiter of a synchronous framework."""
    if not isinstance(client, Millrace):
        raise TypeError("this middleware needs a Millrace client; for AsyncMillrace, use millrace.asgi")
    return RequestLimiter(client._inner, options, address_of)


def _is_outage(error: MillraceError) -> bool:
    """Any other error, such as an unknown limit or a revoked key, would disable the limit for good."""
    return isinstance(error, UnavailableError) or (error.status or 0) >= 500


def _shorten(key: str) -> str:
    """Hashes a long key as the other SDKs do, so that applications in all languages share its quota."""
    if len(key.encode("utf-16-le", "surrogatepass")) <= 2 * _TEXT_UTF16_UNITS_MAX:
        return key
    return hashlib.sha256(key.encode(errors="surrogatepass")).hexdigest()


def _truncate(value: str) -> str:
    """Removes the middle of a long attribute. A hash would escape patterns such as `/api/*`."""
    data = value.encode("utf-16-le", "surrogatepass")
    if len(data) <= 2 * _TEXT_UTF16_UNITS_MAX:
        return value
    return (data[:_TEXT_UTF16_UNITS_MAX] + data[-_TEXT_UTF16_UNITS_MAX:]).decode("utf-16-le", "surrogatepass")


def _reject(status: HTTPStatus, headers: Mapping[str, str]) -> Decision:
    body = json.dumps({"title": status.phrase, "status": status.value}).encode()
    headers = {**headers, "Content-Type": "application/problem+json", "Content-Length": str(len(body))}
    return Decision(headers, status, body)
