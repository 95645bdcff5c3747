"""Lease timing, and the handles through which work observes its lease."""

import asyncio
import math
import os
import socket
import threading
import time
from collections.abc import Callable

from ._request import Policy
from .errors import LockLostError

RENEW_FRACTION = 1 / 3
# A lease that is older than this when it arrives is renewed before work starts.
FRESH_FRACTION = 1 / 2
# The rest of the lease is the time that work has to stop before the broker can expire the lease.
LOST_FRACTION = 0.85
RETRY_FRACTION = 1 / 20
LONG_POLL_SECONDS_MAX = 10
_EXPIRED = "the lease could not be renewed in time"


def default_owner() -> str:
    return f"{socket.gethostname()}:{os.getpid()}"


def lease_policy(duration: float, required_field: str, wait: float = 0) -> Policy:
    """Returns the policy of one attempt that is short enough to try another broker within the lease."""
    timeout = max(duration / 5, 0.3)
    return Policy("freely", "leases", timeout, retry_timeout=0, wait=wait, required_field=required_field)


class Lease:
    """The client's view of a lease. Other threads may use only `cancelled` and `reason`."""

    def __init__(self, duration: float, sent_at: float, on_cancel: Callable[[], object]) -> None:
        self.cancelled = threading.Event()
        self.duration = duration
        self._on_cancel = on_cancel
        self._reason: str | None = None
        self._start(sent_at)

    def _start(self, sent_at: float) -> None:
        self.renew_at = sent_at + self.duration * RENEW_FRACTION
        self.lost_at = sent_at + self.duration * LOST_FRACTION
        self._timer = asyncio.get_running_loop().call_later(
            self.lost_at - time.monotonic(), self.lose, _EXPIRED
        )

    @property
    def is_lost(self) -> bool:
        # The timer is late if the process was paused or the event loop was blocked.
        return time.monotonic() >= self.lost_at

    @property
    def reason(self) -> str | None:
        """Why the work must stop, or None if it may continue."""
        return self._reason or (_EXPIRED if self.is_lost else None)

    def renewed(self, sent_at: float) -> None:
        """Extends the lease from the time at which the renewal was sent. A lost lease stays lost."""
        if not self.is_lost:
            self._timer.cancel()
            self._start(sent_at)

    def cancel(self, reason: str) -> None:
        """Cancels the work, once. The lease stays valid, so that the work can clean up."""
        if self._reason is None:
            self._reason = reason
            self.cancelled.set()
            self._on_cancel()

    def lose(self, reason: str) -> None:
        self.cancel(reason)
        self.close()

    def close(self) -> None:
        """Ends the lease without cancelling the work."""
        self._timer.cancel()
        self._reason = self.reason or "the lease has ended"
        self.lost_at = -math.inf
        self.renew_at = math.inf


class HeldLock:
    """A lock that this process holds and renews."""

    def __init__(self, name: str, token: int, lease: Lease) -> None:
        self.name = name
        self.token = token
        """The fencing token, which is larger than that of every earlier holder."""
        self.cancelled = lease.cancelled
        """Set when the lock is lost or its election is stopped. Synchronous work must then stop."""
        self._lease = lease

    def __repr__(self) -> str:
        return f"HeldLock(name={self.name!r}, token={self.token})"

    def check(self) -> None:
        """Raises `LockLostError` if the work must stop. Sends no request."""
        if reason := self._lease.reason:
            raise LockLostError(f"lock {self.name} was lost: {reason}")
