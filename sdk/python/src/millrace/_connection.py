"""HTTP messages, and a blocking connection that exchanges them (ADR 130)."""

import io
import re
import socket
import ssl
import time
from collections.abc import Mapping
from contextlib import suppress
from http.client import HTTPResponse, IncompleteRead
from types import SimpleNamespace
from typing import Any, NamedTuple

import httpx

from ._bridge import start_thread

# The broker closes an idle connection after 75 s.
IDLE_SECONDS_MAX = 55
_HEAD = re.compile(rb"HTTP/1\.1 ([2-5]\d\d) [^\r\n]*((?:\r\n[\w-]+: [^\r\n]*)*)\r\n\r\n")


class Request(NamedTuple):
    method: str
    target: str
    """The escaped path and query."""
    headers: Mapping[str, str]
    content: bytes


class Response(NamedTuple):
    status: int
    headers: Mapping[str, str]
    """The names are in lower case."""
    content: bytes


def no_response(timeout: float) -> httpx.ReadTimeout:
    return httpx.ReadTimeout(f"no response within {timeout:.3g} s")


class Connection:
    """A keep-alive connection, for one thread at a time. Its timeouts are totals, not for each packet."""

    def __init__(self, url: str, tls: ssl.SSLContext, timeout: float) -> None:
        address = httpx.URL(url)
        self._head = f"%s {address.raw_path.decode().rstrip('/').replace('%', '%%')}%s HTTP/1.1\r\n"
        self._head += f"host: {address.netloc.decode()}\r\n"
        self._deadline = self._reusable_until = time.monotonic() + timeout
        host, is_secure = address.raw_host.decode(), address.scheme == "https"
        port = address.port or (443 if is_secure else 80)
        *others, last = _resolve(host, timeout)
        for each in (*others, last):
            try:
                # An address that drops all packets must leave time for the next one.
                self.socket = socket.create_connection(
                    (each, port), self._remaining() / (1 if each == last else 2)
                )
                break
            except OSError:
                if each == last:
                    raise
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if is_secure:
            self.socket = tls.wrap_socket(self.timed_socket(), server_hostname=host)

    def _remaining(self) -> float:
        if (remaining := self._deadline - time.monotonic()) <= 0:
            raise TimeoutError("timed out")
        return remaining

    def timed_socket(self) -> socket.socket:
        self.socket.settimeout(self._remaining())
        return self.socket

    def is_reusable(self) -> bool:
        """Returns False if the server has closed the idle connection, or may close it soon."""
        try:
            self.socket.settimeout(0)
            self.socket.recv(1)
        except OSError as error:
            is_silent = isinstance(error, BlockingIOError | ssl.SSLWantReadError)
            return is_silent and time.monotonic() < self._reusable_until
        return False

    def exchange(self, request: Request, deadline: float) -> Response:
        """Raises `OSError` or `HTTPException`. After any exception, you must close the connection."""
        self._deadline = deadline
        head = self._head % request[:2] + "".join([f"{k}: {v}\r\n" for k, v in request.headers.items()])
        unsent = memoryview(
            f"{head}content-length: {len(request.content)}\r\n\r\n".encode() + request.content
        )
        del head  # It has the credentials, which an error tracker would find in this frame.
        # A server can reject a request and close the connection before it has read the body.
        with suppress(BrokenPipeError, ConnectionResetError):
            while unsent:
                unsent = unsent[self.timed_socket().send(unsent) :]
        response = _read(io.BufferedReader(_Stream(self)))
        is_last = unsent or "close" in response.headers.get("connection", "").lower()
        self._reusable_until = 0 if is_last else time.monotonic() + IDLE_SECONDS_MAX
        return response


def _resolve(host: str, timeout: float) -> list[str]:
    """A DNS query has no timeout, so it runs in a thread."""
    if re.fullmatch(r"[\d.]+|.*:.*", host):
        return [host]
    query = start_thread(lambda: socket.getaddrinfo(host, None, 0, socket.SOCK_STREAM), wait=timeout)
    if not query.done():
        raise TimeoutError(f"the DNS query for {host} timed out")
    return [str(entry[4][0]) for entry in query.result()]


class _Stream(io.RawIOBase):
    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._connection.timed_socket().recv_into(buffer)


def _read(stream: "io.BufferedReader[_Stream]") -> Response:
    """Parses a broker's usual response. `http.client`, which needs 0.1 ms more CPU, parses all others."""
    if head := _HEAD.match(stream.peek()):
        fields = [line.partition(": ") for line in head[2].decode("latin-1").split("\r\n")[1:]]
        headers = {name.lower(): value for name, _, value in fields}
        if re.fullmatch(r"\d{1,8}", headers.get("content-length", "")) and "transfer-encoding" not in headers:
            size = int(headers["content-length"])
            if len(content := stream.read(head.end() + size)[head.end() :]) < size:
                raise IncompleteRead(content, size - len(content))
            return Response(int(head[1]), headers, content)
    source: Any = SimpleNamespace(makefile=lambda _: stream)
    with HTTPResponse(source) as response:
        response.begin()
        headers = {name.lower(): value for name, value in response.getheaders()}
        headers["connection"] = "close" if response.will_close else "keep-alive"
        return Response(response.status, headers, response.read())
