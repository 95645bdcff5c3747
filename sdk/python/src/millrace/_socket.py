"""The WebSocket that carries the concurrent requests of one event loop to one broker."""

import asyncio
import json
import logging
import ssl
import time
from collections.abc import Mapping
from itertools import count
from typing import Any

import httpx
from websockets.client import ClientProtocol
from websockets.frames import DATA_OPCODES, Frame
from websockets.protocol import State
from websockets.uri import parse_uri

from ._connection import IDLE_SECONDS_MAX, Request, Response, no_response

_LINE_BYTES_MAX = 16 * 1024
_BODY_BYTES_MAX = 64 * 1024
_MESSAGE_BYTES_MAX = 1024 * 1024
# The library's debug log has the credentials and the payloads.
_NO_LOG = logging.Logger(__name__, logging.CRITICAL)
_CONNECTION_HEADERS = ("authorization", "content-type")


class Socket(asyncio.Protocol):
    """One connection. It has no task, so it cannot delay the end of its event loop."""

    def __init__(self, url: str) -> None:
        self._uri = parse_uri(f"ws{str(httpx.URL(url)).removeprefix('http')}/v1/socket")
        self._protocol = ClientProtocol(self._uri, max_size=None, logger=_NO_LOG)
        self._loop = asyncio.get_running_loop()
        self._transport: Any = None
        self._handshake: asyncio.Future[None] = self._loop.create_future()
        self._ids = count()
        self._calls: dict[int, asyncio.Future[Response | None]] = {}
        self._unsent: dict[int, bytes] = {}
        self._fragments: list[bytes] = []
        self._received_at = time.monotonic()
        self._is_retired = False
        self.is_closed = False

    async def open(self, tls: ssl.SSLContext, credentials: Mapping[str, str]) -> None:
        """Connects, and waits for the response to the upgrade. Raises `OSError` if it cannot connect."""
        uri = self._uri
        await self._loop.create_connection(lambda: self, uri.host, uri.port, ssl=tls if uri.secure else None)
        upgrade = self._protocol.connect()
        upgrade.headers.update(credentials)
        self._protocol.send_request(upgrade)
        del upgrade  # It has the credentials, which an error tracker would find in this frame.
        self._write()
        await self._handshake

    def is_usable(self) -> bool:
        """Returns whether the connection takes new requests."""
        if time.monotonic() > self._received_at + IDLE_SECONDS_MAX:
            self._retire()
        return self._protocol.state is State.OPEN and not (self._is_retired or self.is_closed)

    async def send(self, request: Request, timeout: float) -> Response | None:
        """Like `Session.send`. Returns None if it sent nothing: the request is large, or the socket ended."""
        id, sent_at = next(self._ids), time.monotonic()
        headers = {k.lower(): v for k, v in request.headers.items() if k not in _CONNECTION_HEADERS}
        head = json.dumps([id, request.method, request.target, headers, len(request.content)])
        if len(head) > _LINE_BYTES_MAX or len(request.content) > _BODY_BYTES_MAX:
            return None
        self._calls[id] = self._loop.create_future()
        call = self._calls[id]
        if not self._unsent:
            # Unlike `call_soon`, this runs after the loop has polled, and so has noticed a closed connection.
            self._loop.call_later(0, self._flush)
        self._unsent[id] = b"%s\n%s" % (head.encode(), request.content)
        timer = self._loop.call_later(timeout, self._expire, call, sent_at, timeout)
        try:
            response = await call
            timer.cancel()
            return response
        finally:
            call.cancel()
            if self._calls.pop(id, None) and not self._unsent.pop(id, None):
                # At once, because the event loop may end before its next iteration.
                self._unsent[id] = b"[%d]\n" % id
                self._flush()
            if self._is_retired:
                self._retire()

    def _expire(self, call: asyncio.Future[Response | None], sent_at: float, timeout: float) -> None:
        """Also runs for a cancelled call. Otherwise, impatient callers would keep a dead connection."""
        if not call.done():
            call.set_exception(no_response(timeout))
            self._retire()
        elif self._received_at < sent_at:
            self._retire()

    def _retire(self) -> None:
        """Takes no more requests, and closes the connection after the open ones."""
        self._is_retired = True
        if not self._calls:
            self.close()

    def _flush(self) -> None:
        entries, self._unsent = self._unsent, {}
        message = bytearray()
        for entry in entries.values():
            if len(message) + len(entry) > _MESSAGE_BYTES_MAX:
                self._protocol.send_binary(message)
                message = bytearray()
            message += entry
        if message:
            self._protocol.send_binary(message)
            self._write()

    def _write(self) -> None:
        if data := b"".join(self._protocol.data_to_send()):
            self._transport.write(data)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        self._received_at = time.monotonic()
        self._protocol.receive_data(data)
        try:
            for event in self._protocol.events_received():
                if isinstance(event, Frame) and event.opcode in DATA_OPCODES:
                    self._fragments.append(bytes(event.data))
                    if event.fin:
                        self._read(b"".join(self._fragments))
                        self._fragments.clear()
        except (TypeError, ValueError):
            return self.close(httpx.RemoteProtocolError("the server sent an invalid message"))
        self._write()
        if self._protocol.close_expected():
            self.close()
        elif self._protocol.state is State.OPEN and not self._handshake.done():
            self._handshake.set_result(None)

    def _read(self, message: bytes) -> None:
        end = 0
        while end < len(message):
            start = message.index(b"\n", end) + 1
            id, status, headers, size = json.loads(message[end:start].decode())
            if not start <= (end := start + size) <= len(message):
                raise ValueError("the size of a response is wrong")
            self._is_retired |= "connection" in headers  # The broker is about to close the connection.
            if (call := self._calls.pop(id, None)) and not call.done():
                call.set_result(Response(status, headers, message[start:end]))

    def eof_received(self) -> None:
        self.close()

    def connection_lost(self, error: Exception | None) -> None:
        self.close()

    def close(self, error: Exception | None = None) -> None:
        """Disconnects. The open requests raise `error`, or by default count as interrupted."""
        if self.is_closed:
            return
        self.is_closed = True
        for id, call in self._calls.items():
            if call.done():
                continue
            if id in self._unsent and not error:
                call.set_result(None)
            else:
                call.set_exception(error or httpx.ReadError("the connection was closed"))
        self._calls.clear()
        self._unsent.clear()
        if not self._handshake.done():
            self._handshake.set_result(None)
        if self._transport and not self._transport.is_closing():
            # A forked child may hold the socket open. The broker must still withdraw the long polls.
            if self._protocol.state is State.OPEN:
                self._protocol.send_close()
                self._write()
            self._transport.abort()
