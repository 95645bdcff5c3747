"""Rate limit middleware for WSGI applications, such as those of Flask."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from typing import Any

from typing_extensions import Unpack

from ._client import Millrace
from ._middleware import MiddlewareOptions, blocking_limiter

__all__ = ["RateLimitMiddleware", "client_address"]

Environ = dict[str, Any]
StartResponse = Callable[..., Any]
App = Callable[[Environ, StartResponse], Iterable[bytes]]


def client_address(environ: Environ) -> str:
    """Returns the client's IP address. Behind a proxy, set it with middleware such as Werkzeug's ProxyFix."""
    return str(environ.get("REMOTE_ADDR") or "")


class RateLimitMiddleware:
    """Checks each request against a rate limit, adds RateLimit headers, and rejects with status 429.

    Pass `limit` or `descriptor`. The functions `key`, `descriptor`, `cost` and `skip` receive the WSGI
    environ. If a check fails, the request is allowed, or with `fail_closed` gets status 503.

    In Flask: `app.wsgi_app = RateLimitMiddleware(app.wsgi_app, client=Millrace(), limit="api")`.
    """

    def __init__(self, app: App, *, client: Millrace, **options: Unpack[MiddlewareOptions[Environ]]) -> None:
        self.app = app
        self._limiter = blocking_limiter(client, options, client_address)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        decision = self._limiter.decide_blocking(environ)
        if decision.status:
            start_response(f"{decision.status.value} {decision.status.phrase}", [*decision.headers.items()])
            return [] if environ.get("REQUEST_METHOD") == "HEAD" else [decision.body]

        def start_with_headers(status: str, headers: list[tuple[str, str]], exc_info: object = None) -> Any:
            return start_response(status, [*headers, *decision.headers.items()], exc_info)

        if not decision.slot:
            return self.app(environ, start_with_headers)
        with ExitStack() as cleanup:
            cleanup.callback(self._limiter.release_blocking, *decision.slot)
            body = self.app(environ, start_with_headers)
            if hasattr(body, "close"):
                cleanup.callback(body.close)
            return _ClosingBody(body, cleanup.pop_all().close)


class _ClosingBody:
    """A response body with a `close` method, which the server calls even if the client has disconnected."""

    def __init__(self, body: Iterable[bytes], close: Callable[[], None]) -> None:
        self._body = body
        self.close = close

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._body)
