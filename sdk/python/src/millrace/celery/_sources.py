"""The two sources of messages. Each has a socket, which Celery's event loop can watch."""

import json
import os
import socket
import subprocess
import sys
import threading
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from .. import errors
from .._celery_relay import FLUSH_SECONDS, RELEASE
from .._codec import JsonObject, parse
from .._lease import LONG_POLL_SECONDS_MAX
from .._request import backoff, is_transient
from ._broker import Broker, logger
from ._delivery import Delivery, failure
from ._messages import message_of

_RECEIVE_BYTES = 256 * 1024
# The solo pool runs a task while it is delivered. Signals and remote control get a turn after this time.
_TURN_SECONDS = 0.02


class Source(ABC):
    """Its socket is readable when it has something to deliver. It never blocks."""

    def __init__(self) -> None:
        self.socket, self._peer = socket.socketpair()
        self.socket.setblocking(False)

    def read_until(self, deadline: float) -> None:  # noqa: B027
        """Keeps receiving messages until at least this time on the monotonic clock."""

    @abstractmethod
    def deliver(self) -> None:
        """Delivers what has arrived. Raises the error that has ended the source, if any."""


class Subscription(Source):
    """A transient queue: a thread reads a topic, and keeps the messages that the queue's bindings select.

    The thread runs only on demand, because the `rpc://` backend never closes its consumers.
    """

    def __init__(
        self,
        broker: Broker,
        topic: str,
        queue: str,
        selects: Callable[[Any], bool],
        consume: Callable[[Any], object],
    ) -> None:
        super().__init__()
        self._broker, self._key, self._consume = broker, (topic, queue), consume
        self._error: Exception = errors.MillraceError("the subscription has ended")
        self._messages: deque[tuple[str, Any]] = deque()
        self._offset = broker.start_offset(topic, queue)
        self._selects = selects
        self._lock = threading.Lock()
        self._deadline = 0.0
        self._is_reading = False

    def read_until(self, deadline: float) -> None:
        with self._lock:
            self._deadline = max(self._deadline, deadline)
            if not self._is_reading:
                self._is_reading = True
                threading.Thread(target=self._read, name="millrace", daemon=True).start()

    def deliver(self) -> None:
        """Delivers one message, because Kombu's callers count calls to apply their `limit`."""
        try:
            if not self.socket.recv(1):
                raise self._error
        except BlockingIOError:
            return
        self._broker.offsets[self._key], message = self._messages.popleft()
        self._consume(message)

    def close(self) -> None:
        self._deadline = 0
        self.socket.close()
        self._peer.close()

    def _read(self) -> None:
        delays = backoff()
        while True:
            try:
                messages, self._offset = self._broker.read(self._key[0], self._offset, LONG_POLL_SECONDS_MAX)
                for each in messages:
                    if self._selects(each[1]):
                        self._messages.append(each)
                        # The socket holds a few hundred single writes, which limits the backlog.
                        self._peer.sendall(b"m")
            except Exception as error:
                if not (isinstance(error, errors.MillraceError) and is_transient(error)):
                    self._error = error
                    return self._peer.close()
                time.sleep(next(delays))
            with self._lock:
                if time.monotonic() > self._deadline:
                    self._is_reading = False
                    return


class Jobs(Source):
    """The job queues of one channel, through a relay process; see `_celery_relay`.

    A thread reads the relay's events, because a task can wait for its start while the event loop is blocked.
    """

    def __init__(self, broker: Broker, lease: float, message: Callable[[JsonObject], Any]) -> None:
        super().__init__()
        self.deliveries: dict[int, Delivery] = {}
        self._broker, self._message = broker, message
        self._consumers: dict[str, tuple[str, Callable[[Any], object]]] = {}
        self._calls: deque[Callable[[], object]] = deque()
        # A cold shutdown runs in a signal handler, which can interrupt the holder of a lock.
        self._lock = threading.RLock()
        self._unsent: list[bytes] = []
        self._is_delivering = False
        self._error: Exception | None = None
        self._peer.setblocking(False)
        self._relay, relay_input = socket.socketpair()
        self._relay.settimeout(lease)
        with relay_input:
            self._process = subprocess.Popen(
                [sys.executable, "-m", "millrace._celery_relay"],
                stdin=relay_input.fileno(),
                # Without a safe path, a file in the working directory could hide a standard module.
                env={**os.environ, "PYTHONPATH": os.pathsep.join(map(str, sys.path)), "PYTHONSAFEPATH": "1"},
            )
        options = {name: _plain(value) for name, value in broker.options.items()}
        self._send(urls=broker.urls, options=options, lease=lease)
        threading.Thread(target=self._read, name="millrace-relay", daemon=True).start()

    def consume(self, consumers: dict[str, Callable[[Any], object]], prefetch: int) -> None:
        """Sets the queues to consume, each with its callback. Returns the waiting tasks of the others."""
        self._consumers = {self._broker.job_queue(queue): (queue, each) for queue, each in consumers.items()}
        self._send(queues=list(self._consumers), prefetch=prefetch)
        for delivery in list(self.deliveries.values()):
            if delivery.queue not in self._consumers:
                delivery.withdraw()

    def deliver(self) -> None:
        deadline = time.monotonic() + _TURN_SECONDS
        with suppress(BlockingIOError):
            self.socket.recv(_RECEIVE_BYTES)
        if self._error:
            raise self._error
        try:
            self._is_delivering = True
            while self._calls:
                self._calls.popleft()()
                if self._calls and time.monotonic() > deadline:
                    return self._wake()
        finally:
            self._is_delivering = False
            self._flush()

    def close(self) -> None:
        """Returns the jobs that have not started. The relay renews the others until their tasks end."""
        self.consume({}, 0)
        self._calls.clear()
        for delivery in list(self.deliveries.values()):
            delivery.close()
        self._send(close=True)
        # In a container, the worker's exit would kill the relay before it has sent the last reports.
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(0.5 if self.deliveries else FLUSH_SECONDS)

    def _call_soon(self, call: Callable[[], object]) -> None:
        """Runs a function in Celery's event loop. Any thread can call it."""
        self._calls.append(call)
        self._wake()

    def _wake(self) -> None:
        with suppress(BlockingIOError):
            self._peer.send(b"m")

    def _read(self) -> None:
        partial_line = b""
        while data := self._receive():
            *lines, partial_line = (partial_line + data).split(b"\n")
            for line in lines:
                self._apply(parse(line))
        self._fail(errors.UnavailableError("the process that receives this worker's tasks has ended"))

    def _fail(self, error: Exception) -> None:
        self._error = self._error or error
        for delivery in list(self.deliveries.values()):
            delivery.withdraw()
        self._wake()

    def _receive(self) -> bytes:
        while True:
            try:
                return self._relay.recv(_RECEIVE_BYTES)
            except TimeoutError:
                continue
            except OSError:
                return b""

    def _apply(self, event: JsonObject) -> None:
        if "job" in event:
            tag, queue = event["tag"], event["queue"]
            self.deliveries[tag] = Delivery(queue, partial(self._report, tag), self._call_soon)
            if queue in self._consumers:
                self._call_soon(partial(self._deliver, **event))
            else:
                self._report(tag, report=RELEASE)
        elif "warning" in event:
            logger.warning("%s", event["warning"])
        elif "error" in event:
            name, *arguments = event["error"]
            self._fail(getattr(errors, name)(*arguments))
        elif delivery := self.deliveries.get(event["tag"]):
            if event.get("withdraw") == "lost":
                delivery.withdraw()
            else:
                delivery.decide("start" if "start" in event else "cancelled")

    def _deliver(self, tag: int, queue: str, job: JsonObject) -> None:
        if not (delivery := self.deliveries.get(tag)):
            return
        if queue not in self._consumers:
            return delivery.withdraw()
        name, consume = self._consumers[queue]
        try:
            payload = message_of(job, name)
            payload["properties"]["delivery_tag"] = tag
            message = self._message(payload)
            message.enqueued_at = datetime.fromisoformat(
                job["enqueued_at"].replace("Z", "+00:00")
            ).timestamp()
        except Exception as error:
            logger.error("job %s in queue %s is not a Celery task: %r", job["id"], queue, error)
            return delivery.end(failure(error))
        try:
            if delivery.attach(message):
                consume(message)
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            # Celery trusts the headers. A malformed message must not stop one worker after another.
            if delivery.is_tracked:
                raise
            logger.exception("failed to deliver job %s in queue %s", job["id"], queue)
            delivery.end(failure(error))

    def _report(self, tag: int, **command: Any) -> None:
        # A concurrent withdrawal may have removed the delivery.
        if "report" in command:
            self.deliveries.pop(tag, None)
        self._send(tag=tag, **command)

    def _send(self, *, may_wait: bool = False, **command: object) -> None:
        """The starts of one call of `deliver` wait for its end, so that they share a request."""
        line = json.dumps(command).encode() + b"\n"
        with self._lock:
            self._unsent.append(line)
            if not (may_wait and self._is_delivering):
                self._flush()

    def _flush(self) -> None:
        # If the relay has ended, `deliver` raises the error, and the leases expire.
        with self._lock, suppress(ConnectionError):
            lines, self._unsent = self._unsent, []
            if lines:
                self._relay.sendall(b"".join(lines))


def _plain(option: object) -> object:
    if isinstance(option, timedelta):
        return option.total_seconds()
    return os.fspath(option) if isinstance(option, os.PathLike) else option
