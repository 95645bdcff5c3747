import { existsSync, readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { Kafka, logLevel, type Message } from 'kafkajs'
import { afterAll, afterEach, describe, expect, test, vi } from 'vitest'
import { Broker, type BrokerOptions, Cluster, MemoryFileSystem, OptionsError } from '../../../src/index.ts'
import { run } from '../../support/runtime/child-process.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const brokers: Broker[] = []
/** A private TMPDIR. Anything left in it was leaked by a broker of this file. */
const temporary = testDirectory()
// Restored afterwards, because other test files share this process.
vi.stubEnv('TMPDIR', temporary)
afterAll(() => {
  vi.unstubAllEnvs()
})

async function start(options: BrokerOptions = {}): Promise<Broker> {
  const broker = await Broker.start(options)
  brokers.push(broker)
  return broker
}

afterEach(async () => {
  await Promise.all(brokers.splice(0).map((broker) => broker.close()))
})

function kafkaOf(broker: Broker): Kafka {
  return new Kafka({ brokers: [broker.bootstrap], logLevel: logLevel.NOTHING })
}

async function produce(broker: Broker, topic: string, messages: Message[]): Promise<void> {
  const producer = kafkaOf(broker).producer()
  await producer.connect()
  await producer.send({ topic, messages })
  await producer.disconnect()
}

async function consume(broker: Broker, topic: string, count: number): Promise<string[]> {
  const consumer = kafkaOf(broker).consumer({ groupId: `readers-of-${topic}` })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const values: string[] = []
  await new Promise<void>((resolve, reject) => {
    const eachMessage = async ({ message }: { message: { value: Buffer | null } }) => {
      if (values.push(String(message.value)) === count) resolve()
    }
    consumer.run({ eachMessage }).catch(reject)
  })
  await consumer.disconnect()
  return values
}

test('an in-memory broker serves real clients on an ephemeral port', async () => {
  const broker = await start({ topics: ['orders', { name: 'parts', partitions: 3 }] })
  expect(broker.bootstrap).toBe(`127.0.0.1:${broker.port}`)
  const admin = kafkaOf(broker).admin()
  await admin.connect()
  const { topics } = await admin.fetchTopicMetadata({ topics: ['orders', 'parts'] })
  await admin.disconnect()
  expect(topics.map(({ name, partitions }) => [name, partitions.length]).sort()).toEqual([
    ['orders', 1],
    ['parts', 3],
  ])
  await produce(broker, 'orders', [{ value: 'one' }, { value: 'two' }])
  expect(await consume(broker, 'orders', 2)).toEqual(['one', 'two'])
})

test('brokers in one process are isolated from each other', async () => {
  const [first, second] = await Promise.all([start({ topics: ['mine'] }), start()])
  expect(first.port).not.toBe(second.port)
  const admin = kafkaOf(second).admin()
  await admin.connect()
  expect(await admin.listTopics()).not.toContain('mine')
  await admin.disconnect()
})

test('accepts Kafka settings as strings, numbers or booleans, and reports an unknown one', async () => {
  const broker = await start({ settings: { 'num.partitions': 4, 'auto.create.topics.enable': true } })
  const admin = kafkaOf(broker).admin()
  await admin.connect()
  await admin.createTopics({ topics: [{ topic: 'four', numPartitions: -1 }] })
  expect((await admin.fetchTopicMetadata({ topics: ['four'] })).topics[0]!.partitions.length).toBe(4)
  await admin.disconnect()
  const wrong = Broker.start({ settings: { 'num.partition': 4 } })
  await expect(wrong).rejects.toThrow(OptionsError)
  await expect(wrong).rejects.toThrow('num.partitions')
})

describe('storage options', () => {
  test('an in-memory disk can be reused by a later broker', async () => {
    const disk = new MemoryFileSystem()
    const first = await Broker.start({ disk, topics: ['kept'] })
    await produce(first, 'kept', [{ value: 'still here' }])
    await first.close()
    const second = await start({ disk })
    expect(await consume(second, 'kept', 1)).toEqual(['still here'])
  })

  test('a temporary directory is deleted on close', async () => {
    const broker = await Broker.start({ dataDirectory: 'temporary', topics: ['passing'] })
    expect(existsSync(join(broker.dataDirectory, 'passing-0'))).toBe(true)
    await produce(broker, 'passing', [{ value: 'by' }])
    expect(await consume(broker, 'passing', 1)).toEqual(['by'])
    await broker.close()
    expect(existsSync(broker.dataDirectory)).toBe(false)
  })

  test('an explicit data directory persists across brokers', async () => {
    const directory = testDirectory()
    try {
      const first = await Broker.start({ dataDirectory: directory, topics: ['lasting'] })
      await produce(first, 'lasting', [{ value: 'on' }])
      await first.close()
      const second = await start({ dataDirectory: directory })
      expect(await consume(second, 'lasting', 1)).toEqual(['on'])
      await second.close()
    } finally {
      rmSync(directory, { recursive: true })
    }
  })
})

describe('resource cleanup', () => {
  test('a failed start leaves no directory and no open port behind', async () => {
    const portHolder = createServer()
    await new Promise<void>((resolve) => portHolder.listen(0, '127.0.0.1', resolve))
    const { port } = portHolder.address() as { port: number }
    await expect(Broker.start({ port, dataDirectory: 'temporary' })).rejects.toMatchObject({
      code: 'EADDRINUSE',
    })
    await expect(Broker.start({ topics: ['not a name'], dataDirectory: 'temporary' })).rejects.toThrow()
    expect(readdirSync(temporary)).toEqual([])
    await new Promise((resolve) => portHolder.close(resolve))
  })

  test('close may be called twice, and by `await using`', async () => {
    const broker = await Broker.start()
    await Promise.all([broker.close(), broker.close(), broker[Symbol.asyncDispose]()])
  })

  // Runs in a child process, because the test runner has its own timers and open files.
  test.each([
    ['memory', {}],
    ['temporary', {}],
    ['memory', { 'http.listener': '127.0.0.1:0' }],
  ])('a closed broker leaks no timers, file descriptors or sockets (%s, %j)', async (storage, settings) => {
    const script = `
      import { readdirSync } from 'node:fs'
      import { get } from 'node:http'
      import { text } from 'node:stream/consumers'
      import { Broker } from ${JSON.stringify(builtFile('src/index.js'))}
      const life = async () => {
        const settings = ${JSON.stringify(settings)}
        const broker = await Broker.start({ dataDirectory: '${storage}', topics: ['topic'], settings })
        const ask = (path) => new Promise((done) => get(broker.httpUrl + path, { agent: false }, (answer) => done(text(answer))))
        if (broker.httpUrl !== null) for (const path of ['/metrics', '/debug/profile/cpu?seconds=0.01']) await ask(path)
        await broker.close()
      }
      // What is loaded once (native code, the thread pool) stays.
      await life()
      const turns = async () => { for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate) }
      await turns()
      const descriptors = readdirSync('/proc/self/fd').length
      const resources = process.getActiveResourcesInfo().sort().join()
      await life()
      await turns()
      console.log(JSON.stringify({
        descriptors: readdirSync('/proc/self/fd').length - descriptors,
        resources: process.getActiveResourcesInfo().sort().join() === resources ? 'same' : process.getActiveResourcesInfo(),
        timers: process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length,
      }))`
    const { stdout } = await run(process.execPath, ['--input-type=module', '-e', script])
    expect(JSON.parse(stdout)).toEqual({ descriptors: 0, resources: 'same', timers: 0 })
  })
})

test('an embedded three-broker cluster keeps its records through a rolling restart', async () => {
  const cluster = await Cluster.start({ topics: ['orders'] })
  try {
    const kafka = new Kafka({ brokers: cluster.bootstrap.split(','), logLevel: logLevel.NOTHING })
    const producer = kafka.producer({ idempotent: true })
    await producer.connect()
    for (const number of [1, 2, 3]) {
      await cluster.stop(number)
      await producer.send({ topic: 'orders', messages: [{ value: `without ${number}` }] })
      await cluster.restart(number)
    }
    await producer.disconnect()
    expect(await consume(cluster.brokers[0]!, 'orders', 3)).toEqual(['without 1', 'without 2', 'without 3'])
    await expect(cluster.stop(4)).rejects.toThrow('broker 4 does not exist: the cluster has brokers 1 to 3')
  } finally {
    await cluster.close()
  }
})

test('a broker is standalone unless peer.listener is set', async () => {
  const standalone = await start()
  const first = await start({ settings: { 'peer.listener': '127.0.0.1:0' } })
  expect(standalone.peerAddress).toBeNull()
  const second = await start({
    settings: { 'peer.listener': '127.0.0.1:0', 'peer.join': first.peerAddress! },
  })
  const admin = kafkaOf(second).admin()
  await admin.connect()
  expect((await admin.describeCluster()).brokers).toHaveLength(2)
  await admin.disconnect()
})
