"""The driver of kafka-python."""

import logging
import sys

from kafka import KafkaConsumer, KafkaProducer, TopicPartition, __version__

import lines

verb, brokers, topic, argument = sys.argv[1:]
config = {"bootstrap_servers": brokers.split(",")}
old = __version__.startswith("2.0.")
if old:
    config["api_version_auto_timeout_ms"] = 30_000  # its 2 s are too few on a loaded machine
logging.basicConfig()


def produce():
    if old:
        config["retries"] = 300  # by default none, which survives no change of leader
    producer = KafkaProducer(**config, compression_type=None if argument == "none" else argument)
    for chunk in lines.chunks():
        for sent in [producer.send(topic, value=v, key=k, headers=h, timestamp_ms=t) for t, k, v, h in chunk]:
            sent.get()
    producer.close()


def consume():
    if verb == "group":
        consumer = KafkaConsumer(topic, **config, group_id=argument, auto_offset_reset="earliest")
    else:
        consumer = KafkaConsumer(**config)
        starts = {TopicPartition(topic, p): int(argument) for p in lines.PARTITIONS}
        consumer.assign(list(starts))
        if verb == "time":
            starts = {p: found.offset for p, found in consumer.offsets_for_times(starts).items()}
        for partition, offset in starts.items():
            consumer.seek(partition, offset)
    for _ in lines.turns():
        for records in consumer.poll(timeout_ms=500).values():
            for r in records:
                lines.show(r.partition, r.offset, r.timestamp, r.key, r.value, r.headers)
    consumer.close()


if verb == "produce":
    produce()
else:
    consume()
