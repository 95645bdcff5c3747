import asyncio
import inspect
import threading
from collections.abc import Iterator
from contextlib import closing
from selectors import SelectSelector
from typing import Any
from unittest.mock import AsyncMock, patch

import httpx
import pytest
from fake_broker import FakeBroker
from socket_server import Server

from millrace import AsyncMillrace
from millrace._bridge import block_on_loop
from millrace._connection import Request, Response
from millrace._session import BlockingSession, Session


class VirtualClock(SelectSelector):
    """A selector that advances the time to the next timer instead of waiting."""

    now = 0.0

    def select(self, timeout: float | None = None) -> list[Any]:
        assert timeout is not None, "deadlock"
        self.now += timeout + 1e-6
        assert self.now < 1000, "the test did not end"
        return []


def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Runs async tests on a virtual clock that starts at 0. Leaked tasks and unhandled errors fail them."""
    test = pyfuncitem.obj
    if not inspect.iscoroutinefunction(test):
        return None
    clock = VirtualClock()
    unhandled: list[object] = []
    with patch("time.monotonic", lambda: clock.now), closing(asyncio.SelectorEventLoop(clock)) as loop:
        loop.set_exception_handler(lambda _, context: unhandled.append(context))
        loop.run_until_complete(
            test(*(pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters))
        )
        loop.run_until_complete(asyncio.sleep(20))
        assert not asyncio.all_tasks(loop)
    assert not unhandled
    return True


@pytest.fixture
def broker(monkeypatch: pytest.MonkeyPatch) -> FakeBroker:
    fake = FakeBroker()
    monkeypatch.setattr(httpx, "AsyncHTTPTransport", lambda **_: fake)
    monkeypatch.setattr(Session, "_upgrade", AsyncMock())

    async def send(session: BlockingSession, url: str, request: Request, timeout: float) -> Response:
        return block_on_loop(Session(session._tls).send(url, request, timeout))

    monkeypatch.setattr(BlockingSession, "send", send)
    return fake


@pytest.fixture
def client(broker: FakeBroker) -> AsyncMillrace:
    return AsyncMillrace(["http://a", "http://b"])


@pytest.fixture
def server() -> Iterator[Server]:
    with Server() as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()
