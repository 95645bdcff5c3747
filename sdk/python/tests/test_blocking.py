"""The synchronous client on real sockets."""

import asyncio
import os
import signal
import socket
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

import pytest
from socket_server import Script, Server, ok

from millrace import Millrace, MillraceError, UnavailableError


def connect(url: str) -> Millrace:
    return Millrace(url, request_timeout=60, check_timeout=60, retry_timeout=0)


def send_and_close(response: bytes) -> Script:
    def script(connection: socket.socket) -> None:
        connection.sendall(response)
        connection.shutdown(socket.SHUT_WR)

    return script


def test_plain_calls_need_no_event_loop_or_thread_and_share_a_connection(server: Server) -> None:
    with (
        patch("millrace._bridge._background_loop") as loop,
        patch("millrace._connection.start_thread") as thread,
    ):
        client = connect(f"{server.url}/a%20b")
        assert client.jobs.enqueue("mail", "é" * 100_000).id == "1"
        assert client.limits.check("api").allowed
        assert client.counters.increment("web", "home") == 1
    assert (loop.called, thread.called) == (False, False)
    assert server.requests[0]["line"] == "POST /a%20b/v1/queues/mail/jobs HTTP/1.1\r\n"
    assert len({request["peer"] for request in server.requests}) == 1
    client.close()


def test_a_call_works_inside_a_running_event_loop(server: Server) -> None:
    async def enqueue() -> str:
        with connect(server.url.replace("127.0.0.1", "localhost")) as client:
            return client.jobs.enqueue("mail", 1).id

    assert asyncio.run(enqueue()) == "1"


def test_an_error_suggests_a_wrong_port_until_the_server_has_responded(server: Server) -> None:
    server.once = [send_and_close(b""), ok, send_and_close(b"")]
    with connect(server.url) as client:
        with pytest.raises(UnavailableError, match="check that this is the HTTP port"):
            client.jobs.enqueue("mail", 1)
        client.jobs.enqueue("mail", 1)
        with pytest.raises(UnavailableError, match=r"\)$"):
            client.jobs.enqueue("mail", 1)


def test_the_variables_in_a_traceback_do_not_show_the_token(server: Server) -> None:
    client = Millrace(server.url, token="hunter2", retry_timeout=0)
    server.once = [send_and_close(b"")]
    with pytest.raises(UnavailableError) as outage:
        client.jobs.enqueue("mail", 1)
    with patch("millrace._connection._read", side_effect=MemoryError), pytest.raises(MemoryError) as other:
        client.jobs.enqueue("mail", 1)
    for caught in (outage, other):
        variables = [frame.f_locals for frame, _ in traceback.walk_tb(caught.tb)][1:]
        assert "authorization" in repr(variables)
        assert "hunter2" not in repr(variables)
    assert server.requests[0]["authorization"] == "Bearer hunter2"
    client.close()


def test_a_connection_that_the_server_closed_is_not_used(server: Server) -> None:
    closed = threading.Event()

    def respond_and_close(connection: socket.socket) -> None:
        ok(connection)
        connection.shutdown(socket.SHUT_RDWR)
        closed.set()

    server.once = [respond_and_close]
    with connect(server.url) as client:
        client.jobs.enqueue("mail", 1)
        assert closed.wait(60)
        assert client.jobs.enqueue("mail", 2).id == "1"


@pytest.mark.parametrize(
    "response",
    [
        b'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\n{"id\r\n6\r\n":"2"}\r\n0\r\n\r\n',
        b'HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length:10\r\n\r\n{"id":"2"}',
        b'HTTP/1.0 200 OK\r\n\r\n{"id":"2"}',
    ],
)
def test_reads_the_responses_of_proxies(server: Server, response: bytes) -> None:
    server.once = [send_and_close(response)]
    with connect(server.url) as client:
        assert client.jobs.enqueue("mail", 1).id == "2"


@pytest.mark.parametrize(
    "response", [b"", b"SSH-2.0\r\n", b'HTTP/1.1 200 OK\r\ncontent-length: 11\r\n\r\n{"id":"2"}']
)
def test_a_broken_response_is_retried_with_the_same_key(server: Server, response: bytes) -> None:
    server.once = [send_and_close(response)]
    with Millrace(server.url, request_timeout=60) as client:
        assert client.jobs.enqueue("mail", 1).id == "1"
    first, second = server.requests
    assert first["idempotency-key"] == second["idempotency-key"]


def test_the_timeout_covers_a_response_that_trickles(server: Server) -> None:
    def trickle(connection: socket.socket) -> None:
        connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: 99999999\r\n\r\n")
        while True:
            connection.sendall(b" ")

    server.once = [trickle]
    with pytest.raises(UnavailableError, match=r"no response within 0\.1 s|timed out"):
        Millrace(server.url, request_timeout=0.1, retry_timeout=0).jobs.enqueue("mail", 1)


def test_the_timeout_covers_dns() -> None:
    test_ended = threading.Event()
    with (
        patch("socket.getaddrinfo", lambda *_: test_ended.wait() and []),
        pytest.raises(UnavailableError, match="timed out"),
    ):
        Millrace("http://a", check_timeout=0.05).limits.check("api")
    test_ended.set()


@pytest.mark.skipif(os.name != "posix", reason="needs signals")
def test_ctrl_c_ends_a_call_and_no_other_call_reads_its_response(server: Server) -> None:
    main = threading.get_ident()
    server.once = [lambda _: signal.pthread_kill(main, signal.SIGINT)]
    with connect(server.url) as client:
        with pytest.raises(KeyboardInterrupt):
            client.jobs.enqueue("mail", 1)
        client.jobs.enqueue("mail", 2)
    assert server.requests[0]["peer"] != server.requests[1]["peer"]


def test_closing_fails_the_call_of_another_thread(server: Server) -> None:
    client = connect(server.url)
    server.once = [lambda _: client.close()]
    with pytest.raises(MillraceError, match="closed during the request"):
        client.jobs.enqueue("mail", 1)


def test_many_threads_share_a_limited_number_of_connections(server: Server) -> None:
    with connect(server.url) as client, ThreadPoolExecutor(100) as threads:
        list(threads.map(lambda number: client.jobs.enqueue("mail", number), range(300)))
    assert len({request["idempotency-key"] for request in server.requests}) == 300
    assert len({request["peer"] for request in server.requests}) <= 32


def test_a_signal_handler_can_enqueue_at_any_point_of_another_call(server: Server) -> None:
    client = connect(server.url)
    client.jobs.enqueue("mail", 0)

    def call() -> None:
        # Like a signal handler, this runs in the interrupted thread, between two instructions.
        sys.setprofile(lambda _, event, __: event == "c_return" and client.jobs.enqueue("mail", 2))
        client.jobs.enqueue("mail", 1)
        sys.setprofile(None)

    thread = threading.Thread(target=call, daemon=True)
    thread.start()
    thread.join(60)
    assert not thread.is_alive()
    client.close()
