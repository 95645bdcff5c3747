"""Descriptions of requests, and the decisions about failed ones. This module does no I/O."""

import random
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Literal
from urllib.parse import quote, urlencode

from . import errors
from ._codec import FromSeconds, JsonObject, present

_ERRORS_BY_STATUS = {
    401: errors.AuthenticationError,
    403: errors.PermissionDeniedError,
    404: errors.NotFoundError,
    408: errors.UnavailableError,
    409: errors.ConflictError,
    412: errors.ConflictError,
    413: errors.PayloadTooLargeError,
    429: errors.QuotaExceededError,
    502: errors.UnavailableError,
    503: errors.UnavailableError,
    504: errors.UnavailableError,
}
_ERRORS_BY_TYPE = {
    "queue-not-found": errors.QueueNotFoundError,
    "lock-lost": errors.LockLostError,
    "idempotency-key-in-progress": errors.UnavailableError,
    # These caps apply to concurrent long polls, so a retry can succeed.
    "too-many-waiting": errors.UnavailableError,
    "too-many-workers": errors.UnavailableError,
}


@dataclass(frozen=True)
class Policy:
    """How the transport sends and retries a request. Durations are in seconds."""

    repeat: Literal["with-key", "freely", "if-unsent"] = "with-key"
    """What makes a retry safe. A GET request never has an idempotency key."""
    lane: Literal["calls", "checks", "leases"] = "calls"
    """Requests wait only for others in the same lane. Requests for leases never wait."""
    attempt_timeout: float | None = None
    """Shortens the client's request timeout."""
    retry_timeout: float | None = None
    """Replaces the client's retry timeout. With 0, there is one attempt."""
    wait: float = 0
    """The duration of a long poll, which is added to the attempt's timeout."""
    headers: tuple[tuple[str, str], ...] = ()
    """Additional request headers."""
    required_field: str | None = None
    """A success without this field comes from another server, and must not grant a lease."""
    retries_proxy_errors: bool = False
    """If true, a 404 or any 5xx from a proxy counts as an outage, as a 502 always does."""


def path(template: str, /, *names: str, **query: object) -> str:
    """Fills each `{}` with an escaped name, and appends the query parameters that are not None."""
    for name in names:
        if not isinstance(name, str) or name in ("", ".", ".."):
            raise errors.InvalidRequestError(f"{name!r} is not a valid name or ID")
    target = template.format(*(quote(name, safe="", errors="surrogatepass") for name in names))
    return f"{target}?{urlencode(present(**query), quote_via=quote)}".removesuffix("?")


def error_for(status: int, problem: JsonObject) -> errors.MillraceError:
    """Converts an RFC 9457 response to a typed error. `problem` is empty unless a broker sent it."""
    kind = str(problem.get("type", "")).removeprefix("urn:millrace:problem:")
    detail = str(problem.get("detail") or f"unexpected response with HTTP status {status}")
    if kind in _ERRORS_BY_TYPE:
        error_class = _ERRORS_BY_TYPE[kind]
    elif "too-many" in kind or (kind == "not-counted" and "overflow" not in detail):
        error_class = errors.QuotaExceededError
    elif not kind and status in (404, 409, 412):
        # Callers act on these errors, but only a broker knows the state of a resource.
        error_class = errors.MillraceError
    else:
        fallback = errors.InvalidRequestError if 400 <= status < 500 else errors.MillraceError
        error_class = _ERRORS_BY_STATUS.get(status, fallback)
    return error_class(detail, status, kind or None)


def in_option_names(detail: str, body: object) -> str:
    """Rewrites a broker's rejection of one field of a request with the name and unit of its option."""
    if not (match := re.fullmatch(r"the request body at (\S+) (.*)", detail, re.DOTALL)):
        return detail
    field, rule = match.groups()
    if isinstance(body, dict) and isinstance(body.get(field), FromSeconds):
        field = field.removesuffix("_ms")
        rule = re.sub(r"\d+$", lambda bound: f"{int(bound[0]) / 1000:.15g} seconds", rule)
    # A path starts with an index if the client has combined several calls.
    option = re.sub(r"/(\d+)\b", r"[\1]", re.sub(r"^\d+/", "", field)).replace("/", ".")
    return f"{'duration' if option == 'for' else option} {rule}"


def is_foreign(error: errors.MillraceError) -> bool:
    """Returns whether the error is a response that does not come from a broker."""
    return error.type is None and error.status is not None


def is_transient(error: errors.MillraceError) -> bool:
    """Returns whether a long-running call keeps trying. Only a rejection by a broker or the SDK ends it."""
    is_outage = isinstance(error, errors.UnavailableError | errors.QuotaExceededError)
    return is_outage or is_foreign(error) or (error.status or 0) >= 500


def backoff(delay_max: float = 1) -> Iterator[float]:
    """Yields jittered, exponentially growing delays in seconds."""
    delay = 0.025
    while True:
        yield random.uniform(delay / 2, delay)
        delay = min(delay * 2, delay_max)
