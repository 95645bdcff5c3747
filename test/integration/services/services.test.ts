import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { decodeRecords, encodeBatch } from '../../../src/protocol/records.ts'
import {
  type BuiltInService,
  defineService,
  type RunningService,
} from '../../../src/state-machine/service/define-service.ts'
import { messagePackCodec } from '../../../src/state-machine/service/message-pack-codec.ts'
import type { EffectRoute } from '../../../src/state-machine/service/service-machine.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { wordCountService } from '../../support/fakes/word-count-service.ts'
import { advanceUntilSettled, nextTurn, until } from '../../support/runtime/wait.ts'

async function startBroker() {
  const service = wordCountService()
  const broker = await MemoryBroker.withServices(service)
  const client = await broker.connect()
  await broker.createTopic(client, 'changes')
  await broker.createTopic(client, 'words', {}, 3)
  const count = async (word: string) => {
    const reply = await service.port.query(word, { word })
    return 'rejected' in reply ? reply.rejected : reply.count
  }
  return { broker, client, count, port: service.port }
}

async function produceWords(client: WireClient, index: number, ...words: string[]): Promise<void> {
  const records = words.map((word) => ({ key: Buffer.from(word), value: Buffer.from(`said ${word}`) }))
  expect(await produce(client, 'words', encodeBatch({ records }), { index })).toMatchObject({ errorCode: 0 })
}

/** Reads the topic `changes` until it has returned at least `count` values. */
async function readChanges(client: WireClient, count: number): Promise<string[]> {
  const values: string[] = []
  for (let fetchOffset = 0; values.length < count; ) {
    const { records } = await fetchOne(client, 'changes', { fetchOffset }, { maxWaitMs: 10_000 })
    for (let position = 0; position < records!.length; ) {
      const batch = records!.subarray(position)
      for (const { offset, value } of decodeRecords(batch)) {
        if (offset < fetchOffset) continue
        values.push(String(value))
        fetchOffset = offset + 1
      }
      position += 12 + batch.readInt32BE(8)
    }
  }
  return values
}

it('a service consumes its sources and writes effects exactly once across restarts', async () => {
  const { broker, client, count } = await startBroker()
  await produceWords(client, 0, 'a', 'b', 'a')
  await produceWords(client, 1, 'a')
  expect((await readChanges(client, 4)).sort()).toEqual(['said a', 'said a', 'said a', 'said b'])
  expect([await count('a'), await count('b')]).toEqual([3, 1])
  await broker.restart()
  const other = await broker.connect()
  await produceWords(other, 2, 'b')
  expect(await readChanges(other, 5)).toHaveLength(5)
  expect([await count('a'), await count('b'), await count('c')]).toEqual([3, 2, 0])
  await broker.stop()
})

it('requests succeed while the first command is creating the service topic', async () => {
  const service = wordCountService()
  const broker = await MemoryBroker.withServices(service)
  const replies: Promise<unknown>[] = []
  let hasReplied = false
  for (let count = 0; !hasReplied; count++) {
    const word = `w${count % 10}`
    const submitted = service.port.submit(word, { kind: 'add', word, by: 1 })
    replies.push(submitted)
    if (!(await service.port.isUnused())) replies.push(service.port.query(word, { word }))
    void submitted.then(() => {
      hasReplied = true
    })
    await nextTurn()
  }
  for (const reply of await Promise.all(replies)) expect(reply).not.toHaveProperty('rejected')
  await broker.stop()
})

it('a service timer fires, but not before it is due', async () => {
  const { broker, client, port } = await startBroker()
  const dueMs = Date.now() + 150
  await port.submit('late', { kind: 'later', word: 'late', dueMs })
  expect(await readChanges(client, 1)).toEqual(['due 0'])
  expect(Date.now()).toBeGreaterThanOrEqual(dueMs)
  await broker.stop()
})

it('clients cannot use the producer ID of a state machine', async () => {
  const { broker, client } = await startBroker()
  const records = [{ key: Buffer.from('a'), value: Buffer.from('x') }]
  const batch = encodeBatch({ records, producerId: 2 ** 52 + 5, producerEpoch: 0, baseSequence: 0 })
  expect(await produce(client, 'changes', batch)).toMatchObject({ errorCode: 49 })
  await broker.stop()
})

it('clients cannot produce to a service topic', async () => {
  const { broker, client } = await startBroker()
  const batch = encodeBatch({ records: [{ key: null, value: Buffer.from('x') }] })
  expect(await produce(client, '__millrace_word_count', batch)).toMatchObject({ errorCode: 17 })
  await broker.stop()
})

it('effects cannot target an internal topic, whose state machine would read foreign records', async () => {
  const routes = defineService<string, object, EffectRoute | 'denied'>({
    name: 'routes',
    partitionCount: 1,
    codec: messagePackCodec(),
    createMachine: () => ({
      decide: (topic, requestId, context) => {
        const reply = context.routeOf(topic, { key: Buffer.from('key'), value: null }, undefined)
        return { events: [], replies: [{ requestId, reply }], timers: [] }
      },
      apply() {},
      checkpoint: () => [][Symbol.iterator](),
    }),
  })
  const broker = await MemoryBroker.start({}, { services: [routes] })
  await broker.createTopic(await broker.connect(), 'ordinary')
  expect(await routes.port.submit('key', 'ordinary')).toMatchObject({ partition: 0 })
  expect(await routes.port.submit('key', '__millrace_routes')).toBe('denied')
  await broker.stop()
})

for (const blockedTopic of ['words', '__millrace_word_count'])
  for (const isAtStart of [false, true])
    it(`a service recovers after a full disk blocked ${blockedTopic} ${isAtStart ? 'at startup' : 'at creation'}`, async () => {
      const environment = new ManualEnvironment({ wallMs: Date.now() })
      const withClock = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
      const fileSystem = new MemoryFileSystem()
      fileSystem.onOperation = ({ kind, path }) =>
        kind === 'write' && path.includes(`/${blockedTopic}-`) ? 'no-space' : null
      const service = wordCountService()
      const { logger, lines } = recordingLogger('info')
      const broker = await withClock(
        MemoryBroker.start({}, { fileSystem, environment, logger, services: [service] }),
      )
      await withClock(createTopics(await broker.connect(), ['words']))
      if (isAtStart) await withClock(broker.restart())
      fileSystem.onOperation = null
      await until(() => lines.some((line) => line.includes('opened a topic that was waiting')), {
        environment,
      })
      await withClock(produceWords(await broker.connect(), 0, 'a'))
      for (let count = 0; count !== 1; await withClock(nextTurn())) {
        const reply = await withClock(service.port.query('a', { word: 'a' }))
        if ('count' in reply) count = reply.count
        environment.advance(10)
      }
      await withClock(broker.stop())
    })

it('a service drops its position in a topic that was deleted while the service was disabled', async () => {
  const fileSystem = new MemoryFileSystem()
  const service = wordCountService(1)
  let host: RunningService | null = null
  const watched: BuiltInService = {
    ...service,
    open: (dependencies) => {
      host = service.open(dependencies)
      return host
    },
  }
  const start = (...services: BuiltInService[]) => MemoryBroker.start({}, { fileSystem, services })
  const first = await start(watched)
  const client = await first.connect()
  await first.createTopic(client, 'words')
  await produceWords(client, 0, 'a')
  const { topics } = await client.call('Metadata', 12, {
    topics: [{ topicId: ZERO_UUID, name: 'words' }],
    allowAutoTopicCreation: false,
    includeClusterAuthorizedOperations: false,
    includeTopicAuthorizedOperations: false,
  })
  const source = { topicId: topics[0]!.topicId, partition: 0 }
  while ((await host!.input.positionOf(0, source)) === null) await nextTurn()
  await first.stop()
  const withoutService = await start()
  await (await withoutService.connect()).call('DeleteTopics', 5, {
    topics: [],
    topicNames: ['words'],
    timeoutMs: 1000,
  })
  await withoutService.stop()
  const last = await start(watched)
  while ((await host!.input.positionOf(0, source)) !== null) await nextTurn()
  await last.stop()
})

it('a service consumes new records after a power loss on a source with durability=cached', async () => {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  // The clock barely advances, so only required fsyncs run.
  const withClock = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise, { stepMs: 0.001 })
  const service = wordCountService(1)
  let fileSystem = new MemoryFileSystem()
  for (const words of [['a', 'a', 'a'], ['b']]) {
    const broker = await withClock(MemoryBroker.start({}, { fileSystem, environment, services: [service] }))
    const client = await broker.connect()
    await withClock(createTopics(client, ['words'], { durability: 'cached' }))
    await withClock(produceWords(client, 0, ...words))
    for (let count = 0; count === 0; ) {
      const reply = await withClock(service.port.query(words[0]!, { word: words[0]! }))
      if ('count' in reply) count = reply.count
    }
    fileSystem = fileSystem.crash()
  }
})
