// The driver of Confluent's serializers; serializers_test.go describes the protocol.
const fs = require('node:fs')
const { createFileRegistry, fromBinary, fromJson, toJson } = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
// The package's index would also load the drivers of the clouds' key services.
const { SchemaRegistryClient } = require('@confluentinc/schemaregistry/dist/schemaregistry-client')
const avro = require('@confluentinc/schemaregistry/dist/serde/avro')
const json = require('@confluentinc/schemaregistry/dist/serde/json')
const protobuf = require('@confluentinc/schemaregistry/dist/serde/protobuf')
const serde = require('@confluentinc/schemaregistry/dist/serde/serde')

/** @typedef {{Value: string, GUID?: string}} Serialized */

const job = JSON.parse(fs.readFileSync(0, 'utf8'))
const client = new SchemaRegistryClient({ baseURLs: [job.URL] })
const files = fromBinary(FileDescriptorSetSchema, Buffer.from(job.Descriptors ?? '', 'base64'))
const Order = createFileRegistry(files).getMessage('shop.Order')
const [Serializer, Deserializer] = {
  AVRO: [avro.AvroSerializer, avro.AvroDeserializer],
  JSON: [json.JsonSerializer, json.JsonDeserializer],
  PROTOBUF: [protobuf.ProtobufSerializer, protobuf.ProtobufDeserializer],
}[job.Type]

/** @type {(config: object) => Promise<Serialized>} */
async function serialize(config) {
  // By default it registers nothing, and it guesses an Avro or JSON schema from the value.
  if (Order) {
    config.autoRegisterSchemas = true
  } else {
    await client.register(job.Topic + '-value', { schemaType: job.Type, schema: job.Schema })
    config.useLatestVersion = true
  }
  const serializer = new Serializer(client, serde.SerdeType.VALUE, config)
  if (Order) serializer.registry.add(Order)
  const [value, headers] = [Order ? fromJson(Order, job.Value) : job.Value, {}]
  const data = await serializer.serialize(job.Topic, value, headers)
  return { Value: data.toString('base64'), GUID: headers.__value_schema_id?.toString('base64') }
}

/** @type {(record: Serialized) => Promise<object>} */
async function deserialize({ Value, GUID }) {
  const headers = GUID ? { __value_schema_id: Buffer.from(GUID, 'base64') } : {}
  const deserializer = new Deserializer(client, serde.SerdeType.VALUE, {})
  const value = await deserializer.deserialize(job.Topic, Buffer.from(Value, 'base64'), headers)
  return Order ? toJson(Order, value) : value
}

/** @type {Record<string, () => Promise<unknown[]>>} */
const verbs = {
  write: async () => [
    await serialize({}),
    await serialize({ schemaIdSerializer: serde.HeaderSchemaIdSerializer }),
  ],
  read: () => Promise.all(job.Records.map(deserialize)),
  async admin() {
    const [subject, other] = [job.Topic, { schema: '"string"' }]
    const listed = async () => (await client.getAllSubjects()).includes(subject)
    await client.register(subject, { schema: '"int"' })
    const said = [await client.getDefaultCompatibility()]
    said.push(await client.testSubjectCompatibility(subject, other))
    await client.updateCompatibility(subject, 'NONE')
    await client.register(subject, other)
    said.push(await client.getCompatibility(subject), await client.getAllVersions(subject))
    said.push(await listed())
    await client.deleteSubjectVersion(subject, 1)
    said.push(await client.deleteSubject(subject), await client.deleteSubject(subject, true))
    return [...said, await listed()]
  },
}

verbs[process.argv[2]]().then(result => console.log(JSON.stringify(result)))
