"""Creates and fills a topic, seeks by timestamp, commits with metadata, measures the lag and deletes it.

Prints the results as one JSON value.
"""
import json
import sys
import time

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.admin import NewPartitions, NewTopic
from kafka.errors import TopicAlreadyExistsError

bootstrap, topic, group = sys.argv[1:4]
observations = {}
admin = KafkaAdminClient(bootstrap_servers=bootstrap)
admin.create_topics([NewTopic(topic, num_partitions=2, replication_factor=1)])
try:
    admin.create_topics([NewTopic(topic, num_partitions=2, replication_factor=1)])
except TopicAlreadyExistsError:
    observations["created twice"] = "refused"
admin.create_partitions({topic: NewPartitions(3)})

producer = KafkaProducer(bootstrap_servers=bootstrap, acks="all", max_request_size=2 * 1024 * 1024)
for index in range(10):
    producer.send(topic, value=b"%d" % index, partition=0, timestamp_ms=1_600_000_000_000 + index * 1000)
    producer.flush(30)
large = bytes(97 + index % 26 for index in range(1024 * 1024 - 200))
observations["large offset"] = producer.send(topic, value=large, partition=1).get(30).offset
producer.close()

consumer = KafkaConsumer(
    bootstrap_servers=bootstrap,
    group_id=group,
    enable_auto_commit=False,
    auto_offset_reset="earliest",
    consumer_timeout_ms=20000,
    max_partition_fetch_bytes=2 * 1024 * 1024,
)
observations["partitions"] = sorted(consumer.partitions_for_topic(topic))
zero, one = TopicPartition(topic, 0), TopicPartition(topic, 1)
consumer.assign([zero])
by_time = consumer.offsets_for_times({zero: 1_600_000_006_500})[zero]
observations["by time"] = [by_time.offset, by_time.timestamp]
observations["beginning"] = consumer.beginning_offsets([zero])[zero]
observations["end"] = consumer.end_offsets([zero])[zero]
consumer.seek(zero, by_time.offset)
observations["sought"] = next(consumer).value.decode()
consumer.commit({zero: OffsetAndMetadata(8, "half way")})
observations["committed"] = consumer.committed(zero)
consumer.assign([one])
consumer.seek_to_beginning(one)
observations["large"] = next(consumer).value == large
consumer.close()

committed = admin.list_consumer_group_offsets(group)[zero]
observations["listed"] = [committed.offset, committed.metadata]
observations["lag"] = observations["end"] - committed.offset
observations["groups"] = group in [name for name, _ in admin.list_consumer_groups()]
observations["group state"] = admin.describe_consumer_groups([group])[0].state
observations["group deleted"] = admin.delete_consumer_groups([group])[0][1].__name__
is_cluster = len(admin.describe_cluster()["brokers"]) > 1
admin.delete_topics([topic])
# As in Kafka, the other brokers of a cluster learn of the deletion a little later.
deadline = time.monotonic() + (30 if is_cluster else 0)
while (is_left := topic in admin.list_topics()) and time.monotonic() < deadline:
    pass
observations["topic left"] = is_left
admin.close()
print(json.dumps(observations))
