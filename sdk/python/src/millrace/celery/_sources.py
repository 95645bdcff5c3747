"""The two sources of messages. Each has a socket, which Celery's event loop can watch."""

import json
import math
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
from datetime import timedelta
from functools import partial
from typing import Any

from .. import errors
from .._celery_relay import FLUSH_SECONDS
from .._codec import JsonObject
from .._lease import LONG_POLL_SECONDS_MAX
from .._request import backoff, is_transient
from ._broker import Broker, logger
from ._delivery import RELEASE, Delivery, failure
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
    """The job queues of one channel, through a relay process; see `_celery_relay`."""

    def __init__(self, broker: Broker, lease: float, message: Callable[[JsonObject], Any]) -> None:
        super().__init__()
        self.deliveries: dict[int, Delivery] = {}
        self._broker, self._message = broker, message
        self._consumers: dict[str, tuple[str, Callable[[Any], object]]] = {}
        self._received: deque[JsonObject] = deque()
        # A cold shutdown runs in a signal handler, which can interrupt the holder of a lock.
        self._lock, self._read_lock = threading.RLock(), threading.RLock()
        self._partial_line = b""
        self._safe_until = math.inf
        self._error: Exception | None = None
        # The timeout keeps the shared file description non-blocking.
        self._commands = self.socket.dup()
        self._commands.settimeout(lease)
        with self._peer:
            self._process = subprocess.Popen(
                [sys.executable, "-m", "millrace._celery_relay"],
                stdin=self._peer.fileno(),
                # Without a safe path, a file in the working directory could hide a standard module.
                env={**os.environ, "PYTHONPATH": os.pathsep.join(map(str, sys.path)), "PYTHONSAFEPATH": "1"},
            )
        options = {name: _plain(value) for name, value in broker.options.items()}
        self._send(urls=broker.urls, options=options, lease=lease)

    def consume(self, consumers: dict[str, Callable[[Any], object]], prefetch: int) -> None:
        """Sets the queues to consume, each with its callback. Returns the waiting tasks of the others."""
        self._consumers = {self._broker.job_queue(queue): (queue, each) for queue, each in consumers.items()}
        self._send(queues=list(self._consumers), prefetch=prefetch)
        for delivery in list(self.deliveries.values()):
            if delivery.queue not in consumers:
                delivery.withdraw()

    def deliver(self) -> None:
        deadline = time.monotonic() + _TURN_SECONDS
        self._read_events()
        if self._error:
            raise self._error
        while self._received:
            self._deliver(**self._received.popleft())
            if self._received and time.monotonic() > deadline:
                return self._send(echo=True)

    def close(self) -> None:
        """Returns the jobs that have not started. The relay renews the others until their tasks end."""
        self.consume({}, 0)
        self._read_events()
        while self._received:
            self._deliver(**self._received.popleft())
        for delivery in list(self.deliveries.values()):
            if not delivery.is_started:
                delivery.end(RELEASE)
        self._send(close=True)
        # In a container, the worker's exit would kill the relay before it has sent the last reports.
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(0.5 if self.deliveries else FLUSH_SECONDS)

    def _read_events(self) -> None:
        """Reads all events before the next delivery, because a later one can withdraw a job."""
        try:
            with self._read_lock:
                while lines := self._receive():
                    for line in lines:
                        self._apply(json.loads(line))
        except (errors.UnavailableError, OSError) as error:
            self._error = self._error or error

    def _receive(self) -> list[bytes]:
        try:
            data = self.socket.recv(_RECEIVE_BYTES)
        except BlockingIOError:
            return []
        if not data:
            raise errors.UnavailableError("the process that receives this worker's tasks has ended")
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        return lines

    def _apply(self, event: JsonObject) -> None:
        self._safe_until = event.get("safe_until", self._safe_until)
        if "job" in event:
            self._received.append(event)
        elif "withdraw" in event:
            self._withdraw(event["tag"], event["withdraw"] == "cancelled")
        elif "warning" in event:
            logger.warning("%s", event["warning"])
        elif "error" in event:
            name, *arguments = event["error"]
            self._error = getattr(errors, name)(*arguments)

    def _may_start(self) -> bool:
        """Returns False if a lease may have expired unnoticed, as after a pause. Any thread can call it."""
        # Celery's event loop reads no events while it waits for a slot, or for a broker to take a heartbeat.
        if time.monotonic() > self._safe_until:
            self._read_events()
            self._send(echo=True)
        return time.monotonic() <= self._safe_until

    def _withdraw(self, tag: int, is_cancelled: bool) -> None:
        for event in list(self._received):
            if event["tag"] == tag:
                event["queue"] = None
        if (delivery := self.deliveries.get(tag)) and is_cancelled:
            delivery.is_cancelled = True
        elif delivery:
            delivery.withdraw()

    def _deliver(self, tag: int, queue: str, job: JsonObject) -> None:
        if queue not in self._consumers:
            return self._send(tag=tag, report=RELEASE)
        name, consume = self._consumers[queue]
        try:
            payload = message_of(job, name)
            payload["properties"]["delivery_tag"] = tag
            message = self._message(payload)
        except Exception as error:
            logger.error("job %s in queue %s is not a Celery task: %r", job["id"], queue, error)
            return self._send(tag=tag, report=failure(error))
        report = partial(self._report, tag)
        message.delivery = self.deliveries[tag] = Delivery(name, message, report, self._may_start)
        try:
            consume(message)
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            # Celery trusts the headers. A malformed message must not stop one worker after another.
            if message.delivery.is_tracked:
                raise
            logger.exception("failed to deliver job %s in queue %s", job["id"], queue)
            message.delivery.end(failure(error))

    def _report(self, tag: int, report: JsonObject | None) -> None:
        if report is None:
            return self._send(tag=tag)
        # The delivery and its message refer to each other.
        self.deliveries.pop(tag).message = None
        self._send(tag=tag, report=report)

    def _send(self, **command: object) -> None:
        # If the relay has ended, `deliver` raises the error, and the leases expire.
        with self._lock, suppress(ConnectionError):
            self._commands.sendall(json.dumps(command).encode() + b"\n")


def _plain(option: object) -> object:
    if isinstance(option, timedelta):
        return option.total_seconds()
    return os.fspath(option) if isinstance(option, os.PathLike) else option
