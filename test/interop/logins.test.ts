import { Kafka, logLevel, type SASLOptions } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { KAFKAJS_STRICT, listTopics, startTopology, type Topology } from '../support/brokers/topology.ts'
import { findKcat } from '../support/clients/external-clients.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { run } from '../support/runtime/child-process.ts'

const kcat = findKcat()
const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512']

describe('a user created with the CLI', () => {
  let broker: Topology
  let bootstrap: string
  beforeAll(async () => {
    broker = await startTopology(
      {
        listeners: 'PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0',
        'sasl.enabled.mechanisms': MECHANISMS.join(),
      },
      [],
    )
    bootstrap = `127.0.0.1:${broker.ports[1]}`
    await runCli(broker.port, 'user create al=i,ce', { input: ['secret'] })
  })
  afterAll(() => broker.stop())

  async function logInByKafkajs(mechanism: string, password: string): Promise<string[]> {
    const sasl = { mechanism: mechanism.toLowerCase(), username: 'al=i,ce', password } as SASLOptions
    const kafka = new Kafka({ brokers: [bootstrap], sasl, logLevel: logLevel.NOTHING, ...KAFKAJS_STRICT })
    const admin = kafka.admin()
    await admin.connect()
    try {
      return await listTopics(admin)
    } finally {
      await admin.disconnect()
    }
  }

  it.each(MECHANISMS)(
    'authenticates with kafkajs using %s, but not with a wrong password',
    async (mechanism) => {
      await expect(logInByKafkajs(mechanism, 'secret')).resolves.toBeInstanceOf(Array)
      await expect(logInByKafkajs(mechanism, 'other')).rejects.toThrow(/Authentication failed/)
    },
  )

  // The librdkafka version in Debian's kcat sends its SCRAM nonce twice.
  it.skipIf(kcat.missing).each(MECHANISMS)(`authenticates with ${kcat.title} using %s`, async (mechanism) => {
    const settings = {
      'security.protocol': 'SASL_PLAINTEXT',
      'sasl.mechanism': mechanism,
      'sasl.username': 'al=i,ce',
      'sasl.password': 'secret',
    }
    const args = Object.entries(settings).flatMap(([name, value]) => ['-X', `${name}=${value}`])
    await expect(run('kcat', ['-L', '-b', bootstrap, ...args])).resolves.toBeDefined()
  })
})
