"""Tests the middleware of Flask and Django, through the WSGI interface of each."""

import threading
from collections.abc import Callable, Iterator
from typing import Any

import django
import flask
import httpx
import pytest
from django.conf import settings
from django.core.handlers.wsgi import WSGIHandler
from django.http import HttpResponse, StreamingHttpResponse
from django.test import RequestFactory
from django.urls import path
from fake_broker import FakeBroker
from werkzeug.test import Client

from millrace import AsyncMillrace, Millrace
from millrace.django import rate_limit_middleware
from millrace.wsgi import RateLimitMiddleware

Serve = Callable[..., Client]
HEADERS = {"RateLimit": '"api";r=0;t=9', "RateLimit-Policy": '"api";q=1;w=60'}
CHUNKS = [b"a", b"b"]

urlpatterns = [
    path("stream", lambda _: StreamingHttpResponse(iter(CHUNKS))),
    path("<int:divisor>", lambda _, divisor: HttpResponse(str(1 / divisor))),
]
django_middleware: object = None
settings.configure(ROOT_URLCONF=__name__, MIDDLEWARE=[f"{__name__}.django_middleware"], ALLOWED_HOSTS=["*"])
django.setup()


def django_app(client: Millrace, **options: Any) -> Any:
    global django_middleware
    django_middleware = rate_limit_middleware(client, **options)
    return WSGIHandler()


def flask_app(client: Millrace, **options: Any) -> Any:
    app = flask.Flask(__name__)
    app.add_url_rule("/stream", "stream", lambda: iter(CHUNKS))
    app.add_url_rule("/<int:divisor>", "divide", lambda divisor: str(1 / divisor))
    return RateLimitMiddleware(app, client=client, **options)


@pytest.fixture(params=[flask_app, django_app])
def serve(request: pytest.FixtureRequest, broker: FakeBroker) -> Iterator[Serve]:
    with Millrace("http://a", check_timeout=60) as client:
        yield lambda **options: Client(request.param(client, **options))


def checks_of(broker: FakeBroker) -> list[Any]:
    return [received.body[0] for received in broker.received["checkLimits"]]


def test_responses_have_the_headers_of_the_check(serve: Serve, broker: FakeBroker) -> None:
    broker.once["checkLimits"] = [{"results": [{"allowed": True, "headers": HEADERS}]}]
    broker.always["checkLimits"] = {
        "results": [{"allowed": False, "headers": {**HEADERS, "Retry-After": "9"}}]
    }
    web = serve(limit="api")
    allowed, rejected = (web.get("/1", environ_base={"REMOTE_ADDR": "10.0.0.1"}) for _ in range(2))
    assert (allowed.status_code, allowed.text) == (200, "1.0")
    assert (rejected.status_code, rejected.headers["Retry-After"]) == (429, "9")
    assert rejected.content_type == "application/problem+json"
    assert rejected.json == {"title": "Too Many Requests", "status": 429}
    for response in allowed, rejected:
        assert {name: response.headers[name] for name in HEADERS} == HEADERS
    assert checks_of(broker)[0] == {"name": "api", "key": "10.0.0.1", "cost": 1}
    assert serve(limit="api", skip=lambda _: True).get("/1").status_code == 200


def test_a_concurrency_slot_is_freed_after_a_failure_or_a_stream(serve: Serve, broker: FakeBroker) -> None:
    broker.always["checkLimits"] = {"results": [{"allowed": True, "lease": "api@1"}]}
    web = serve(descriptor=lambda _: {"user": 7, "plan": None})
    check = {"descriptor": {"user": "7"}, "cost": 1}
    release = {"descriptor": {"user": "7"}, "action": "release", "lease": "api@1"}
    assert web.get("/0", buffered=True).status_code == 500
    stream = web.get("/stream")
    assert checks_of(broker) == [check, release, check]
    stream.close()
    assert checks_of(broker) == [check, release, check, release]


@pytest.mark.parametrize(("fail_closed", "status"), [(False, 200), (True, 503)])
def test_an_outage_is_reported_in_the_thread_of_the_request(
    serve: Serve, broker: FakeBroker, fail_closed: bool, status: int
) -> None:
    broker.always["checkLimits"] = {"results": [{"allowed": True, "error": "no leader"}]}
    threads: list[int] = []
    web = serve(
        limit="api", fail_closed=fail_closed, on_error=lambda _: threads.append(threading.get_ident())
    )
    assert web.get("/1").status_code == status
    assert threads == [threading.get_ident()]


def test_an_invalid_check_does_not_fail_open(serve: Serve, broker: FakeBroker) -> None:
    broker.always["checkLimits"] = httpx.Response(400)
    assert serve(limit="api").get("/1").status_code == 503


@pytest.mark.parametrize(
    "options",
    [{}, {"limit": "a", "descriptor": dict}, {"key": str, "descriptor": dict}, {"limit": "a", "kye": 1}],
)
def test_invalid_options_are_rejected(serve: Serve, options: dict[str, object]) -> None:
    with pytest.raises(TypeError):
        serve(**options)


def test_an_asyncio_client_is_rejected() -> None:
    client: Any = AsyncMillrace("http://a")
    with pytest.raises(TypeError, match=r"millrace\.asgi"):
        rate_limit_middleware(client, limit="api")


def test_django_middleware_decorates_a_view_with_url_parameters(broker: FakeBroker) -> None:
    broker.once["checkLimits"] = [{"results": [{"allowed": True, "headers": HEADERS}]}]
    broker.always["checkLimits"] = {"results": [{"allowed": False, "headers": HEADERS}]}
    with Millrace("http://a", check_timeout=60) as client:
        view = rate_limit_middleware(client, limit="api")(lambda _, order: HttpResponse(order))
        request = RequestFactory().get("/")
        assert view(request, order="7").content == b"7"
        assert view(request, order="7").status_code == 429
