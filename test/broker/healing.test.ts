import { afterEach, describe, expect, test } from 'vitest'
import { logRepair } from '../../bin/commands/log.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import { batchBaseOffset, batchBytes, batchNextOffset } from '../../src/protocol/record-batch.ts'
import { decodeRecords, encodeBatch } from '../../src/protocol/records.ts'
import { batchOf, createTopics, fetchOne, produce } from '../support/data-requests.ts'
import { FakeIo } from '../support/fake-io.ts'
import { type Member, MemoryCluster } from '../support/memory-cluster.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const PATH = '/data/t-0/00000000000000000000.log'
const BATCHES = 10
const VALUE = 'x'.repeat(100_000)

/** Three brokers with a topic whose first segment has ten batches of 100 KB, and gets no more. */
async function filled(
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
  const isThere = ({ broker }: Member): boolean => broker.fileSystem.peek(PATH).length === bytes.length
  await cluster.until(() => cluster.members.every(isThere))
  return { leader, bytes }
}

function flip({ broker }: Member, at: number): void {
  const bytes = broker.fileSystem.peek(PATH)
  broker.fileSystem.poke(PATH, at, Buffer.from([bytes[at]! ^ 0x10]))
}

const isHealed = ({ lines }: Member): boolean =>
  lines.some((line) => line.includes('repaired corrupt records'))

describe('a batch that the disk has changed', () => {
  test('is not sent to a follower that lacks it, which gets it once it is whole again', async () => {
    cluster = await MemoryCluster.start()
    await cluster.createTopic('t', { 'segment.bytes': '1048576', 'max.message.bytes': '2000000' })
    const leader = await cluster.leaderOf('t')
    const late = cluster.members.find((member) => member !== leader)!
    let bytes: Buffer = Buffer.alloc(0)
    const whileItIsDown = async (): Promise<void> => {
      for (let count = 0; count < BATCHES + 2; count++)
        expect((await produce(leader.client, 't', batchOf([VALUE]))).errorCode).toBe(0)
      bytes = leader.broker.fileSystem.peek(PATH)
      flip(leader, 3 * (bytes.length / BATCHES) + 5000)
    }
    await cluster.done(late.broker.restartInPlace(whileItIsDown))
    await cluster.until(() => isHealed(leader))
    await cluster.until(() => late.broker.fileSystem.peek(PATH).equals(bytes))
    const strange = cluster.members.flatMap(({ lines }) =>
      lines.filter((line) => line.includes('message of an unknown type')),
    )
    expect(strange).toEqual([])
  })

  test.each(['leader', 'follower'] as const)(
    'R-5: comes back, byte for byte, from the other replicas: at a %s',
    async (role) => {
      const { leader, bytes } = await filled({ 'log.scrub.interval.ms': '100' })
      const hurt = role === 'leader' ? leader : cluster.members.find((member) => member !== leader)!
      const at = 3 * (bytes.length / BATCHES)
      flip(hurt, at + 5000)
      flip(hurt, at + bytes.length / BATCHES + 9)
      await cluster.until(() => isHealed(hurt))
      expect(hurt.broker.fileSystem.peek(PATH).equals(bytes)).toBe(true)
      const again = await cluster.done(fetchOne(hurt.client, 't', { fetchOffset: 3 }, { rackId: 'any' }))
      expect(again.errorCode).toBe(0)
      // Only a corrupt leader hands over.
      expect((await cluster.leaderOf('t', hurt)) === leader).toBe(role === 'follower')
    },
  )

  test('is no matter where its records were deleted: others behind it come back', async () => {
    const { leader, bytes } = await filled({ 'log.scrub.interval.ms': '100' })
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 5 }] }]
    await cluster.done(leader.client.call('DeleteRecords', 2, { timeoutMs: 5000, topics }))
    await cluster.pass(1000)
    const size = bytes.length / BATCHES
    flip(leader, 3 * size + 5000)
    flip(leader, 7 * size + 5000)
    await cluster.until(() => isHealed(leader))
    const healed = leader.broker.fileSystem.peek(PATH)
    expect(healed.subarray(-6 * size).equals(bytes.subarray(-6 * size))).toBe(true)
    const again = await cluster.done(fetchOne(leader.client, 't', { fetchOffset: 7 }, { rackId: 'any' }))
    expect(again.errorCode).toBe(0)
  })

  test('goes, with what is behind it, where it was never committed and keeps the others from going on', async () => {
    cluster = await MemoryCluster.start()
    const configs = { 'segment.bytes': '1048576', 'max.message.bytes': '2000000' }
    await cluster.done(createTopics(cluster.members[0]!.client, ['t'], configs, { replicationFactor: 2 }))
    const leader = await cluster.leaderOf('t')
    expect((await cluster.done(produce(leader.client, 't', batchOf(['committed'])))).errorCode).toBe(0)
    const others = cluster.members.filter((member) => member !== leader)
    const isThere = (await others[0]!.broker.fileSystem.list('/data')).includes('t-0')
    const follower = others[isThere ? 0 : 1]!
    const whileItIsDown = async (): Promise<void> => {
      for (let count = 0; count < BATCHES + 2; count++)
        expect((await produce(leader.client, 't', batchOf([VALUE]), { acks: 1 })).errorCode).toBe(0)
      flip(leader, 3 * VALUE.length)
    }
    await cluster.done(follower.broker.restartInPlace(whileItIsDown))
    await cluster.until(() => leader.lines.some((line) => line.includes('uncommitted records are corrupt')))
    await cluster.produce('t', 'committed too', [
      leader,
      { ...follower, client: await follower.broker.connect() },
    ])
    const content = ({ broker: { fileSystem } }: Member): Buffer => fileSystem.peek(PATH)
    await cluster.until(() => content(leader).equals(content(follower)))
    expect(decodeRecords(content(leader), 0).map(({ value }) => String(value))).toEqual(['committed'])
  })

  test('R-6: stays damaged where no other copy is whole, and is never passed over', async () => {
    const { leader, bytes } = await filled({ 'log.scrub.interval.ms': '100' })
    for (const member of cluster.members) flip(member, 3 * (bytes.length / BATCHES) + 5000)
    const isSaid = ({ lines }: Member): boolean =>
      lines.some((line) => line.includes('found corrupt records'))
    await cluster.until(() => cluster.members.every(isSaid))
    await cluster.pass(5000)
    expect(cluster.members.some(isHealed)).toBe(false)
    const { errorCode } = await cluster.done(fetchOne(leader.client, 't', { fetchOffset: 3 }))
    expect(errorCode).toBe(ERROR_CODES.CORRUPT_MESSAGE)
  })
})

test('repair starts when the scrubber finds damage, not at the end of its weekly pass', async () => {
  const { leader, bytes } = await filled({})
  const hurt = cluster.members.find((member) => member !== leader)!
  await cluster.done(hurt.broker.restartInPlace(async () => flip(hurt, 5000)))
  const startMs = cluster.environment.monotonicMs()
  await cluster.until(() => isHealed(hurt) || cluster.environment.monotonicMs() > startMs + 10_000)
  expect(hurt.broker.fileSystem.peek(PATH).equals(bytes)).toBe(true)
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
    const hurt = cluster.members.find((member) => member !== leader)!
    await cluster.pass(500)
    const disk = hurt.broker.fileSystem
    const path = '/data/t-0/00000000000000000001.log'
    const bytes = disk.peek(path)
    await cluster.done(hurt.broker.restartInPlace(() => disk.unlink(path)))
    expect(hurt.lines.join()).toContain('a segment file is missing or truncated')
    while ((await disk.stat(path))?.byteLength !== bytes.length) await cluster.pass(100)
    expect(disk.peek(path).equals(bytes)).toBe(true)
  },
)

test('a corrupt producer ID makes the replica copy the whole log, because its producer state may be wrong', async () => {
  const { leader, bytes } = await filled({ 'log.scrub.interval.ms': '100' })
  const hurt = cluster.members.find((member) => member !== leader)!
  flip(hurt, 50)
  await cluster.until(() => hurt.lines.some((line) => line.includes('discarded a corrupt log')))
  const disk = hurt.broker.fileSystem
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
  for (const [index, member] of cluster.members.entries()) flip(member, 3 * index * VALUE.length + 5000)
  for (const { broker } of cluster.members) {
    const disk = broker.fileSystem
    while ((await disk.stat(PATH)) === null || !disk.peek(PATH).equals(bytes)) await cluster.pass(100)
  }
})

test('a file of a log that somebody has removed comes back from the other replicas when it is read', async () => {
  // The scrubber could open the file first, and an open file stays readable after it is unlinked.
  const { leader, bytes } = await filled({ 'log.scrub.interval.ms': '-1' })
  const { broker } = cluster.members.find((member) => member !== leader)!
  // Nothing of it is in memory then.
  await cluster.done(broker.restartInPlace())
  const client = await broker.connect()
  await broker.fileSystem.unlink(PATH)
  const fetched = () => cluster.done(fetchOne(client, 't', { fetchOffset: 3 }, { rackId: 'any' }))
  while ((await fetched()).errorCode !== ERROR_CODES.KAFKA_STORAGE_ERROR) await cluster.pass(100)
  while ((await fetched()).errorCode !== 0) await cluster.pass(100)
  expect(broker.fileSystem.peek(PATH).equals(bytes)).toBe(true)
})

test('the check of a damaged copy says that others fill it again, and they do once its directory is removed', async () => {
  const { leader, bytes } = await filled({})
  const hurt = cluster.members.find((member) => member !== leader)!
  const { fileSystem } = hurt.broker
  const io = new FakeIo()
  const repairAndRemove = async (): Promise<void> => {
    flip(hurt, 5000)
    expect(await logRepair(io, false, fileSystem, '/data', {})).toBe(1)
    for (const name of await fileSystem.list('/data/t-0')) await fileSystem.unlink(`/data/t-0/${name}`)
    await fileSystem.removeDirectory('/data/t-0')
  }
  await cluster.done(hurt.broker.restartInPlace(repairAndRemove))
  expect(io.notes.join()).toContain("delete the damaged partition's directory here")
  while ((await fileSystem.stat(PATH))?.byteLength !== bytes.length) await cluster.pass(100)
  expect(fileSystem.peek(PATH).equals(bytes)).toBe(true)
})

describe('records that no broker of a cluster has whole', () => {
  test('R-6: are given up everywhere once they were at one of them', async () => {
    const { leader, bytes } = await filled({ 'log.scrub.interval.ms': '5000' })
    const batchLength = bytes.length / BATCHES
    for (const member of cluster.members) flip(member, 3 * batchLength + 5000)
    const isSaid = ({ lines }: Member): boolean =>
      lines.some((line) => line.includes('found corrupt records'))
    await cluster.until(() => cluster.members.every(isSaid))
    const io = new FakeIo()
    const options = { acceptLoss: true, yes: true }
    const { broker } = cluster.members[1]!
    const giveUp = async (): Promise<void> => {
      expect(await logRepair(io, false, broker.fileSystem, '/data/t-0', options)).toBe(0)
    }
    await cluster.done(broker.restartInPlace(giveUp))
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

describe('a compacted log of which the disk has changed a batch', () => {
  /** The values of all keys that a reader finds at a broker, whether it leads or not. */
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

  test.each(['leader', 'follower'] as const)('is filled again by another broker: at a %s', async (role) => {
    cluster = await MemoryCluster.start({ 'log.scrub.interval.ms': '100', 'log.cleaner.backoff.ms': '500' })
    const configs = {
      'cleanup.policy': 'compact',
      'segment.bytes': '1048576',
      'min.cleanable.dirty.ratio': '0.1',
    }
    await cluster.createTopic('t', { ...configs, 'max.message.bytes': '2000000' })
    const leader = await cluster.leaderOf('t')
    const hurt = role === 'leader' ? leader : cluster.members.find((member) => member !== leader)!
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
    await cluster.until(() => hurt.lines.some((line) => line.includes('log compacted')))
    const before = await readAt(leader, 40)
    expect(before.size).toBe(15)
    const { fileSystem } = hurt.broker
    const files = (await fileSystem.list('/data/t-0')).filter((name) => name.endsWith('.log'))
    // Compaction may have left no record in the first one.
    const file = files
      .map((name) => `/data/t-0/${name}`)
      .find((path) => fileSystem.peek(path).length > VALUE.length)!
    fileSystem.poke(file, 5000, Buffer.from([fileSystem.peek(file)[5000]! ^ 1]))
    await cluster.until(() => hurt.lines.some((line) => line.includes('discarded a corrupt compacted log')))
    await cluster.pass(2000)
    expect(await readAt(hurt, 40)).toEqual(before)
  })
})
