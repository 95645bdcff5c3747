import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { ZERO_UUID } from '../../src/base/uuid.ts'
import { packedEvents } from '../../src/machine/system/packed-events.ts'
import { defineSystem, type OpenSystem, type System } from '../../src/machine/system/system.ts'
import type { EffectRoute } from '../../src/machine/system/system-machine.ts'
import { decodeRecords, encodeBatch } from '../../src/protocol/records.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { createTopics, fetchOne, produce } from '../support/data-requests.ts'
import { keptLog } from '../support/kept-log.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { advanceUntilSettled, nextTurn, until } from '../support/turns.ts'
import type { WireClient } from '../support/wire-client.ts'
import { wordCountSystem } from '../support/word-count-system.ts'

async function started() {
  const system = wordCountSystem()
  const broker = await MemoryBroker.hosting(system)
  const client = await broker.connect()
  await broker.createTopic(client, 'changes')
  await broker.createTopic(client, 'words', {}, 3)
  const count = async (word: string) => {
    const reply = await system.port.query(word, { word })
    return 'refused' in reply ? reply.refused : reply.count
  }
  return { broker, client, count, port: system.port }
}

async function say(client: WireClient, index: number, ...words: string[]): Promise<void> {
  const records = words.map((word) => ({ key: Buffer.from(word), value: Buffer.from(`said ${word}`) }))
  expect(await produce(client, 'words', encodeBatch({ records }), { index })).toMatchObject({ errorCode: 0 })
}

/** Values in the topic `changes`, once there are so many. */
async function changes(client: WireClient, count: number): Promise<string[]> {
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

it('a system counts what is in its sources, and tells of it, once, also over restarts', async () => {
  const { broker, client, count } = await started()
  await say(client, 0, 'a', 'b', 'a')
  await say(client, 1, 'a')
  expect((await changes(client, 4)).sort()).toEqual(['said a', 'said a', 'said a', 'said b'])
  expect([await count('a'), await count('b')]).toEqual([3, 1])
  await broker.restart()
  const other = await broker.connect()
  await say(other, 2, 'b')
  expect(await changes(other, 5)).toHaveLength(5)
  expect([await count('a'), await count('b'), await count('c')]).toEqual([3, 2, 0])
  await broker.stop()
})

it('whoever asks while the first command has the topic made is answered too', async () => {
  const system = wordCountSystem()
  const broker = await MemoryBroker.hosting(system)
  const asked: Promise<unknown>[] = []
  let isAnswered = false
  for (let count = 0; !isAnswered; count++) {
    const word = `w${count % 10}`
    const submitted = system.port.submit(word, { kind: 'add', word, by: 1 })
    asked.push(submitted)
    if (!(await system.port.isUnused())) asked.push(system.port.query(word, { word }))
    void submitted.then(() => {
      isAnswered = true
    })
    await nextTurn()
  }
  for (const reply of await Promise.all(asked)) expect(reply).not.toHaveProperty('refused')
  await broker.stop()
})

it('what is to be later is, and not before', async () => {
  const { broker, client, port } = await started()
  const dueMs = Date.now() + 150
  await port.submit('late', { kind: 'later', word: 'late', dueMs })
  expect(await changes(client, 1)).toEqual(['due 0'])
  expect(Date.now()).toBeGreaterThanOrEqual(dueMs)
  await broker.stop()
})

it('nobody else writes under the producer id of a machine', async () => {
  const { broker, client } = await started()
  const records = [{ key: Buffer.from('a'), value: Buffer.from('x') }]
  const batch = encodeBatch({ records, producerId: 2 ** 52 + 5, producerEpoch: 0, baseSequence: 0 })
  expect(await produce(client, 'changes', batch)).toMatchObject({ errorCode: 49 })
  await broker.stop()
})

it('the topic of a system is internal: no client writes to it', async () => {
  const { broker, client } = await started()
  const batch = encodeBatch({ records: [{ key: null, value: Buffer.from('x') }] })
  expect(await produce(client, '__millrace_word_count', batch)).toMatchObject({ errorCode: 17 })
  await broker.stop()
})

it('no effect goes to an internal topic: its machine would find records that it has not written', async () => {
  const routes = defineSystem<string, object, EffectRoute | 'denied'>({
    name: 'routes',
    partitionCount: 1,
    codec: packedEvents(),
    begin: () => ({
      decide: (topic, ticket, now) => {
        const reply = now.routeOf(topic, { key: Buffer.from('key'), value: null }, undefined)
        return { events: [], replies: [{ ticket, reply }], timers: [] }
      },
      apply() {},
      checkpoint: () => [][Symbol.iterator](),
    }),
  })
  const broker = await MemoryBroker.start({}, { systems: [routes] })
  await broker.createTopic(await broker.connect(), 'ordinary')
  expect(await routes.port.submit('key', 'ordinary')).toMatchObject({ partition: 0 })
  expect(await routes.port.submit('key', '__millrace_routes')).toBe('denied')
  await broker.stop()
})

for (const starved of ['words', '__millrace_word_count'])
  for (const isAtStart of [false, true])
    it(`a system serves once there is room for ${starved}, of which there was none ${isAtStart ? 'at the start' : 'when it was made'}`, async () => {
      const environment = new ManualEnvironment({ wallMs: Date.now() })
      const inTime = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise)
      const fileSystem = new MemoryFileSystem()
      fileSystem.onOperation = ({ kind, path }) =>
        kind === 'write' && path.includes(`/${starved}-`) ? 'no-space' : null
      const system = wordCountSystem()
      const { logger, lines } = keptLog('info')
      const broker = await inTime(
        MemoryBroker.start({}, { fileSystem, environment, logger, systems: [system] }),
      )
      await inTime(createTopics(await broker.connect(), ['words']))
      if (isAtStart) await inTime(broker.restart())
      fileSystem.onOperation = null
      await until(() => lines.some((line) => line.includes('opened a topic that was waiting')), {
        environment,
      })
      await inTime(say(await broker.connect(), 0, 'a'))
      for (let count = 0; count !== 1; await inTime(nextTurn())) {
        const reply = await inTime(system.port.query('a', { word: 'a' }))
        if ('count' in reply) count = reply.count
        environment.advance(10)
      }
      await inTime(broker.stop())
    })

it('a system forgets a topic that was deleted while nobody hosted it', async () => {
  const fileSystem = new MemoryFileSystem()
  const system = wordCountSystem(1)
  let host: OpenSystem | null = null
  const watched: System = {
    ...system,
    open: (surroundings) => {
      host = system.open(surroundings)
      return host
    },
  }
  const start = (...systems: System[]) => MemoryBroker.start({}, { fileSystem, systems })
  const first = await start(watched)
  const client = await first.connect()
  await first.createTopic(client, 'words')
  await say(client, 0, 'a')
  const { topics } = await client.call('Metadata', 12, {
    topics: [{ topicId: ZERO_UUID, name: 'words' }],
    allowAutoTopicCreation: false,
    includeClusterAuthorizedOperations: false,
    includeTopicAuthorizedOperations: false,
  })
  const source = { topicId: topics[0]!.topicId, partition: 0 }
  while ((await host!.positionOf(0, source)) === null) await nextTurn()
  await first.stop()
  const without = await start()
  await (await without.connect()).call('DeleteTopics', 5, {
    topics: [],
    topicNames: ['words'],
    timeoutMs: 1000,
  })
  await without.stop()
  const last = await start(watched)
  while ((await host!.positionOf(0, source)) !== null) await nextTurn()
  await last.stop()
})

it('a record that a power cut takes back was not taken, and what lies in its place afterwards is', async () => {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  // The clock hardly goes on, so that nothing is synced but what must be.
  const inTime = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise, { stepMs: 0.001 })
  const system = wordCountSystem(1)
  let fileSystem = new MemoryFileSystem()
  for (const words of [['a', 'a', 'a'], ['b']]) {
    const broker = await inTime(MemoryBroker.start({}, { fileSystem, environment, systems: [system] }))
    const client = await broker.connect()
    await inTime(createTopics(client, ['words'], { durability: 'cached' }))
    await inTime(say(client, 0, ...words))
    for (let count = 0; count === 0; ) {
      const reply = await inTime(system.port.query(words[0]!, { word: words[0]! }))
      if ('count' in reply) count = reply.count
    }
    fileSystem = fileSystem.crash()
  }
})
