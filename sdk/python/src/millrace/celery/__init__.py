"""A Kombu transport, with which Celery uses Millrace as its broker (ADR 127).

Set `broker_transport = "millrace.celery:Transport"`, and `broker_url` to the HTTP URLs of the brokers,
separated by commas. `broker_transport_options` takes the options of `Millrace`, such as `token`, and:

- `lease`: the seconds after which the tasks of an unreachable worker return to their queue. Default: 30.
- `reverse_priorities`: if true, priority 0 is the highest, as on Redis. Default: False, as on RabbitMQ.
- `queue_name_prefix`: precedes the name of every job queue and topic. Default: none.
"""

from ._channel import Transport

__all__ = ["Transport"]
