"""Calls a broker through the Python client from openapi-generator, and prints one JSON value.

Arguments: the address of the HTTP listener, a topic.
"""
import json
import sys

from millrace_client import (
    Increment,
    Increments,
    ApiClient,
    ApiException,
    Check,
    Checks,
    Configuration,
    Content,
    CountersApi,
    EncodedContent,
    LimitDefinition,
    LimitsApi,
    NewHeader,
    NewRecord,
    NewRecords,
    RecordsApi,
)

url, topic = sys.argv[1:3]
observations = {}
with ApiClient(Configuration(host=url)) as client:
    limits = LimitsApi(client)
    limits.put_limit("login", LimitDefinition(limit=3, window="1h", algorithm="fixed_window"))
    check = Checks(Check(name="login", key="ann", cost=2))
    observations["remaining"] = limits.check_limits(check).actual_instance.remaining
    try:
        limits.check_limits(check)
    except ApiException as error:
        observations["refused"] = [error.status, error.data.rejected_by]
    several = limits.check_limits(Checks([Check(name="login", key="bob"), Check(name="none")]))
    observations["several"] = [result.allowed for result in several.actual_instance.results]
    observations["counted"] = limits.get_limit("login").counts.rejected

    counters = CountersApi(client)
    added = counters.add_to_counters("shop", Increments(Increment(name="views", by=5_000_000_000, get=True)))
    observations["added"] = added.actual_instance.value
    counters.add_to_counters("shop", Increments([Increment(name="views"), Increment(name="orders")]))
    observations["counters"] = {each.name: each.value for each in counters.list_counters("shop").counters}
    observations["counter"] = counters.get_counter("shop", "views").value

    records = RecordsApi(client)
    header = NewHeader(key="lang", value=Content("en"))
    first = NewRecord(key=Content("ann"), value=Content("hello"), headers=[header])
    observations["written"] = records.write_records(topic, NewRecords(first)).records[0].offset
    encoded = [EncodedContent(base64="/wA="), EncodedContent(json={"says": "hello"})]
    records.write_records(topic, NewRecords([NewRecord(value=Content(each)) for each in encoded]))
    text, binary, parsed = records.read_records(topic, limit=10, wait=5).records
    observations["read"] = [
        text.key.actual_instance,
        text.value.actual_instance,
        text.headers[0].value.actual_instance,
        text.timestamp > 1_700_000_000_000,
        binary.key,
        binary.value.actual_instance.var_base64,
        parsed.value.actual_instance,
    ]
print(json.dumps(observations))
