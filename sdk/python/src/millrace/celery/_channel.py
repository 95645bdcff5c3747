"""Kombu's interface. A task is a job, and a transient message is a record in a topic."""

import math
import selectors
import time
from collections.abc import Callable
from contextlib import nullcontext, suppress
from functools import cache, cached_property, partial
from typing import Any

from amqp.protocol import queue_declare_ok_t
from celery import _state, current_app
from celery.app.task import Context
from celery.worker.consumer.mingle import Mingle
from kombu import serialization
from kombu.common import maybe_declare
from kombu.exceptions import ChannelError, SerializationError, SerializerNotInstalled
from kombu.transport import TRANSPORT_ALIASES, virtual

from .._codec import JsonObject, seconds
from .._lease import LONG_POLL_SECONDS_MAX
from .._options import ClientOptions
from ..errors import InvalidRequestError, PermissionDeniedError, UnavailableError
from . import _requests  # noqa: F401
from ._broker import TOPICS, Broker, Requests, logger
from ._groups import batch_for
from ._messages import job_of, priority_of
from ._sources import Jobs, Source, Subscription

_TRANSIENT = 1
_DRIVER_TYPE = "millrace"
_REQUESTS = "millrace_requests"
_OWN_OPTIONS = {"lease", "queue_name_prefix", "reverse_priorities"}
_KOMBU_OPTIONS = {"max_retries", "interval_start", "interval_step", "interval_max", "connect_retries_timeout"}
# A starting worker then asks the others which tasks are revoked.
Mingle.compatible_transports.add(_DRIVER_TYPE)
# To mask a password, `celery report` and `inspect conf` find the transport by the scheme of `broker_url`.
for _scheme in ("http", "https"):
    TRANSPORT_ALIASES.setdefault(_scheme, "millrace.celery:Transport")


class Channel(virtual.Channel):  # type: ignore[misc]
    """Bindings stay in the process, as Celery derives them from its settings."""

    def __init__(self, connection: "Transport", **kwargs: object) -> None:
        super().__init__(connection, **kwargs)
        self._broker = connection.broker
        self.client = connection.broker
        """Programs such as Nautobot inspect a queue with `llen` and `lrange` of Kombu's Redis client."""
        self._jobs: Jobs | None = None
        self._job_consumers: dict[str, Callable[[Any], object]] = {}
        self._subscriptions: dict[str, Subscription] = {}
        self._prefetch = 0

    def queue_declare(self, queue: str, passive: bool = False, **options: object) -> object:
        is_durable = passive or bool(options.get("durable") and not options.get("auto_delete"))
        self.connection.is_durable.setdefault(queue, is_durable)
        if not self.connection.is_durable[queue]:
            # A reply can arrive before its consumer starts.
            self._broker.start_offset(TOPICS["direct"], queue)
        # The first job or worker creates a job queue, so that a subscription needs no permission on one.
        status = None
        if self.connection.is_durable[queue]:
            with nullcontext() if passive else suppress(PermissionDeniedError):
                status = self._broker.status(self._broker.job_queue(queue))
        if status is None and passive:
            raise ChannelError(f"NOT_FOUND - no queue {queue!r}", (50, 10), "Channel.queue_declare", "404")
        return queue_declare_ok_t(queue, *(status or (0, 0)))

    def queue_purge(self, queue: str, **_: object) -> int:
        return 0 if self._topic_of(queue, no_ack=False) else self._broker.purge(self._broker.job_queue(queue))

    def queue_delete(self, queue: str, if_empty: bool = False, **_: object) -> None:
        """Purges a job queue, but keeps its settings and finished jobs."""
        if self.connection.is_durable.pop(queue, True) and not if_empty:
            self.queue_purge(queue)
        for binding in list(self.state.queue_bindings(queue)):
            self.queue_unbind(queue, binding.exchange, binding.routing_key)
        for topic in TOPICS.values():
            self._broker.offsets.pop((topic, queue), None)

    def basic_publish(self, message: JsonObject, exchange: str, routing_key: str, **_: object) -> None:
        """Kombu repeats a publish after an outage, with the same `properties`. It must add no second job."""
        properties = message["properties"]
        requests = properties.pop(_REQUESTS, {})
        try:
            self._publish(message, exchange, routing_key, requests)
        except UnavailableError:
            properties[_REQUESTS] = requests
            raise

    def _publish(self, message: JsonObject, exchange: str, routing_key: str, requests: Requests) -> None:
        self._wrap(message, exchange, routing_key)
        is_task = "task" in message["headers"]
        if is_task and exchange:
            for queue in self.connection.app.amqp.queues.values():
                maybe_declare(queue(self), self)
        kind = self.typeof(exchange).type
        batch = batch_for(message["headers"], is_event=kind == "topic")
        if kind == "fanout" or not (is_task or self._needs_job(message["properties"], exchange, routing_key)):
            if batch:
                return batch.steps.append(partial(self._broker.append, TOPICS[kind], message))
            self._broker.append(TOPICS[kind], message)
            if exchange.endswith(".pidbox") and kind == "fanout":
                self._apply_command(self.Message(message, channel=self))
            return
        queues = [
            queue
            for queue in self._lookup(exchange, routing_key)
            if is_task or queue in self.connection.is_durable
        ]
        if not queues:
            raise InvalidRequestError(
                f"no declared queue receives routing key {routing_key!r} of exchange {exchange!r}: "
                "add the queue to task_queues, or pass it in `declare`"
            )
        job = job_of(message, priority_of(message, self.connection.reverses_priorities))
        for queue in map(self._broker.job_queue, queues):
            if batch:
                batch.enqueue(self._broker, queue, job)
            else:
                self._broker.enqueue(queue, [job], requests)

    def _needs_job(self, properties: JsonObject, exchange: str, routing_key: str) -> bool:
        """Returns False for an event or a reply. A task of protocol 1 has no headers, but has `reply_to`."""
        if "reply_to" in properties or any(
            map(self.connection.is_durable.get, self._lookup(exchange, routing_key))
        ):
            return True
        # With `result_persistent`, the `rpc://` backend sends persistent messages to a transient queue.
        return properties.get("delivery_mode") != _TRANSIENT and bool(
            exchange or "correlation_id" not in properties
        )

    def _wrap(self, message: JsonObject, exchange: str, routing_key: str) -> None:
        """Keeps a body as text if it is text, so that the console can show and search the arguments."""
        encoding = None if isinstance(message["body"], str) else "base64"
        message["body"], _ = self.encode_body(message["body"], encoding)
        message["properties"].update(body_encoding=encoding, delivery_tag=None)
        message["properties"]["delivery_info"].update(exchange=exchange, routing_key=routing_key)

    def _apply_command(self, message: Any) -> None:
        try:
            command = serialization.loads(
                message.body, message.content_type, message.content_encoding, force=True
            )
        except SerializationError:
            return  # The command is signed, and this process does not trust its own certificate.
        if command.get("method") in ("revoke", "terminate"):
            ids = command["arguments"]["task_id"]
            self.revoke_scheduled(list(ids) if isinstance(ids, list | tuple) else [ids])

    def revoke_scheduled(self, task_ids: list[str]) -> None:
        """Does for tasks that wait in the broker what a worker does when it discards a revoked task."""
        app = self.connection.app
        for payload in self._broker.cancel_scheduled(task_ids):
            task, embedded = self.Message(payload, channel=self), {}
            # Only the body names the task's chord. This process may not be allowed to decode it.
            with suppress(SerializationError, SerializerNotInstalled):
                task.accept = serialization.prepare_accept_content(app.conf.accept_content)
                *_, embedded = task.decode()
            request = Context({**task.properties, **task.headers, **embedded})
            app.backend.mark_as_revoked(request.id, "revoked", request=request)

    def basic_consume(
        self, queue: str, no_ack: bool, callback: Callable[[Any], object], consumer_tag: str, **_: object
    ) -> None:
        def consume(message: Any) -> None:
            self.connection.has_delivered = True
            if no_ack and hasattr(message, "delivery"):
                message.delivery.acknowledge()
            callback(message)

        self._tag_to_queue[consumer_tag] = queue
        if topic := self._topic_of(queue, no_ack):
            source = self._subscriptions[consumer_tag] = Subscription(
                self._broker,
                topic,
                queue,
                self._selector(queue),
                lambda each: consume(self.Message(each, channel=self)),
            )
            return self.connection.watch(source)  # type: ignore[no-any-return]
        if not self._jobs:
            self._jobs = Jobs(self._broker, self.connection.lease, partial(self.Message, channel=self))
            self.connection.watch(self._jobs)
        self._job_consumers[queue] = consume
        self._jobs.consume(self._job_consumers, self._prefetch)

    def _topic_of(self, queue: str, no_ack: bool) -> str | None:
        """Returns the topic of a transient queue, or None for a job queue."""
        kinds = [self.typeof(binding.exchange).type for binding in self.state.queue_bindings(queue)]
        is_transient = "fanout" in kinds or (no_ack and not self.connection.is_durable.get(queue, True))
        return TOPICS[kinds[0] if kinds else "direct"] if is_transient else None

    def _selector(self, queue: str) -> Callable[[Any], bool]:
        """Returns a test for whether a queue receives a message. It outlives the channel."""
        exchanges = {binding.exchange for binding in self.state.queue_bindings(queue)}
        lookups = {name: partial(self.typeof(name).lookup, self.get_table(name), name) for name in exchanges}

        def selects(message: Any) -> bool:
            with suppress(Exception):  # Any Kafka client can write to the topic.
                route = message["properties"]["delivery_info"]
                exchange, key = route["exchange"], route["routing_key"]
                is_routed = queue in lookups[exchange](key, None) if exchange else key == queue
                return is_routed and bool(virtual.Message(message, channel=self))
            return False

        return selects

    def basic_get(self, queue: str, no_ack: bool = False, **_: object) -> object:
        """The `rpc://` result backend polls in this way."""
        if not (topic := self._topic_of(queue, no_ack=True)):
            raise NotImplementedError(f"cannot get one message from job queue {queue}: use a consumer")
        selects, offset = self._selector(queue), None
        while offset != (offset := self._broker.start_offset(topic, queue)):
            messages, self._broker.offsets[topic, queue] = self._broker.read(topic, offset)
            for following, message in messages:
                if selects(message):
                    self._broker.offsets[topic, queue] = following
                    return self.Message(message, channel=self)
        return None

    def basic_cancel(self, consumer_tag: str) -> None:
        queue = self._tag_to_queue.pop(consumer_tag, None)
        if subscription := self._subscriptions.pop(consumer_tag, None):
            self.connection.unwatch(subscription)
            subscription.close()
        elif self._jobs and self._job_consumers.pop(queue, None):
            self._jobs.consume(self._job_consumers, self._prefetch)

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, apply_global: bool = False) -> None:
        self._prefetch = prefetch_count
        if self._jobs:
            self._jobs.consume(self._job_consumers, self._prefetch)

    def basic_ack(self, delivery_tag: int, multiple: bool = False) -> None:
        if self._jobs and (delivery := self._jobs.deliveries.get(delivery_tag)):
            delivery.acknowledge()

    def basic_reject(self, delivery_tag: int, requeue: bool = False) -> None:
        if self._jobs and (delivery := self._jobs.deliveries.get(delivery_tag)):
            delivery.reject(requeue)

    def close(self) -> None:
        for consumer_tag in list(self._tag_to_queue):
            self.basic_cancel(consumer_tag)
        if self._jobs and not self.closed:
            self.connection.unwatch(self._jobs)
            self._jobs.close()
        super().close()


@cache
def _warn_of_ignored_option(name: str) -> None:
    advice = ": use queue_name_prefix" if name == "global_keyprefix" else ""
    logger.warning("Millrace ignores %s in broker_transport_options%s", name, advice)


@cache
def _shared_broker(urls: str, prefix: str, **options: Any) -> Broker:
    return Broker(urls, ClientOptions(**options), prefix)  # type: ignore[typeddict-item]


class Transport(virtual.Transport):  # type: ignore[misc]
    """Celery's connection to a Millrace cluster. See this module's documentation for the settings."""

    Channel = Channel
    can_parse_url = True
    driver_type = driver_name = _DRIVER_TYPE
    connection_errors = (*virtual.Transport.connection_errors, UnavailableError)
    implements = virtual.Transport.implements.extend(asynchronous=True, exchange_type=frozenset(TOPICS))

    def __init__(self, client: Any, **kwargs: object) -> None:
        super().__init__(client, **kwargs)
        options = client.transport_options
        # `celery inspect stats` sends this information to every reader of the topic for replies.
        info, public = client.info, {name: options[name] for name in options.keys() - {"token", "password"}}
        client.info = lambda: {**info(), "transport_options": public}
        # The SDK fails over between the URLs. Kombu would replace the transport when it switches to the next.
        self._urls, client.cycle = ",".join(dict.fromkeys(client.alt or [client.hostname or ""])), None
        known = {name: options[name] for name in ClientOptions.__annotations__.keys() & options.keys()}
        for name in options.keys() - known.keys() - _OWN_OPTIONS - _KOMBU_OPTIONS:
            _warn_of_ignored_option(name)
        self.broker = _shared_broker(self._urls, options.get("queue_name_prefix", ""), **known)
        self.lease = seconds(options.get("lease", 30))
        if not 1 <= self.lease <= 86_400:
            raise InvalidRequestError(f"the lease is {self.lease} s, but it must be between 1 s and 1 day")
        self.reverses_priorities = bool(options.get("reverse_priorities"))
        self.is_durable: dict[str, bool] = {}
        """For each queue that this connection has declared: whether it outlives its consumers."""
        self.has_delivered = False
        self._sources: list[Source] = []
        self._hub: Any = None

    @cached_property
    def app(self) -> Any:
        """The application that uses this broker. Celery's current one is not set in every thread."""
        apps = [
            current_app._get_current_object(),
            *(app for app in _state._get_active_apps() if app.configured),
        ]
        return next((app for app in apps if self.broker.serves(app)), apps[0])

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        """The URLs have no credentials, which are options."""
        return self._urls

    def establish_connection(self) -> object:
        """Fails if no broker responds or the credentials are wrong, as health checks expect."""
        # Each URL gets the timeout, so that a broker that hangs does not hide the others.
        each = self.client.connect_timeout
        total = each and each * (self._urls.count(",") + 1)
        self.broker.call("GET", "/v1/me", attempt_timeout=each, retry_timeout=total)
        return super().establish_connection()

    def register_with_event_loop(self, connection: object, hub: Any) -> None:
        self._hub = hub
        sources, self._sources = self._sources, []
        for source in sources:
            self.watch(source)

    def watch(self, source: Source) -> None:
        self._sources.append(source)
        if self._hub:
            source.read_until(math.inf)
            self._hub.add_reader(source.socket, source.deliver)

    def unwatch(self, source: Source) -> None:
        self._sources.remove(source)
        if self._hub:
            self._hub.remove(source.socket)

    def drain_events(self, connection: object, timeout: float | None = None) -> None:
        """Delivers at least one message, or raises `TimeoutError`."""
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        self.has_delivered = False
        while not self.has_delivered:
            turn_end = min(deadline, time.monotonic() + LONG_POLL_SECONDS_MAX)
            with selectors.DefaultSelector() as selector:
                for source in self._sources:
                    source.read_until(turn_end)
                    selector.register(source.socket, selectors.EVENT_READ, source)
                ready = selector.select(turn_end - time.monotonic())
            if not ready and turn_end == deadline:
                raise TimeoutError
            for key, _ in ready:
                if key.data in self._sources:
                    key.data.deliver()
