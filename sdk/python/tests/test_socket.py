"""The WebSocket of the asyncio client, on real sockets."""

import asyncio
import logging
import os
import socket
import subprocess
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest
from socket_server import Peer, Script, Server

from millrace import AsyncMillrace, MillraceError, UnavailableError, _session, _socket


def run(server: Server, test: Callable[[AsyncMillrace, Peer], Awaitable[object]], **options: Any) -> None:
    """Runs a test with a client whose first request has used HTTP, and whose second has upgraded."""

    async def main() -> None:
        async with AsyncMillrace(server.url, **{"request_timeout": 60, **options}) as client:
            for number in range(2):
                await client.jobs.enqueue("mail", number)
            await test(client, *server.peers)

    asyncio.run(main())


async def event_of(peer: Peer) -> str:
    return await asyncio.to_thread(peer.events.get, timeout=60)


async def hold(client: AsyncMillrace, peer: Peer) -> asyncio.Task[Any]:
    """Returns a call that the server has received, and does not respond to."""
    call = asyncio.create_task(client.jobs.enqueue("held", 1))
    assert await event_of(peer) == "held"
    return call


def test_the_calls_of_one_iteration_share_a_message_within_its_size_limit(server: Server) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        await asyncio.gather(*(client.jobs.enqueue("mail", number) for number in range(10)))
        await asyncio.gather(*(client.jobs.enqueue("mail", "x" * 60_000) for _ in range(20)))
        assert [*map(len, peer.messages)] == [1, 10, 17, 3]
        await client.jobs.enqueue("mail", "x" * 70_000)
        await client.jobs.enqueue("mail", 1)
        await client._transport.call("GET", "/v1/queues?prefix=" + "x" * 17_000)
        assert (len(server.requests), len(server.peers)) == (3, 1)

    run(server, test)


def test_only_the_upgrade_has_the_credentials_and_the_prefix(
    server: Server, caplog: pytest.LogCaptureFixture
) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        [[[_, method, target, headers, _]]] = peer.messages
        assert (method, target, [*headers]) == ("POST", "/v1/queues/mail/jobs", ["idempotency-key"])
        await client._transport._instance_at(server.url)
        assert "authorization" not in server.requests[1]

    caplog.set_level(logging.DEBUG)
    server.url += "/a%20b"
    run(server, test, token="hunter2")
    [upgrade] = server.upgrades
    assert upgrade["line"] == "GET /a%20b/v1/socket HTTP/1.1\r\n"
    assert upgrade["authorization"] == "Bearer hunter2"
    assert "hunter2" not in "".join(each.message for each in caplog.records if "server" not in each.name)


@pytest.mark.parametrize(
    "on_upgrade",
    [
        lambda peer: peer.sendall(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n") or peer.recv(1),
        lambda peer: peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}") or peer.recv(1),
        lambda peer: peer.sendall(b"SSH-2.0\r\n"),
        lambda peer: None,
        lambda peer: peer.recv(1),
    ],
    ids=["rejected", "ignored", "garbled", "closed", "hung"],
)
def test_a_failed_upgrade_falls_back_to_http(
    server: Server, on_upgrade: Script, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with AsyncMillrace(server.url, request_timeout=60, retry_timeout=0) as client:
            for number in range(4):
                await client.jobs.enqueue("mail", number)

    monkeypatch.setattr(_session, "_UPGRADE_SECONDS_MAX", 0.5)
    server.on_upgrade = on_upgrade
    asyncio.run(main())
    assert (len(server.requests), len(server.upgrades)) == (4, 1)


def test_a_cancelled_call_is_withdrawn_and_its_response_ignored(server: Server) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        (await hold(client, peer)).cancel()
        assert await event_of(peer) == "cancelled"
        [[id, *_]], cancellation = peer.messages[1:]
        assert cancellation == [[id]]
        peer.send(b"[%d,500,{},0]\n" % id)

        unsent = asyncio.create_task(client.jobs.enqueue("held", 2))
        await asyncio.sleep(0)
        unsent.cancel()
        await client.jobs.enqueue("mail", 3)
        assert [head[2] for [head] in peer.messages[3:]] == ["/v1/queues/mail/jobs"]

    run(server, test)


def test_a_timeout_withdraws_the_call_and_ends_the_connection_after_the_others(server: Server) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        other = await hold(client, peer)
        client._transport._request_timeout = 0.05
        with pytest.raises(UnavailableError, match=r"no response within 0\.05 s"):
            await client.jobs.enqueue("held", 2)
        assert [await event_of(peer), await event_of(peer)] == ["held", "cancelled"]
        client._transport._request_timeout = 60
        await client.jobs.enqueue("mail", 3)
        assert len(server.requests) == 2

        peer.send(b'[%d,200,{},10]\n{"id":"7"}' % peer.messages[1][0][0])
        assert ((await other).id, await event_of(peer)) == ("7", "closed")

    run(server, test, retry_timeout=0)


def test_a_silent_connection_ends_although_its_callers_cancel_before_the_timeout(server: Server) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        client._transport._request_timeout = 0.2
        call = await hold(client, peer)
        call.cancel()
        await asyncio.gather(call, return_exceptions=True)
        assert [await event_of(peer), await event_of(peer)] == ["cancelled", "closed"]

    run(server, test, retry_timeout=0)


@pytest.mark.parametrize(
    "end",
    [
        lambda peer: peer.connection.shutdown(socket.SHUT_RDWR),
        lambda peer: peer.connection.sendall(b"\x88\x00"),
        lambda peer: peer.send(b"not an entry"),
        lambda peer: peer.send(b"[1,200,{},9]\n{}"),
    ],
    ids=["disconnected", "closed", "garbled", "truncated"],
)
def test_an_interrupted_call_is_repeated_with_its_key_and_a_later_one_upgrades_again(
    server: Server, end: Callable[[Peer], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        call = await hold(client, peer)
        end(peer)
        await call
        assert server.requests[1]["idempotency-key"] == peer.messages[1][0][3]["idempotency-key"]
        await client.jobs.enqueue("mail", 2)
        assert len(server.peers[1].messages) == 1

    monkeypatch.setattr(_session, "UPGRADE_INTERVAL_SECONDS", 0)
    run(server, test)


def test_a_response_can_end_the_connection(server: Server) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        call = await hold(client, peer)
        peer.send(b'[1,200,{"connection":"close"},10]\n{"id":"7"}')
        assert ((await call).id, await event_of(peer)) == ("7", "closed")

    run(server, test)


def test_no_call_is_sent_on_a_connection_that_closed_while_the_loop_was_blocked(server: Server) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        peer.connection.shutdown(socket.SHUT_RDWR)
        assert peer.events.get(timeout=60) == "closed"
        assert (await client.jobs.enqueue("mail", 2)).id == "1"

    run(server, test, retry_timeout=0)


def test_a_connection_is_not_used_when_the_broker_may_close_it_as_idle(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        monkeypatch.setattr(_socket, "IDLE_SECONDS_MAX", -1)
        await client.jobs.enqueue("mail", 2)
        assert (len(server.requests), await event_of(peer)) == (2, "closed")

    run(server, test)


def test_closing_the_client_fails_its_calls_and_an_idle_connection_has_no_task(server: Server) -> None:
    async def test(client: AsyncMillrace, peer: Peer) -> None:
        assert asyncio.all_tasks() == {asyncio.current_task()}
        call = await hold(client, peer)
        await client.close()
        with pytest.raises(MillraceError, match="closed during the request"):
            await call
        assert await event_of(peer) == "closed"

    run(server, test)


FORK = """
import asyncio, os, sys
from millrace import AsyncMillrace

async def use():
    for number in range(4):
        await client.jobs.enqueue("mail", number)

client = AsyncMillrace(sys.argv[1], request_timeout=60, retry_timeout=0)
loop = asyncio.new_event_loop()
loop.run_until_complete(use())
if (child := os.fork()) == 0:
    own = asyncio.new_event_loop()
    own.run_until_complete(use())
    own.run_until_complete(client.close())
    os._exit(0)
assert os.waitpid(child, 0)[1] == 0
loop.run_until_complete(use())
"""


@pytest.mark.skipif(os.name != "posix", reason="needs fork")
def test_a_forked_child_has_its_own_connection_and_a_process_exits_without_closing(server: Server) -> None:
    source = Path(__file__).parents[1] / "src"
    subprocess.run([sys.executable, "-c", FORK, server.url], cwd=source, check=True, timeout=120)
    assert ([len(peer.messages) for peer in server.peers], len(server.requests)) == ([7, 3], 2)
