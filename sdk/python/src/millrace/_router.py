"""The leaders of the services' partitions (ADR 91)."""

import math
import re
import struct
import time
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import NamedTuple
from urllib.parse import unquote

import httpx

from ._bridge import gather
from ._codec import JsonObject
from ._connection import Response

_REFRESH_SECONDS_MIN = 0.25
_REFRESH_SECONDS_MAX = 8
# After this time, an address is verified again. After twice this time, it may belong to another program.
_VERIFICATION_SECONDS = 30
_KEYED_DOMAINS_MAX = 1000
_LOOPBACK = re.compile(r"localhost|127\.[\d.]+|::1")
_ROUTED_PATH = re.compile(r"/v1/(?:locks/([^/?]+)|queues/([^/?]+)|counters/([^/?]+/[^/?]+))")


class Route(NamedTuple):
    """Selects the partition that serves a request. Only a rate limit check has a `domain`."""

    service: str
    key: str
    domain: str | None = None


@dataclass(eq=False)
class Leader:
    url: str
    instance_id: str
    verified_at: float = -math.inf

    def suspend(self) -> None:
        """Stops the use of this leader until a later refresh verifies its address."""
        self.verified_at = -math.inf


def partition_of(key: str, partition_count: int) -> int:
    """Returns the partition of a routing key, from Java's `String.hashCode`, as the broker does."""
    code = 0
    for (unit,) in struct.iter_unpack(">H", key.encode("utf-16-be", "surrogatepass")):
        code = (31 * code + unit) % 2**32
    return min(code, 2**32 - code) % 2**31 % partition_count


def route_of(target: str) -> Route | None:
    """Returns the route to the lock, queue or counter in a request's path, if any."""
    if (match := _ROUTED_PATH.match(target)) is None:
        return None
    service, key = next(
        each for each in zip(("locks", "jobs", "counters"), match.groups(), strict=True) if each[1]
    )
    return Route(service, unquote(key, errors="surrogatepass"))


def may_use(advertised: str, configured: list[str]) -> bool:
    """Returns whether an advertised URL is as safe as the configured ones."""
    url, own = httpx.URL(advertised), [*map(httpx.URL, configured)]
    if url.scheme != "https" and any(each.scheme == "https" for each in own):
        return False
    # Behind a local proxy, a broker gives loopback URLs to remote clients too. Any user can listen on those.
    return not _LOOPBACK.fullmatch(url.host) or all(_LOOPBACK.fullmatch(each.host) for each in own)


class Router:
    """Fetches the map and verifies addresses in the background, once a broker has forwarded a request."""

    def __init__(
        self,
        spawn: Callable[[Coroutine[None, None, None]], object],
        fetch_map: Callable[[], Awaitable[JsonObject]],
        instance_at: Callable[[str], Awaitable[object]],
    ) -> None:
        self._spawn, self._fetch_map, self._instance_at = spawn, fetch_map, instance_at
        self._map: JsonObject = {}
        self._leaders: dict[int, Leader] = {}
        self._services: dict[str, list[Leader | None]] = {}
        self._keyed_domains: dict[str, None] = {}
        self._interval = _REFRESH_SECONDS_MIN
        self._refresh_at = -math.inf

    def route_of_check(self, domain: str, key: object) -> Route:
        return Route("rate-limiter", f"{domain}/{key}" if domain in self._keyed_domains else domain, domain)

    def leader_of(self, route: Route) -> Leader | None:
        """Returns the leader of a route's partition, if its address was verified recently."""
        leaders = self._services.get(route.service)
        if not leaders or (leader := leaders[partition_of(route.key, len(leaders))]) is None:
            return None
        age = time.monotonic() - leader.verified_at
        if _VERIFICATION_SECONDS < age <= 2 * _VERIFICATION_SECONDS:
            self._refresh_if_due()
        return leader if age <= 2 * _VERIFICATION_SECONDS else None

    def observe(self, route: Route, response: Response) -> None:
        """Reads the routing headers of a broker's response."""
        if "millrace-forwarded" in response.headers:
            self._refresh_if_due()
        if route.domain is None or response.status != 200:
            return
        if response.headers.get("millrace-partition-by") != "key":
            self._keyed_domains.pop(route.domain, None)
        elif route.domain not in self._keyed_domains:
            # A copy, because other threads may use this client in their own event loops.
            self._keyed_domains = dict.fromkeys([*self._keyed_domains, route.domain][-_KEYED_DOMAINS_MAX:])

    def _refresh_if_due(self) -> None:
        if (overdue := time.monotonic() - self._refresh_at) >= 0:
            # Not infinite, because the refresh never ends in a forked child or a closed event loop.
            self._refresh_at = time.monotonic() + _REFRESH_SECONDS_MAX
            self._spawn(self._refresh(was_idle=overdue > _REFRESH_SECONDS_MAX))

    async def _refresh(self, was_idle: bool) -> None:
        """Backs off while refreshes are frequent and change nothing, as behind a load balancer."""
        previous = self._map
        try:
            self._install(await self._fetch_map())
            await gather(map(self._verify, self._leaders.values()))
        finally:
            doubled = min(2 * self._interval, _REFRESH_SECONDS_MAX)
            self._interval = _REFRESH_SECONDS_MIN if was_idle or self._map != previous else doubled
            self._refresh_at = time.monotonic() + self._interval

    def _install(self, routing: JsonObject) -> None:
        leaders = {
            broker["id"]: self._leaders[broker["id"]]
            if broker in self._map.get("brokers", ())
            else Leader(broker["url"], broker["instance_id"])
            for broker in routing["brokers"]
        }
        self._services = {name: [*map(leaders.get, ids)] for name, ids in routing["services"].items()}
        self._map, self._leaders = routing, leaders

    async def _verify(self, leader: Leader) -> None:
        is_verified = await self._instance_at(leader.url) == leader.instance_id
        leader.verified_at = time.monotonic() if is_verified else -math.inf
