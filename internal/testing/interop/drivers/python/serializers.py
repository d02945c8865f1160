"""The driver of Confluent's serializers; serializers_test.go describes the protocol."""

import base64
import json
import sys
from typing import Any

from confluent_kafka import schema_registry
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory

HEADER = "__value_schema_id"
job: dict[str, Any] = json.load(sys.stdin)
client = schema_registry.SchemaRegistryClient({"url": job["URL"]})


def order_class() -> type:
    """Returns the class that protoc would generate, whose descriptor has no JSON names."""
    files = descriptor_pb2.FileDescriptorSet.FromString(base64.b64decode(job["Descriptors"])).file
    for field in (f for file in files for message in file.message_type for f in message.field):
        field.ClearField("json_name")
    return message_factory.GetMessages(files)["shop.Order"]


def serialize(conf: dict[str, Any] | None) -> dict[str, str]:
    """Returns the job's value as a record."""
    value, context = job["Value"], SerializationContext(job["Topic"], MessageField.VALUE, {})
    if job["Type"] == "AVRO":
        serializer = AvroSerializer(client, job["Schema"], conf=conf)
    elif job["Type"] == "JSON":
        serializer = JSONSerializer(job["Schema"], client, conf=conf)
    else:
        value = json_format.ParseDict(value, order_class()())
        serializer = ProtobufSerializer(type(value), client, conf)
    record = {"Value": serializer(value, context), "GUID": context.headers.get(HEADER)}
    return {name: base64.b64encode(data).decode() for name, data in record.items() if data}


def deserialize(record: dict[str, str]) -> dict[str, Any]:
    """Returns the value of a record."""
    headers = [(HEADER, base64.b64decode(record["GUID"]))] if record["GUID"] else None
    data = base64.b64decode(record["Value"])
    context = SerializationContext(job["Topic"], MessageField.VALUE, headers)
    if job["Type"] == "AVRO":
        return AvroDeserializer(client)(data, context)
    if job["Type"] == "JSON":
        return JSONDeserializer(None, schema_registry_client=client)(data, context)
    deserializer = ProtobufDeserializer(order_class(), schema_registry_client=client)
    return json_format.MessageToDict(deserializer(data, context))


def write() -> list[dict[str, str]]:
    """Returns a record with the id, and one with the GUID."""
    in_header = {"schema.id.serializer": schema_registry.header_schema_id_serializer}
    return [serialize(None), serialize(in_header)]


def read() -> list[dict[str, Any]]:
    """Returns the values of the job's records."""
    return [deserialize(record) for record in job["Records"]]


def admin() -> list[Any]:
    """Takes a subject through its life, and returns what the registry said."""
    subject, other = job["Topic"], schema_registry.Schema('"string"')
    client.register_schema(subject, schema_registry.Schema('"int"'))
    said = [client.get_compatibility(), client.test_compatibility(subject, other)]
    client.set_compatibility(subject, "NONE")
    client.register_schema(subject, other)
    said += [client.get_compatibility(subject), client.get_versions(subject)]
    said += [subject in client.get_subjects()]
    client.delete_version(subject, 1)
    said += [client.delete_subject(subject), client.delete_subject(subject, permanent=True)]
    return [*said, subject in client.get_subjects()]


json.dump({"write": write, "read": read, "admin": admin}[sys.argv[1]](), sys.stdout)
