"""A Django project's client, and rate limit middleware. Importing this module requires Django."""

from collections.abc import Callable
from contextlib import ExitStack
from functools import cache, wraps
from typing import Any

from django.conf import settings
from django.http import HttpResponse
from typing_extensions import Unpack

from ._client import Millrace
from ._middleware import MiddlewareOptions, blocking_limiter

__all__ = ["client_address", "get_client", "rate_limit_middleware"]

Handler = Callable[..., Any]


@cache
def get_client() -> Millrace:
    """Returns the project's shared client. The optional setting `MILLRACE` is a dict of its arguments."""
    return Millrace(**getattr(settings, "MILLRACE", {}))


def client_address(request: Any) -> str:
    """Returns the client's IP address. Behind a proxy, this is the proxy's, so pass your own `key`."""
    return str(request.META.get("REMOTE_ADDR") or "")


def rate_limit_middleware(
    client: Millrace, **options: Unpack[MiddlewareOptions[Any]]
) -> Callable[[Handler], Handler]:
    """Returns middleware that checks each request, adds RateLimit headers, and rejects with status 429.

    Assign the result to a name in one of your modules, and list that name in `MIDDLEWARE`. Pass `limit` or
    `descriptor`. The functions `key`, `descriptor`, `cost` and `skip` receive the `HttpRequest`. If a check
    fails, the request is allowed, or with `fail_closed` gets status 503.

    To limit one synchronous view instead, use the result as its decorator.
    """
    limiter = blocking_limiter(client, options, client_address)

    def middleware(get_response: Handler) -> Handler:
        @wraps(get_response)
        def handle(request: Any, /, *args: Any, **kwargs: Any) -> Any:
            decision = limiter.decide_blocking(request)
            if decision.status:
                return HttpResponse(decision.body, status=decision.status.value, headers=decision.headers)
            with ExitStack() as cleanup:
                if decision.slot:
                    cleanup.callback(limiter.release_blocking, *decision.slot)
                response = get_response(request, *args, **kwargs)
                for name, value in decision.headers.items():
                    # These headers are lists, and an inner limit may have added its own entry.
                    earlier = response.get(name)
                    response[name] = f"{earlier}, {value}" if earlier else value
                if decision.slot and response.streaming:
                    cleanup.callback(response.close)
                    response.close = cleanup.pop_all().close
                return response

        return handle

    return middleware
