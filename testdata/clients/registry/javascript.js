// Confluent's JavaScript serializers.
const sr = require('@confluentinc/schemaregistry')
const { createFileRegistry, fromBinary, fromJson, toJson } = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')

const serializers = { AVRO: sr.AvroSerializer, JSON: sr.JsonSerializer, PROTOBUF: sr.ProtobufSerializer }
const deserializers = { AVRO: sr.AvroDeserializer, JSON: sr.JsonDeserializer, PROTOBUF: sr.ProtobufDeserializer }

const connect = password => new sr.SchemaRegistryClient({
  baseURLs: [process.env.REGISTRY_URL],
  basicAuthCredentials: { credentialsSource: 'USER_INFO', userInfo: `${process.env.KAFKA_USER}:${password}` },
})

// Stands in for generated code.
const types = request => createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(request.descriptors, 'base64')))

async function write(client, request) {
  let { type, topic, schema, references, value } = request
  let conf = request.latest ? { useLatestVersion: true } : { autoRegisterSchemas: true }
  if (type === 'PROTOBUF') {
    conf.registry = types(request)
    value = fromJson(conf.registry.getMessage(request.message), value)
  } else if (schema && !request.latest) { // these serializers take no schema: they would derive one from the value
    conf = { useSchemaId: await client.register(`${topic}-value`, { schemaType: type, schema, references }) }
  }
  if (request.inHeader) conf.schemaIdSerializer = sr.HeaderSchemaIdSerializer
  const headers = {}
  const data = await new serializers[type](client, sr.SerdeType.VALUE, conf).serialize(topic, value, headers)
  return { data: data.toString('base64'), header: headers[sr.VALUE_SCHEMA_ID_HEADER]?.toString('base64') }
}

async function read(client, request, data) {
  const headers = request.header ? { [sr.VALUE_SCHEMA_ID_HEADER]: Buffer.from(request.header, 'base64') } : {}
  const value = await new deserializers[request.type](client, sr.SerdeType.VALUE, {}).deserialize(request.topic, data, headers)
  return request.type === 'PROTOBUF' ? toJson(types(request).getMessage(value.$typeName), value) : value
}

require('./serve.js')(connect, write, read)
