"""Runs client operations with each authentication method listed on stdin. Prints one JSON value.

stdin: {"topic", "methods": {NAME: alice's settings, with librdkafka names}, "tokens": {NAME: a token}, "wrong",
"denied", "admin": settings}.
"""
import json
import sys
from concurrent.futures import ThreadPoolExecutor

from kafka import KafkaConsumer, KafkaProducer
from kafka.admin import (
    ACL,
    ACLFilter,
    ACLOperation,
    ACLPermissionType,
    KafkaAdminClient,
    ResourcePattern,
    ResourcePatternFilter,
    ResourceType,
    ACLResourcePatternType,
)
from kafka.errors import KafkaError

try:
    from kafka.net.sasl.oauth import AbstractTokenProvider
except ImportError:
    from kafka.oauth.abstract import AbstractTokenProvider

plan = json.load(sys.stdin)
topic = plan["topic"]
NAMES = {
    "bootstrap.servers": "bootstrap_servers",
    "security.protocol": "security_protocol",
    "sasl.mechanism": "sasl_mechanism",
    "sasl.username": "sasl_plain_username",
    "sasl.password": "sasl_plain_password",
    "ssl.ca.location": "ssl_cafile",
    "ssl.certificate.location": "ssl_certfile",
    "ssl.key.location": "ssl_keyfile",
}


class Tokens(AbstractTokenProvider):
    def __init__(self, token):
        super().__init__()
        self._token = token

    def token(self):
        return self._token


def settings_of(settings, token=None):
    own = {NAMES[name]: value for name, value in settings.items() if name in NAMES}
    return own if token is None else {**own, "sasl_oauth_token_provider": Tokens(token)}


def write(settings, to, value, block_ms=60000):
    """Returns "written", or the name of the error."""
    try:
        producer = KafkaProducer(**settings, max_block_ms=block_ms)
        producer.send(to, value=value.encode()).get(60)
        producer.close()
        return "written"
    except KafkaError as error:
        return type(error).__name__


def visit(name):
    settings = settings_of(plan["methods"][name], plan["tokens"].get(name))
    own = "%s-%s" % (topic, name.replace(" ", "-"))
    written = write(settings, own, "hello")
    if written != "written":
        return written
    consumer = KafkaConsumer(
        own, **settings, group_id=own, auto_offset_reset="earliest", enable_auto_commit=False, consumer_timeout_ms=60000
    )
    value = next(consumer).value.decode()
    consumer.commit()
    consumer.close()
    return [value]


def rules():
    """Checks bob's write access to the topic before an ACL exists, with the ACL, and after its deletion."""
    denied = settings_of(plan["denied"])
    write(settings_of(plan["admin"]), topic, "first")
    # This client retries requests for an unauthorized topic until it times out.
    observations = [write(denied, topic, "no", block_ms=1000)]
    admin = KafkaAdminClient(**settings_of(plan["admin"]))
    rule = ("User:bob", "*", ACLOperation.WRITE)
    admin.create_acls([ACL(*rule, ACLPermissionType.ALLOW, ResourcePattern(ResourceType.TOPIC, topic))])
    observations.append(write(denied, topic, "yes"))
    pattern = ResourcePatternFilter(ResourceType.TOPIC, topic, ACLResourcePatternType.LITERAL)
    deleted = admin.delete_acls([ACLFilter(*rule, ACLPermissionType.ANY, pattern)])
    observations.append([found.operation.name for _, found_rules, _ in deleted for found, _ in found_rules])
    admin.close()
    return observations


with ThreadPoolExecutor(16) as pool:
    methods = {name: pool.submit(visit, name) for name in plan["methods"]}
    rules = pool.submit(rules)
    wrong = pool.submit(write, settings_of(plan["wrong"]), topic, "no")
    reported = {"methods": {name: method.result() for name, method in methods.items()}, "rules": rules.result(), "wrong": wrong.result()}
    print(json.dumps(reported))
