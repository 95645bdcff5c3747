"""Routing and failover between brokers, with retries and idempotency keys."""

import asyncio
import math
import re
import ssl
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from typing import Any, ClassVar, TypeVar

import httpx

from ._bridge import is_inline, process_key, sleep
from ._codec import BODY_BYTES_MAX, JOB_VALUE_BYTES_MAX, JsonObject, decode, encode, parse, seconds
from ._connection import Request, Response
from ._options import ClientOptions, authorization_headers, broker_urls, check_names, tls_context
from ._request import Policy, backoff, error_for, in_option_names, is_foreign, path
from ._router import Leader, Route, Router, may_use, route_of
from ._session import BlockingSession, Session
from .errors import InvalidRequestError, MillraceError, UnavailableError

T = TypeVar("T")
_DEFAULT_POLICY = Policy()
# A shorter last attempt would only replace the real cause of the failure with a timeout.
_RETRY_SECONDS_MIN = 0.1
_PROBE_SECONDS = 2
_TARGET_LENGTH_MAX = 60_000


@dataclass
class _Failure:
    """An attempt that might succeed later or on another broker."""

    error: MillraceError
    was_sent: bool = True
    retry_after: float = 0
    fallback: JsonObject | None = None
    """The results by `on_error`, with which an isolated broker has rejected rate limit checks."""


class Transport:
    """Tries a request's leader once. Otherwise uses one URL until an attempt fails, and then the next."""

    fake: ClassVar[Any] = None
    """The active `FakeBroker`, which receives the requests of every client."""

    def __init__(self, urls: str | Sequence[str] | None, options: ClientOptions) -> None:
        check_names(options, ClientOptions)
        self._urls = broker_urls(urls)
        self._headers = authorization_headers(options, self._urls)
        # By class, because gevent cannot use a context from before it patched `ssl`.
        self._tls = cache(lambda _: tls_context(options, self._urls))
        self._tls(ssl.SSLContext)
        self.identity = (*self._urls, self._headers.get("authorization"), options.get("cert_file"))
        """Equal for clients that reach the same brokers as the same user."""
        self._request_timeout = seconds(options.get("request_timeout", 5))
        self._retry_timeout = seconds(options.get("retry_timeout", 15))
        if not (self._request_timeout > 0 and self._retry_timeout >= 0):
            raise InvalidRequestError("request_timeout must be positive, and retry_timeout at least 0")
        check_timeout = seconds(options.get("check_timeout", 1))
        if not check_timeout > 0:
            raise InvalidRequestError("check_timeout must be positive")
        # An idempotency key would make each check wait for a disk write, so a retried check can count twice.
        self.check_policy = Policy(
            "freely", "checks", attempt_timeout=check_timeout, retry_timeout=check_timeout
        )
        self._current = 0
        self._causes: dict[str, str] = {}
        self._responded_at = -math.inf
        # If true, the TLS settings are right, so a certificate error is an outage like any other.
        self._has_response = False
        self._sessions: dict[tuple[object, asyncio.AbstractEventLoop], Session] = {}
        self._blocking_sessions: dict[object, BlockingSession] = {}
        self.uses_socket = False
        """Whether event loops send requests over a WebSocket. Only the asyncio client's do (ADR 130)."""
        self._is_closed = False
        self._is_routing = options.get("routing", True)
        self.router = Router(
            spawn=lambda refresh: self._caller_session().spawn(refresh),
            fetch_map=lambda: self.call("GET", "/v1/routing", policy=Policy(lane="leases", retry_timeout=0)),
            instance_at=self._instance_at,
        )

    @property
    def session(self) -> Session:
        """The session of the running event loop. A forked child never uses or closes its parent's."""
        key = (process_key(), asyncio.get_running_loop())
        if key not in self._sessions:
            for process, loop in list(self._sessions):
                if loop.is_closed():
                    self._sessions.pop((process, loop), None)
            self._sessions[key] = Session(
                self._tls(ssl.SSLContext), self._headers if self.uses_socket else None
            )
        return self._sessions[key]

    @property
    def blocking_session(self) -> BlockingSession:
        key, sessions = process_key(), self._blocking_sessions
        return sessions.get(key) or sessions.setdefault(key, BlockingSession(self._tls(ssl.SSLContext)))

    def _caller_session(self) -> Session | BlockingSession:
        return self.blocking_session if is_inline.get() else self.session

    async def close(self) -> None:
        """Closes the blocking session, and outside `block_on` also that of the running event loop."""
        try:
            if not is_inline.get():
                await self.session.stop_runners()
        finally:
            self._is_closed = True
            if blocking := self._blocking_sessions.get(process_key()):
                blocking.close()
            if not is_inline.get():
                await self.session.close()

    async def paginate(
        self, model: type[T], field: str, template: str, *names: str, **query: object
    ) -> AsyncIterator[T]:
        """Yields the items in `field` of every page."""
        cursor = None
        while True:
            page = await self.call("GET", path(template, *names, **query, cursor=cursor))
            for item in page[field]:
                yield decode(model, item)
            if (cursor := page.get("next")) is None:
                return

    async def call(
        self,
        method: str,
        target: str,
        body: object = None,
        policy: Policy = _DEFAULT_POLICY,
        route: Route | None = None,
    ) -> JsonObject:
        route = (route or route_of(target)) if self._is_routing else None
        headers = self._headers | dict(policy.headers)
        if len(target) > _TARGET_LENGTH_MAX or not re.fullmatch(
            r"[ -~]*", "".join([target, *headers.values()])
        ):
            raise InvalidRequestError("a name or ID is too long, or has invalid characters")
        content = b""
        if body is not None:
            value_bytes = JOB_VALUE_BYTES_MAX if target.startswith("/v1/queues/") else 0
            content = encode(body, "request", BODY_BYTES_MAX + value_bytes)
            headers["content-type"] = "application/json"
        if self.fake and not self._is_closed:
            response: JsonObject = self.fake._respond(method, target, body, policy)
            return response
        budget = self._retry_timeout if policy.retry_timeout is None else policy.retry_timeout
        called_at = time.monotonic()
        session = self._caller_session()
        async with session.lanes[policy.lane]:
            # Waiting in the lane counts only since the last response. Otherwise, a burst of requests would
            # look like an outage, and the middleware would fail open.
            deadline = max(called_at, self._responded_at) + budget
            if budget > 0 and self._causes and time.monotonic() >= deadline:
                raise UnavailableError(self._describe_outage())
            with session.idempotency_key() as key:
                if method != "GET" and policy.repeat == "with-key":
                    headers.setdefault("idempotency-key", key)
                request = Request(method, target, headers, content)
                try:
                    return await self._retry(request, policy, deadline, route)
                except InvalidRequestError as error:
                    raise type(error)(in_option_names(error.detail, body), error.status, error.type) from None

    async def _retry(
        self, request: Request, policy: Policy, deadline: float, route: Route | None
    ) -> JsonObject:
        timeout = min(self._request_timeout, policy.attempt_timeout or math.inf) + policy.wait
        # A large body takes time to send, and can wait for the broker's memory: 1 s for each whole MiB.
        timeout += len(request.content) // BODY_BYTES_MAX
        if route and (leader := self.router.leader_of(route)):
            # Half of the time remains for the configured URL, in case the leader's address drops all packets.
            half = (timeout + policy.wait) / 2
            if body := await self._attempt_leader(leader, request, half, route, policy):
                return body
            timeout = min(timeout, max(half, deadline - time.monotonic()))
        delays = backoff()
        index = self._current
        attempt = 0
        fallback = None
        while True:
            attempt += 1
            url = self._urls[index]
            try:
                outcome = await self._attempt(url, request, timeout, route, policy)
            except MillraceError as error:
                if not is_foreign(error):
                    raise
                self._move_on_from(index)
                if not (policy.retries_proxy_errors and error.status in (404, *range(500, 600))):
                    raise
                outcome = _Failure(error)
            if not isinstance(outcome, _Failure):
                self._current = index
                self._causes.pop(url, None)
                self._responded_at = time.monotonic()
                return outcome
            self._causes[url] = outcome.error.detail
            self._move_on_from(index)
            index = (index + 1) % len(self._urls)
            # Back off only after every broker has failed.
            delay = 0 if attempt % len(self._urls) else max(next(delays), outcome.retry_after)
            remaining = deadline - time.monotonic() - delay
            timeout = min(timeout, remaining)
            fallback = outcome.fallback or fallback
            # A second attempt on the only URL can reach another broker behind a load balancer.
            if fallback and (attempt > len(self._urls) or remaining < _RETRY_SECONDS_MIN):
                return fallback
            if remaining < _RETRY_SECONDS_MIN or (outcome.was_sent and policy.repeat == "if-unsent"):
                raise UnavailableError(self._describe_outage(), outcome.error.status, outcome.error.type)
            await sleep(delay)

    def _move_on_from(self, index: int) -> None:
        """Makes later calls start with the next URL, unless a concurrent call has already moved on."""
        if self._current == index:
            self._current = (index + 1) % len(self._urls)

    async def _attempt_leader(
        self, leader: Leader, request: Request, timeout: float, route: Route, policy: Policy
    ) -> JsonObject | None:
        """Returns None if a configured URL must get the request. Any routed request can be repeated."""
        try:
            outcome = await self._attempt(leader.url, request, timeout, route, policy)
            if not isinstance(outcome, _Failure):
                self._responded_at = time.monotonic()
                return outcome
        except MillraceError as error:
            # A denial is not final, because the configured URL may be a proxy that adds credentials.
            if error.type is not None and error.status not in (401, 403):
                raise
        leader.suspend()
        return None

    async def _instance_at(self, url: str) -> object:
        """Returns the ID of the broker process at an advertised URL, or None. Sends no credentials."""
        with suppress(MillraceError, httpx.InvalidURL):
            if may_use(url, self._urls):
                outcome = await self._attempt(
                    url, Request("GET", "/v1/routing/instance", {}, b""), _PROBE_SECONDS
                )
                return None if isinstance(outcome, _Failure) else outcome.get("instance_id")
        return None

    async def _attempt(
        self,
        url: str,
        request: Request,
        timeout: float,
        route: Route | None = None,
        policy: Policy = _DEFAULT_POLICY,
    ) -> JsonObject | _Failure:
        if self._is_closed:
            raise MillraceError("the client is closed")
        try:
            response = await self._caller_session().send(url, request, timeout)
            self._has_response = True
            if route is not None:
                self.router.observe(route, response)
            return _read(response, policy.required_field)
        except (httpx.RequestError, OSError) as error:
            cause = _system_error(error)
            is_rejected = isinstance(cause, ssl.SSLError) and any(
                word in str(cause) for word in ("CERTIFICATE", "UNKNOWN_CA")
            )
            if is_rejected and not self._has_response:
                raise MillraceError(
                    f"TLS certificate error with {url}: {cause}; check ca_file and cert_file"
                ) from error
            was_sent = not isinstance(error, httpx.ConnectError | httpx.ConnectTimeout)
            return _Failure(UnavailableError(f"{type(cause).__name__}: {cause}".removesuffix(": ")), was_sent)

    def _describe_outage(self) -> str:
        causes = "; ".join(f"{url} ({self._causes.get(url, 'not tried')})" for url in self._urls)
        # The Kafka listener and a TLS listener close the connection.
        was_closed = not self._has_response and re.search("Remote|ConnectionReset", causes)
        advice = "; check that this is the HTTP port, and whether it needs https" if was_closed else ""
        return f"no broker completed the request: {causes}{advice}"


def _read(response: Response, required_field: str | None) -> JsonObject | _Failure:
    body: JsonObject = {}
    with suppress(ValueError):  # A proxy's error page is not JSON.
        if isinstance(parsed := parse(response.content), dict):
            body = parsed
    if 200 <= response.status < 300 and body and (required_field is None or required_field in body):
        return body
    if not str(body.get("type")).startswith("urn:millrace:"):
        body = {}
    error = error_for(response.status, body)
    if not isinstance(error, UnavailableError):
        raise error
    if "results" in body:
        return _Failure(error, fallback=body)
    retry_after = response.headers.get("retry-after", "")
    return _Failure(error, retry_after=float(retry_after) if retry_after.isdecimal() else 0)


def _system_error(error: BaseException) -> BaseException:
    """Returns the socket or TLS error that an httpx error wraps, because httpx's message is often empty."""
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, httpx.TimeoutException):
        if isinstance(cause, OSError) and cause.errno is not None:
            return cause
        cause = cause.__cause__ or cause.__context__
    return error
