// The registry client of kafkajs.
const { SchemaRegistry } = require('@kafkajs/confluent-schema-registry')

const connect = password => new SchemaRegistry({
  host: process.env.REGISTRY_URL,
  auth: { username: process.env.KAFKA_USER, password },
})

async function write(client, { type, topic, schema, references, latest, value }) {
  const subject = `${topic}-value`
  const id = latest ? await client.getLatestSchemaId(subject) : (await client.register({ type, schema, references }, { subject })).id
  return { data: (await client.encode(id, value)).toString('base64') }
}

require('./serve.js')(connect, write, (client, _, data) => client.decode(data))
