"""A server on a real socket, whose responses a test writes byte by byte."""

import socket
from collections.abc import Callable
from contextlib import suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer

BODY = b'{"id":"1","value":"1","token":7,"results":[%s]}'
Script = Callable[[socket.socket], object]


def ok(connection: socket.socket, result_count: int = 1) -> None:
    """Sends a response that fits an enqueue, an increment, limit checks and a lock."""
    body = BODY % b",".join([b'{"allowed":true}'] * result_count)
    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


class _Handler(StreamRequestHandler):
    server: "Server"

    def handle(self) -> None:
        with suppress(OSError):
            while line := self.rfile.readline():
                fields = iter(lambda: self.rfile.readline().decode().strip(), "")
                headers = {name.lower(): value for name, value in (each.split(": ", 1) for each in fields)}
                body = self.rfile.read(int(headers.get("content-length", 0)))
                self.server.requests.append({**headers, "line": line.decode(), "peer": self.client_address})
                if self.server.once:
                    self.server.once.pop(0)(self.connection)
                else:
                    ok(self.connection, body.count(b'"cost"'))


class Server(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.once: list[Script] = []
        self.requests: list[dict[str, object]] = []
