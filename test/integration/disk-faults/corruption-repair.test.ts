import { afterEach, describe, expect, test } from 'vitest'
import { logRepair } from '../../../src/cli/log/log-commands.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { batchBaseOffset, batchBytes, batchNextOffset } from '../../../src/protocol/record-batch.ts'
import { decodeRecords, encodeBatch } from '../../../src/protocol/records.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const PATH = '/data/t-0/00000000000000000000.log'
const BATCHES = 10
const VALUE = 'x'.repeat(100_000)

/** Starts three brokers with a topic whose first segment is sealed and holds ten 100 KB batches. */
async function startWithSealedSegment(
  settings: Readonly<Record<string, string>>,
): Promise<{ leader: Member; bytes: Buffer }> {
  cluster = await MemoryCluster.start(settings)
  await cluster.createTopic('t', { 'segment.bytes': '1048576', 'max.message.bytes': '2000000' })
  const leader = await cluster.leaderOf('t')
  for (let count = 0; count < BATCHES + 2; count++) {
    const { errorCode } = await cluster.done(produce(leader.client, 't', batchOf([VALUE])))
    expect(errorCode).toBe(0)
  }
  const bytes = leader.broker.fileSystem.peek(PATH)
  const hasReplica = ({ broker }: Member): boolean => broker.fileSystem.peek(PATH).length === bytes.length
  await cluster.until(() => cluster.members.every(hasReplica))
  return { leader, bytes }
}

function flipBit({ broker }: Member, at: number): void {
  const bytes = broker.fileSystem.peek(PATH)
  broker.fileSystem.poke(PATH, at, Buffer.from([bytes[at]! ^ 0x10]))
}

const isRepaired = ({ lines }: Member): boolean =>
  lines.some((line) => line.includes('repaired corrupt records'))

describe('a corrupt batch', () => {
  test('is not replicated to a lagging follower until it is repaired', async () => {
    cluster = await MemoryCluster.start()
    await cluster.createTopic('t', { 'segment.bytes': '1048576', 'max.message.bytes': '2000000' })
    const leader = await cluster.leaderOf('t')
    const lagging = cluster.members.find((member) => member !== leader)!
    let bytes: Buffer = Buffer.alloc(0)
    const whileOffline = async (): Promise<void> => {
      for (let count = 0; count < BATCHES + 2; count++)
        expect((await produce(leader.client, 't', batchOf([VALUE]))).errorCode).toBe(0)
      bytes = leader.broker.fileSystem.peek(PATH)
      flipBit(leader, 3 * (bytes.length / BATCHES) + 5000)
    }
    await cluster.done(lagging.broker.restartInPlace(whileOffline))
    await cluster.until(() => isRepaired(leader))
    await cluster.until(() => lagging.broker.fileSystem.peek(PATH).equals(bytes))
    const unknownMessages = cluster.members.flatMap(({ lines }) =>
      lines.filter((line) => line.includes('message of an unknown type')),
    )
    expect(unknownMessages).toEqual([])
  })

  test.each(['leader', 'follower'] as const)(
    'R-5: is restored byte for byte from the other replicas: on a %s',
    async (role) => {
      const { leader, bytes } = await startWithSealedSegment({ 'log.scrub.interval.ms': '100' })
      const damaged = role === 'leader' ? leader : cluster.members.find((member) => member !== leader)!
      const at = 3 * (bytes.length / BATCHES)
      flipBit(damaged, at + 5000)
      flipBit(damaged, at + bytes.length / BATCHES + 9)
      await cluster.until(() => isRepaired(damaged))
      expect(damaged.broker.fileSystem.peek(PATH).equals(bytes)).toBe(true)
      const refetched = await cluster.done(
        fetchOne(damaged.client, 't', { fetchOffset: 3 }, { rackId: 'any' }),
      )
      expect(refetched.errorCode).toBe(0)
      // Only a corrupt leader hands over.
      expect((await cluster.leaderOf('t', damaged)) === leader).toBe(role === 'follower')
    },
  )

  test('before the log start offset does not block the repair of later batches', async () => {
    const { leader, bytes } = await startWithSealedSegment({ 'log.scrub.interval.ms': '100' })
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 5 }] }]
    await cluster.done(leader.client.call('DeleteRecords', 2, { timeoutMs: 5000, topics }))
    await cluster.pass(1000)
    const size = bytes.length / BATCHES
    flipBit(leader, 3 * size + 5000)
    flipBit(leader, 7 * size + 5000)
    await cluster.until(() => isRepaired(leader))
    const repaired = leader.broker.fileSystem.peek(PATH)
    expect(repaired.subarray(-6 * size).equals(bytes.subarray(-6 * size))).toBe(true)
    const refetched = await cluster.done(fetchOne(leader.client, 't', { fetchOffset: 7 }, { rackId: 'any' }))
    expect(refetched.errorCode).toBe(0)
  })

  test('is truncated with all later batches if it is uncommitted and blocks replication', async () => {
    cluster = await MemoryCluster.start()
    const configs = { 'segment.bytes': '1048576', 'max.message.bytes': '2000000' }
    await cluster.done(createTopics(cluster.members[0]!.client, ['t'], configs, { replicationFactor: 2 }))
    const leader = await cluster.leaderOf('t')
    expect((await cluster.done(produce(leader.client, 't', batchOf(['committed'])))).errorCode).toBe(0)
    const others = cluster.members.filter((member) => member !== leader)
    const hasReplica = (await others[0]!.broker.fileSystem.list('/data')).includes('t-0')
    const follower = others[hasReplica ? 0 : 1]!
    const whileOffline = async (): Promise<void> => {
      for (let count = 0; count < BATCHES + 2; count++)
        expect((await produce(leader.client, 't', batchOf([VALUE]), { acks: 1 })).errorCode).toBe(0)
      flipBit(leader, 3 * VALUE.length)
    }
    await cluster.done(follower.broker.restartInPlace(whileOffline))
    await cluster.until(() => leader.lines.some((line) => line.includes('uncommitted records are corrupt')))
    await cluster.produce('t', 'committed too', [
      leader,
      { ...follower, client: await follower.broker.connect() },
    ])
    const content = ({ broker: { fileSystem } }: Member): Buffer => fileSystem.peek(PATH)
    await cluster.until(() => content(leader).equals(content(follower)))
    expect(decodeRecords(content(leader), 0).map(({ value }) => String(value))).toEqual(['committed'])
  })

  test('R-6: stays corrupt and is never skipped if no replica has it intact', async () => {
    const { leader, bytes } = await startWithSealedSegment({ 'log.scrub.interval.ms': '100' })
    for (const member of cluster.members) flipBit(member, 3 * (bytes.length / BATCHES) + 5000)
    const hasLoggedCorruption = ({ lines }: Member): boolean =>
      lines.some((line) => line.includes('found corrupt records'))
    await cluster.until(() => cluster.members.every(hasLoggedCorruption))
    await cluster.pass(5000)
    expect(cluster.members.some(isRepaired)).toBe(false)
    const { errorCode } = await cluster.done(fetchOne(leader.client, 't', { fetchOffset: 3 }))
    expect(errorCode).toBe(ERROR_CODES.CORRUPT_MESSAGE)
  })
})

test('repair starts when the scrubber finds damage, not at the end of its weekly pass', async () => {
  const { leader, bytes } = await startWithSealedSegment({})
  const damaged = cluster.members.find((member) => member !== leader)!
  await cluster.done(damaged.broker.restartInPlace(async () => flipBit(damaged, 5000)))
  const startMs = cluster.environment.monotonicMs()
  await cluster.until(() => isRepaired(damaged) || cluster.environment.monotonicMs() > startMs + 10_000)
  expect(damaged.broker.fileSystem.peek(PATH).equals(bytes)).toBe(true)
})

test.each(['delete', 'compact'])(
  'a lost middle segment is copied from another replica: cleanup.policy=%s',
  async (policy) => {
    cluster = await MemoryCluster.start({ 'log.cleaner.backoff.ms': '200' })
    await cluster.createTopic('t', { 'cleanup.policy': policy, 'segment.bytes': '1048576' })
    const leader = await cluster.leaderOf('t')
    for (const key of 'abc') {
      const record = { timestamp: Date.now(), key: Buffer.from(key), value: Buffer.alloc(600_000) }
      await cluster.done(produce(leader.client, 't', encodeBatch({ records: [record] })))
    }
    const damaged = cluster.members.find((member) => member !== leader)!
    await cluster.pass(500)
    const disk = damaged.broker.fileSystem
    const path = '/data/t-0/00000000000000000001.log'
    const bytes = disk.peek(path)
    await cluster.done(damaged.broker.restartInPlace(() => disk.unlink(path)))
    expect(damaged.lines.join()).toContain('a segment file is missing or truncated')
    while ((await disk.stat(path))?.byteLength !== bytes.length) await cluster.pass(100)
    expect(disk.peek(path).equals(bytes)).toBe(true)
  },
)

test('a corrupt producer ID makes the replica copy the whole log, because its producer state may be wrong', async () => {
  const { leader, bytes } = await startWithSealedSegment({ 'log.scrub.interval.ms': '100' })
  const damaged = cluster.members.find((member) => member !== leader)!
  flipBit(damaged, 50)
  await cluster.until(() => damaged.lines.some((line) => line.includes('discarded a corrupt log')))
  const disk = damaged.broker.fileSystem
  while ((await disk.stat(PATH))?.byteLength !== bytes.length) await cluster.pass(100)
  expect(disk.peek(PATH).equals(bytes)).toBe(true)
})

test('replicas of a compacted log that are all corrupt in different places repair each other', async () => {
  cluster = await MemoryCluster.start({ 'log.scrub.interval.ms': '100' })
  await cluster.createTopic('t', { 'cleanup.policy': 'compact', 'segment.bytes': '1048576' })
  const leader = await cluster.leaderOf('t')
  for (let count = 0; count < BATCHES + 1; count++)
    await cluster.done(produce(leader.client, 't', batchOf([VALUE])))
  await cluster.pass(500)
  const bytes = Buffer.from(leader.broker.fileSystem.peek(PATH))
  for (const [index, member] of cluster.members.entries()) flipBit(member, 3 * index * VALUE.length + 5000)
  for (const { broker } of cluster.members) {
    const disk = broker.fileSystem
    while ((await disk.stat(PATH)) === null || !disk.peek(PATH).equals(bytes)) await cluster.pass(100)
  }
})

test('a deleted segment file is restored from the other replicas when it is read', async () => {
  // The scrubber could open the file first, and an open file stays readable after it is unlinked.
  const { leader, bytes } = await startWithSealedSegment({ 'log.scrub.interval.ms': '-1' })
  const { broker } = cluster.members.find((member) => member !== leader)!
  // The restart drops the segment from memory.
  await cluster.done(broker.restartInPlace())
  const client = await broker.connect()
  await broker.fileSystem.unlink(PATH)
  const fetched = () => cluster.done(fetchOne(client, 't', { fetchOffset: 3 }, { rackId: 'any' }))
  while ((await fetched()).errorCode !== ERROR_CODES.KAFKA_STORAGE_ERROR) await cluster.pass(100)
  while ((await fetched()).errorCode !== 0) await cluster.pass(100)
  expect(broker.fileSystem.peek(PATH).equals(bytes)).toBe(true)
})

test('log repair advises deleting a damaged replica, which is then rebuilt from the other replicas', async () => {
  const { leader, bytes } = await startWithSealedSegment({})
  const damaged = cluster.members.find((member) => member !== leader)!
  const { fileSystem } = damaged.broker
  const io = new FakeIo()
  const repairAndRemove = async (): Promise<void> => {
    flipBit(damaged, 5000)
    expect(await logRepair({ io, json: false, fileSystem }, '/data', {})).toBe(1)
    for (const name of await fileSystem.list('/data/t-0')) await fileSystem.unlink(`/data/t-0/${name}`)
    await fileSystem.removeDirectory('/data/t-0')
  }
  await cluster.done(damaged.broker.restartInPlace(repairAndRemove))
  expect(io.notes.join()).toContain("move the damaged partition's directory out")
  while ((await fileSystem.stat(PATH))?.byteLength !== bytes.length) await cluster.pass(100)
  expect(fileSystem.peek(PATH).equals(bytes)).toBe(true)
})

describe('records that are corrupt on every replica', () => {
  test('R-6: are discarded on all brokers after --accept-loss on one', async () => {
    const { leader, bytes } = await startWithSealedSegment({ 'log.scrub.interval.ms': '5000' })
    const batchLength = bytes.length / BATCHES
    for (const member of cluster.members) flipBit(member, 3 * batchLength + 5000)
    const hasLoggedCorruption = ({ lines }: Member): boolean =>
      lines.some((line) => line.includes('found corrupt records'))
    await cluster.until(() => cluster.members.every(hasLoggedCorruption))
    const io = new FakeIo()
    const options = { acceptLoss: true, yes: true }
    const { broker } = cluster.members[1]!
    const acceptLoss = async (): Promise<void> => {
      expect(await logRepair({ io, json: false, fileSystem: broker.fileSystem }, '/data/t-0', options)).toBe(
        0,
      )
    }
    await cluster.done(broker.restartInPlace(acceptLoss))
    expect(io.outText).toContain('discarded: record 3 of t [0]\n')
    const repaired = broker.fileSystem.peek(PATH)
    expect(repaired.length).toBeLessThan(bytes.length - batchLength / 2)
    for (const { fileSystem } of cluster.members.map((member) => member.broker))
      while (
        (await fileSystem.stat(PATH)) === null ||
        !fileSystem.peek(PATH).subarray(0, repaired.length).equals(repaired)
      )
        await cluster.pass(100)
    await cluster.pass(500)
    const { errorCode, records } = await cluster.done(
      fetchOne(leader.client, 't', { fetchOffset: 3 }, { rackId: 'any' }),
    )
    expect([errorCode, batchBaseOffset(records as Buffer, 0)]).toEqual([0, 4])
  })
})

describe('a compacted log with a corrupt batch', () => {
  /** Reads the latest value of each key from a leader or follower. */
  async function readAt({ client }: Member, endOffset: number): Promise<Map<string, string>> {
    const values = new Map<string, string>()
    for (let fetchOffset = 0; fetchOffset < endOffset; ) {
      const { errorCode, records } = await cluster.done(
        fetchOne(client, 't', { fetchOffset }, { rackId: 'any' }),
      )
      expect(errorCode).toBe(0)
      const bytes = records as Buffer
      if (bytes.length === 0) return values
      for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) {
        for (const { key, value } of decodeRecords(bytes, at))
          values.set(String(key), value!.toString('latin1', 0, 8))
        fetchOffset = batchNextOffset(bytes, at)
      }
    }
    return values
  }

  test.each(['leader', 'follower'] as const)('is rebuilt from another broker: on a %s', async (role) => {
    cluster = await MemoryCluster.start({ 'log.scrub.interval.ms': '100', 'log.cleaner.backoff.ms': '500' })
    const configs = {
      'cleanup.policy': 'compact',
      'segment.bytes': '1048576',
      'min.cleanable.dirty.ratio': '0.1',
    }
    await cluster.createTopic('t', { ...configs, 'max.message.bytes': '2000000' })
    const leader = await cluster.leaderOf('t')
    const damaged = role === 'leader' ? leader : cluster.members.find((member) => member !== leader)!
    for (let index = 0; index < 40; index++) {
      const record = {
        timestamp: Date.now(),
        key: Buffer.from(`key ${index % 15}`),
        value: Buffer.alloc(100_000, index),
      }
      const { errorCode } = await cluster.done(
        produce(leader.client, 't', encodeBatch({ records: [record] })),
      )
      expect(errorCode).toBe(0)
    }
    await cluster.until(() => damaged.lines.some((line) => line.includes('log compacted')))
    const before = await readAt(leader, 40)
    expect(before.size).toBe(15)
    const { fileSystem } = damaged.broker
    const files = (await fileSystem.list('/data/t-0')).filter((name) => name.endsWith('.log'))
    // Compaction may have emptied the first segment.
    const file = files
      .map((name) => `/data/t-0/${name}`)
      .find((path) => fileSystem.peek(path).length > VALUE.length)!
    fileSystem.poke(file, 5000, Buffer.from([fileSystem.peek(file)[5000]! ^ 1]))
    await cluster.until(() =>
      damaged.lines.some((line) => line.includes('discarded a corrupt compacted log')),
    )
    await cluster.pass(2000)
    expect(await readAt(damaged, 40)).toEqual(before)
  })
})
