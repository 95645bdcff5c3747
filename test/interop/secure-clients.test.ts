import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Kafka, type KafkaConfig, logLevel } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { startSecureBroker } from '../support/brokers/secure-broker.ts'
import { findKcat } from '../support/clients/external-clients.ts'
import { run } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const kcat = findKcat()
const directory = testDirectory()
let broker: MemoryBroker
let bootstrap: string
beforeAll(async () => {
  broker = await startSecureBroker(directory)
  bootstrap = `localhost:${broker.port}`
})
afterAll(() => broker.stop())

describe.skipIf(kcat.missing)(kcat.title, () => {
  const config = ['-F', join(directory, 'kcat.conf')]
  it.each(['PLAIN', 'SCRAM-SHA-512'])('authenticates with %s over TLS', async (mechanism) => {
    const args = [...config, '-b', bootstrap, '-X', `sasl.mechanism=${mechanism}`]
    await run('kcat', [...args, '-P', '-t', mechanism], { input: 'tea\n' })
    const { stdout } = await run('kcat', [...args, '-C', '-e', '-q', '-t', mechanism])
    expect(stdout).toBe('tea\n')
  })
})

it('kafkajs authenticates over TLS', async () => {
  const file = pathToFileURL(join(directory, 'kafkajs.mjs')).href
  const { connection } = (await import(/* @vite-ignore */ file)) as { readonly connection: KafkaConfig }
  const kafka = new Kafka({ ...connection, brokers: [bootstrap], logLevel: logLevel.NOTHING })
  const admin = kafka.admin()
  await admin.connect()
  try {
    expect(await admin.createTopics({ topics: [{ topic: 'coffee' }] })).toBe(true)
    expect(await admin.listTopics()).toContain('coffee')
  } finally {
    await admin.disconnect()
  }
})
