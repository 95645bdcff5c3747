"""Runs client operations with each authentication method listed on stdin. Prints one JSON value.

stdin: {"topic", "ways": {NAME: alice's settings}, "tokens": {NAME: a signed token}, "wrong", "denied",
"admin", "again": settings}.
"""
import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)

order = json.load(sys.stdin)
topic = order["topic"]
TIMEOUT = 30


def write(settings, to, values, before=lambda producer: None, after=lambda producer: None):
    """Returns the error of each record, or None."""
    errors = []
    producer = Producer({"linger.ms": 0, **settings})
    before(producer)
    for value in values:
        producer.produce(to, value=value, on_delivery=lambda error, _: errors.append(error and error.name()))
    producer.flush(TIMEOUT)
    after(producer)
    return errors


def read(settings, source, group, count=1):
    consumer = Consumer({**settings, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe([source])
    values = []
    while len(values) < count:
        record = consumer.poll(TIMEOUT)
        if record is None or record.error() is not None:
            return record and record.error().name()
        values.append(record.value().decode())
    consumer.commit(asynchronous=False)
    consumer.close()
    return values


def visit(name):
    settings = dict(order["ways"][name])
    token = order["tokens"].get(name)
    if token is not None:
        settings["oauth_cb"] = lambda _: (token, time.time() + 3600)
    own = "%s-%s" % (topic, name.replace(" ", "-"))
    errors = write(settings, own, ["hello"])
    return errors if errors != [None] else read(settings, own, own)


def wrong_password():
    told = threading.Event()
    texts = []

    def hear(error):
        texts.append(error.str())
        told.set()

    producer = Producer({**order["wrong"], "error_cb": hear, "log_level": 0})
    while not told.is_set():
        producer.poll(0.1)
    return texts[0]


def rules():
    """Checks bob's write access to the topic before an ACL exists, with the ACL, and after its deletion."""
    admin = AdminClient(order["admin"])
    write(order["again"], topic, ["first"])
    facts = [write(order["denied"], topic, ["no"])]
    parts = (ResourceType.TOPIC, topic, ResourcePatternType.LITERAL, "User:bob", "*", AclOperation.WRITE)
    rule = AclBinding(*parts, AclPermissionType.ALLOW)
    admin.create_acls([rule])[rule].result()
    facts.append(write(order["denied"], topic, ["yes"]))
    rules_of_bob = AclBindingFilter(*parts, AclPermissionType.ANY)
    facts.append([found.operation.name for found in admin.describe_acls(rules_of_bob).result()])
    deleted = admin.delete_acls([rules_of_bob])[rules_of_bob].result()
    facts.append(len(deleted))
    bob = AdminClient(order["denied"])
    try:
        bob.create_acls([rule])[rule].result()
    except KafkaException as error:
        facts.append(error.args[0].name())
    return facts


def transaction():
    settings = {**next(iter(order["ways"].values())), "transactional.id": topic}
    own = topic + "-transaction"

    def begin(producer):
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()

    errors = write(settings, own, ["a", "b"], begin, lambda producer: producer.commit_transaction(TIMEOUT))
    return errors if errors != [None, None] else read(settings, own, own, 2)


def long_session():
    """Produces across several session lifetimes, and checks that records are stored once and in order."""
    settings = {**order["again"], "enable.idempotence": True, "log_level": 0}
    complaints = []
    settings["error_cb"] = lambda error: complaints.append(error.str())
    end = time.monotonic() + order["seconds"]
    sent = []

    def values():
        while time.monotonic() < end:
            sent.append(str(len(sent)))
            yield sent[-1]
            time.sleep(0.01)

    own = topic + "-long"
    errors = write(settings, own, values())
    kept = read(order["again"], own, own, len(sent))
    return [complaints, [error for error in errors if error is not None], kept == sent]


with ThreadPoolExecutor(16) as pool:
    errands = {"wrong password": wrong_password, "rules": rules, "transaction": transaction, "long session": long_session}
    facts = {name: pool.submit(errand) for name, errand in errands.items()}
    ways = {name: pool.submit(visit, name) for name in order["ways"]}
    print(json.dumps({
        "ways": {name: visited.result() for name, visited in ways.items()},
        **{name: fact.result() for name, fact in facts.items()},
    }))
