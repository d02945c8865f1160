"""The driver of confluent-kafka."""

import sys

from confluent_kafka import Consumer, Producer, TopicPartition

import lines

verb, brokers, topic, argument = sys.argv[1:]
config = {"bootstrap.servers": brokers}


def produce():
    producer = Producer({**config, "compression.type": argument, "enable.idempotence": lines.IDEMPOTENT})
    for chunk in lines.chunks():
        results = []
        for timestamp, key, value, headers in chunk:
            producer.produce(topic, value, key, timestamp=timestamp, headers=headers,
                             on_delivery=lambda error, _: results.append(error))
        producer.flush()
        if len(results) != len(chunk) or any(error is not None for error in results):
            sys.exit(f"not delivered: {results}")


def consume():
    if verb == "group":
        consumer = Consumer({**config, "group.id": argument, "auto.offset.reset": "earliest"})
        consumer.subscribe([topic])
    else:  # the library wants the name of a group even so
        consumer = Consumer({**config, "group.id": "unused", "enable.auto.commit": False})
        starts = [TopicPartition(topic, p, int(argument)) for p in lines.PARTITIONS]
        consumer.assign(consumer.offsets_for_times(starts, 60) if verb == "time" else starts)
    for _ in lines.turns():
        m = consumer.poll(0.1)
        if m is None:
            continue
        if m.error():
            sys.exit(str(m.error()))
        lines.show(m.partition(), m.offset(), m.timestamp()[1], m.key(), m.value(), m.headers())
    consumer.close()


if verb == "produce":
    produce()
else:
    consume()
