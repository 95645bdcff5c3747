"""A server on a real socket, whose responses a test writes byte by byte."""

import json
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from io import BytesIO
from queue import SimpleQueue
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Any

from websockets.datastructures import Headers
from websockets.frames import Frame, Opcode
from websockets.http11 import Request
from websockets.protocol import State
from websockets.server import ServerProtocol

BODY = b'{"id":"1","value":"1","token":7,"results":[%s]}'
Script = Callable[[socket.socket], object]


def _body(result_count: int) -> bytes:
    return BODY % b",".join([b'{"allowed":true}'] * result_count)


def ok(connection: socket.socket, result_count: int = 1) -> None:
    """Sends a response that fits an enqueue, an increment, limit checks and a lock."""
    body = _body(result_count)
    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


class _Handler(StreamRequestHandler):
    server: "Server"

    def handle(self) -> Any:
        with suppress(OSError):
            while line := self.rfile.readline():
                fields = iter(lambda: self.rfile.readline().decode().strip(), "")
                headers = {name.lower(): value for name, value in (each.split(": ", 1) for each in fields)}
                body = self.rfile.read(int(headers.get("content-length", 0)))
                if "upgrade" in headers:
                    self.server.upgrades.append({**headers, "line": line.decode()})
                    return (self.server.on_upgrade or partial(self._serve_socket, headers))(self.connection)
                self.server.requests.append({**headers, "line": line.decode(), "peer": self.client_address})
                if self.server.once:
                    self.server.once.pop(0)(self.connection)
                else:
                    ok(self.connection, body.count(b'"cost"'))

    def _serve_socket(self, headers: dict[str, str], connection: socket.socket) -> None:
        connection.sendall(ServerProtocol().accept(Request("/", Headers(headers))).serialize())
        peer = Peer(connection)
        self.server.peers.append(peer)
        while peer.protocol.state is State.OPEN and (data := connection.recv(65536)):
            peer.protocol.receive_data(data)
            for frame in peer.protocol.events_received():
                if isinstance(frame, Frame) and frame.opcode is Opcode.BINARY:
                    peer.receive(bytes(frame.data))
        peer.events.put("closed")


class Peer:
    """The server's end of a WebSocket. It responds to every call, except those for the queue `held`."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection
        self.protocol = ServerProtocol(state=State.OPEN)
        self.messages: list[list[Any]] = []
        """The heads of the entries in each message."""
        self.events: SimpleQueue[str] = SimpleQueue()

    def receive(self, message: bytes) -> None:
        self.messages.append([])
        stream, responses = BytesIO(message), b""
        for head in map(json.loads, stream):
            self.messages[-1].append(head)
            if len(head) == 1:
                self.events.put("cancelled")
                continue
            body = _body(stream.read(head[4]).count(b'"cost"'))
            if "/held/" in head[2]:
                self.events.put("held")
            else:
                responses = b"[%d,200,{},%d]\n%s%s" % (head[0], len(body), body, responses)
        if responses:
            self.send(responses)

    def send(self, message: bytes) -> None:
        """Splits the message into two frames with a ping between them, as a proxy may."""
        self.protocol.send_binary(message[:3], fin=False)
        self.protocol.send_ping(b"")
        self.protocol.send_continuation(message[3:], fin=True)
        self.connection.sendall(b"".join(self.protocol.data_to_send()))


class Server(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.once: list[Script] = []
        self.requests: list[dict[str, object]] = []
        """The HTTP requests, without the upgrades."""
        self.upgrades: list[dict[str, str]] = []
        self.on_upgrade: Script | None = None
        """Replaces the WebSocket."""
        self.peers: list[Peer] = []
