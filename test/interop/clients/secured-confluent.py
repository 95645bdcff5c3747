"""Runs client operations with each authentication method listed on stdin. Prints one JSON value.

stdin: {"topic", "methods": {NAME: alice's settings}, "tokens": {NAME: a signed token}, "wrong", "denied",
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

plan = json.load(sys.stdin)
topic = plan["topic"]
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
    settings = dict(plan["methods"][name])
    token = plan["tokens"].get(name)
    if token is not None:
        settings["oauth_cb"] = lambda _: (token, time.time() + 3600)
    own = "%s-%s" % (topic, name.replace(" ", "-"))
    errors = write(settings, own, ["hello"])
    return errors if errors != [None] else read(settings, own, own)


def wrong_password():
    reported = threading.Event()
    texts = []

    def on_error(error):
        texts.append(error.str())
        reported.set()

    producer = Producer({**plan["wrong"], "error_cb": on_error, "log_level": 0})
    while not reported.is_set():
        producer.poll(0.1)
    return texts[0]


def rules():
    """Checks bob's write access to the topic before an ACL exists, with the ACL, and after its deletion."""
    admin = AdminClient(plan["admin"])
    write(plan["again"], topic, ["first"])
    observations = [write(plan["denied"], topic, ["no"])]
    parts = (ResourceType.TOPIC, topic, ResourcePatternType.LITERAL, "User:bob", "*", AclOperation.WRITE)
    rule = AclBinding(*parts, AclPermissionType.ALLOW)
    admin.create_acls([rule])[rule].result()
    observations.append(write(plan["denied"], topic, ["yes"]))
    rules_of_bob = AclBindingFilter(*parts, AclPermissionType.ANY)
    observations.append([found.operation.name for found in admin.describe_acls(rules_of_bob).result()])
    deleted = admin.delete_acls([rules_of_bob])[rules_of_bob].result()
    observations.append(len(deleted))
    bob = AdminClient(plan["denied"])
    try:
        bob.create_acls([rule])[rule].result()
    except KafkaException as error:
        observations.append(error.args[0].name())
    return observations


def transaction():
    settings = {**next(iter(plan["methods"].values())), "transactional.id": topic}
    own = topic + "-transaction"

    def begin(producer):
        producer.init_transactions(TIMEOUT)
        producer.begin_transaction()

    errors = write(settings, own, ["a", "b"], begin, lambda producer: producer.commit_transaction(TIMEOUT))
    return errors if errors != [None, None] else read(settings, own, own, 2)


def long_session():
    """Produces across several session lifetimes, and checks that records are stored once and in plan."""
    settings = {**plan["again"], "enable.idempotence": True, "log_level": 0}
    client_errors = []
    settings["error_cb"] = lambda error: client_errors.append(error.str())
    end = time.monotonic() + plan["seconds"]
    sent = []

    def values():
        while time.monotonic() < end:
            sent.append(str(len(sent)))
            yield sent[-1]
            time.sleep(0.01)

    own = topic + "-long"
    errors = write(settings, own, values())
    kept = read(plan["again"], own, own, len(sent))
    return [client_errors, [error for error in errors if error is not None], kept == sent]


with ThreadPoolExecutor(16) as pool:
    tasks = {"wrong password": wrong_password, "rules": rules, "transaction": transaction, "long session": long_session}
    observations = {name: pool.submit(task) for name, task in tasks.items()}
    methods = {name: pool.submit(visit, name) for name in plan["methods"]}
    print(json.dumps({
        "methods": {name: visited.result() for name, visited in methods.items()},
        **{name: observation.result() for name, observation in observations.items()},
    }))
