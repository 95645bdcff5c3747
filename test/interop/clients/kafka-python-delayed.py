"""Produces two records per installed codec to a delay topic: one with a due time and one with a delay."""
import sys

from kafka import KafkaProducer
from kafka.codec import has_gzip, has_lz4, has_snappy, has_zstd

bootstrap, room, written = sys.argv[1:4]
written_ms = int(written)
codecs = [("none", None)] + [
    (name, name)
    for name, there in (("gzip", has_gzip()), ("snappy", has_snappy()), ("lz4", has_lz4()), ("zstd", has_zstd()))
    if there
]

for name, codec in codecs:
    producer = KafkaProducer(bootstrap_servers=bootstrap, acks="all", compression_type=codec, linger_ms=50)
    delays = {"at": ("deliver-at", b"%d" % (written_ms + 300)), "after": ("deliver-after", b"PT0.5S")}
    sent = [
        producer.send(
            room,
            key=name.encode(),
            value=kind.encode(),
            headers=[("colour", b"red"), delay, ("schedule-id", b"%s %s" % (name.encode(), kind.encode()))],
            timestamp_ms=written_ms,
            partition=1,
        )
        for kind, delay in delays.items()
    ]
    for future in sent:
        future.get(30)
    producer.close()
    print(name)
