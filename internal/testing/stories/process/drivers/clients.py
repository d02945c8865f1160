"""Runs a story's clients of librdkafka. The type driver in driver_linux.go describes its lines.

No client has a setting but those that say who it is, and that a new group reads from the start.
"""

import os
import sys
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from queue import SimpleQueue
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)

# With these errors the library has run out of time. No broker has refused the record.
TIME_OUTS = (KafkaError._MSG_TIMED_OUT, KafkaError._TIMED_OUT, KafkaError._TIMED_OUT_QUEUE)

output_lock = threading.Lock()


@dataclass
class Record:
    value: str
    timestamp: int


@dataclass
class Client:
    name: str
    bootstrap: str
    topic: str
    partition: int
    group: str
    # The settings with which it logs in, if it must.
    login: dict[str, str]
    # The records to send. None follows the last one.
    records: SimpleQueue[Record | None] = field(default_factory=SimpleQueue)
    stopped: threading.Event = field(default_factory=threading.Event)

    def settings(self) -> dict[str, Any]:
        return {"bootstrap.servers": self.bootstrap, "client.id": self.name, **self.login}

    def report(self, *words: object) -> None:
        line = " ".join(str(word) for word in (self.name, *words))
        with output_lock:
            print(line.replace("\n", " "), flush=True)

    def stop(self) -> None:
        self.stopped.set()
        self.records.put(None)


def send(client: Client, producer: Producer, record: Record) -> Message:
    """Sends a record, and returns it once it is acknowledged. Raises the library's error otherwise."""
    outcomes: list[tuple[KafkaError | None, Message]] = []
    producer.produce(
        client.topic,
        record.value.encode(),
        partition=client.partition,
        timestamp=record.timestamp,
        on_delivery=lambda error, message: outcomes.append((error, message)),
    )
    while not outcomes:
        producer.poll(1)

    error, message = outcomes[0]
    if error is not None:
        raise KafkaException(error)
    return message


def produce(client: Client) -> None:
    producer = Producer(client.settings())

    while record := client.records.get():
        try:
            message = send(client, producer, record)
        except KafkaException as exception:
            error = exception.args[0]
            client.report("failed" if error.code() in TIME_OUTS else "refused", error)
        else:
            client.report("acknowledged", message.partition(), message.offset())


class Transactor:
    """Writes each record in a transaction that also commits an offset, as a stream processor does."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.consumer = Consumer({**client.settings(), "group.id": client.group})
        # There is no producer before the first record, nor after a fatal error.
        self.producer: Producer | None = None

    def retry(self, call: Callable[[], object]) -> None:
        """Repeats a call while its error is retriable, which the library leaves to its caller."""
        while True:
            try:
                call()
                return
            except KafkaException as exception:
                if not exception.args[0].retriable():
                    raise
                self.client.report("error", exception.args[0])

    def commit(self, record: Record) -> Message:
        if self.producer is None:
            fresh = Producer({**self.client.settings(), "transactional.id": self.client.name})
            self.retry(fresh.init_transactions)
            self.producer = fresh

        producer = self.producer
        producer.begin_transaction()
        message = send(self.client, producer, record)

        offsets = [TopicPartition(self.client.topic, self.client.partition, message.offset() or 0)]
        group = self.consumer.consumer_group_metadata()
        self.retry(lambda: producer.send_offsets_to_transaction(offsets, group))

        self.retry(producer.commit_transaction)
        return message

    def abort(self) -> None:
        """Aborts the transaction. If that fails too, the next record gets a new producer."""
        if self.producer is None:
            return

        try:
            self.retry(self.producer.abort_transaction)
        except KafkaException as exception:
            self.client.report("error", exception.args[0])
            self.producer = None


def transact(client: Client) -> None:
    transactor = Transactor(client)

    while record := client.records.get():
        try:
            message = transactor.commit(record)
        except KafkaException as exception:
            client.report("failed", exception.args[0])
            transactor.abort()
        else:
            client.report("acknowledged", message.partition(), message.offset())


def report_records(client: Client, consumer: Consumer) -> None:
    while not client.stopped.is_set():
        message = consumer.poll(1)
        if message is None:
            continue

        if message.error() is not None:
            client.report("error", message.error())
            continue

        value = message.value() or b""
        client.report("consumed", message.partition(), message.offset(), "x" + value[:64].hex())

    consumer.close()


def new_consumer(client: Client) -> Consumer:
    # The library wants the name of a group even for a consumer that joins none.
    return Consumer({**client.settings(), "group.id": client.group, "auto.offset.reset": "earliest"})


def read(client: Client) -> None:
    consumer = new_consumer(client)
    consumer.assign([TopicPartition(client.topic, client.partition, OFFSET_BEGINNING)])
    report_records(client, consumer)


def consume(client: Client) -> None:
    consumer = new_consumer(client)
    consumer.subscribe([client.topic])
    report_records(client, consumer)


ROLES = {"producer": produce, "transactor": transact, "reader": read, "consumer": consume}


def login_settings(words: list[str]) -> dict[str, str]:
    if not words:
        return {}

    user, password, ca_file = words
    return {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": ca_file,
        "sasl.mechanism": "SCRAM-SHA-256",
        "sasl.username": user,
        "sasl.password": password,
    }


def main() -> None:
    clients: dict[str, Client] = {}

    for line in sys.stdin:
        match line.split():
            case [name, "start", role, bootstrap, topic, partition, group, *login]:
                clients[name] = Client(name, bootstrap, topic, int(partition), group, login_settings(login))
                threading.Thread(target=ROLES[role], args=[clients[name]], name=name).start()
            case [name, "send", value, timestamp]:
                clients[name].records.put(Record(value, int(timestamp)))
            case [name, "stop"]:
                clients.pop(name).stop()
            case _:
                print(f"{line!r} is no command", file=sys.stderr)
                os._exit(2)

    # A normal exit would wait for clients that wait for a broker.
    os._exit(0)


if __name__ == "__main__":
    main()
