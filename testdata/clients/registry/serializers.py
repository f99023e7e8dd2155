"""Confluent's Python serializers. ../README.md describes the requests."""
import base64
import functools
import json
import os
import sys

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

HEADER = "__value_schema_id"


def connect(password):
    return SchemaRegistryClient({"url": os.environ["REGISTRY_URL"], "ssl.ca.location": os.environ["KAFKA_CA"],
                                 "basic.auth.user.info": os.environ["KAFKA_USER"] + ":" + password})


reader = functools.cache(connect)


def message_class(request):
    """Stands in for generated code."""
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(base64.b64decode(request["descriptors"])).file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(request["message"]))


def write(request):
    client, conf, value = connect(request["password"]), {}, request["value"]
    if request["latest"]:
        conf = {"auto.register.schemas": False, "use.latest.version": True}
    if request["inHeader"]:
        conf["schema.id.serializer"] = header_schema_id_serializer
    schema = Schema(request["schema"], request["type"], [SchemaReference(**r) for r in request["references"]])
    if request["type"] == "AVRO":
        serialize = AvroSerializer(client, schema, conf=conf)
    elif request["type"] == "JSON":
        serialize = JSONSerializer(schema, client, conf=conf)
    else:
        message = message_class(request)
        serialize, value = ProtobufSerializer(message, client, conf), json_format.ParseDict(value, message())
    context = SerializationContext(request["topic"], MessageField.VALUE, {})
    data = serialize(value, context)
    return {"data": base64.b64encode(data).decode(), "header": base64.b64encode(context.headers.get(HEADER, b"")).decode()}


def read(request):
    client, data = reader(request["password"]), base64.b64decode(request["data"])
    headers = {HEADER: base64.b64decode(request["header"])} if request["header"] else {}
    context = SerializationContext(request["topic"], MessageField.VALUE, headers)
    if request["type"] == "AVRO":
        return {"value": AvroDeserializer(client)(data, context)}
    if request["type"] == "JSON":
        return {"value": JSONDeserializer(None, schema_registry_client=client)(data, context)}
    message = ProtobufDeserializer(message_class(request), {}, client)(data, context)
    return {"value": json_format.MessageToDict(message)}


for line in sys.stdin:
    request = json.loads(line)
    try:
        response = read(request) if request["data"] else write(request)
    except Exception as error:
        response = {"error": repr(error)}
    print(json.dumps(response), flush=True)
