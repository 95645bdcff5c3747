import { expect, it } from 'vitest'
import { sleep } from '../../../src/base/timing.ts'
import { SourcePartition } from '../../../src/broker/partition/service-input-partition.ts'
import { batchBytes, batchIsControl } from '../../../src/protocol/record-batch.ts'
import { decodeRecords, encodeBatch } from '../../../src/protocol/records.ts'
import { SegmentRewriter } from '../../../src/storage/compaction/segment-rewriter.ts'
import { StorageError } from '../../../src/storage/files/storage-error.ts'
import type { Member } from '../../support/brokers/memory-cluster.ts'
import { createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { ArchiveFixture, OFFSETS } from '../../support/fixtures/archive-fixture.ts'
import {
  brokerFilesWithMarker,
  pendingCopies,
  requestErasure,
  untilErased,
} from '../../support/fixtures/erasure.ts'

const MARKER = 'x-personal-data'
const COMPACTED = { 'cleanup.policy': 'compact' }

const erasuresOn = ({ broker }: Member) => broker.broker.erasures.load()
const partitionOn = async (member: Member) => (await erasuresOn(member)).context.registry.get('t', 0)!
const recordOf = (key: string, value = key) => ({
  timestamp: 1,
  key: Buffer.from(key),
  value: Buffer.from(value),
})

async function start(count: number, configs: Readonly<Record<string, string>> = {}): Promise<ArchiveFixture> {
  const fixture = await ArchiveFixture.start(count)
  await fixture.createTopic({ 'retention.ms': '-1', ...configs })
  return fixture
}

async function tombstones(fixture: ArchiveFixture): Promise<string[]> {
  const keys: string[] = []
  await (await partitionOn(await fixture.leader())).log.forEachBatchFrom(0, (bytes, at) => {
    if (batchIsControl(bytes, at)) return
    for (const { key, value } of decodeRecords(bytes, at)) if (value === null) keys.push(String(key))
  })
  return keys.sort()
}

/** Starts a transaction with a record for each value, whose key is its first letter. Resolves to a function that ends it. */
async function transact(fixture: ArchiveFixture, transactionalId: string, ...values: string[]) {
  const { cluster, running } = fixture
  const client = new TransactionalClient(running[0]!.client, transactionalId)
  await cluster.done(client.findCoordinators('g'))
  await fixture.eventually(async () => (await client.init()).error, 'NONE')
  await fixture.eventually(() => client.addPartitions({ t: [0] }), ['NONE'])
  const records = values.map((value) => recordOf(value[0]!, value))
  const batch = encodeBatch({ ...client.producer, baseSequence: 0, isTransactional: true, records })
  expect((await cluster.done(produce(client.wire, 't', batch, { transactionalId }))).errorCode).toBe(0)
  return async (isCommit: boolean) => {
    expect((await cluster.done(client.end(isCommit))).error).toBe('NONE')
    await cluster.done(client.settled())
  }
}

it('keeps the outcomes of transactions that are open at the end offset', async () => {
  const fixture = await start(1)
  const ends = [
    await transact(fixture, '1', MARKER, 'committed'),
    await transact(fixture, '2', MARKER, 'aborted'),
  ]
  await untilErased(fixture, await requestErasure(fixture, ['x']))
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  await ends[0]!(true)
  await ends[1]!(false)
  expect(await fixture.read()).toEqual(['committed'])
})

it('deduplicates the retry of an emptied batch, also after a crash, and lets readers pass it', async () => {
  const fixture = await start(1)
  const { cluster, running } = fixture
  const producer = { producerId: 0, producerEpoch: 0, baseSequence: 0 }
  const records = [1, 2].map(() => ({ ...recordOf('x', MARKER), timestamp: cluster.environment.wallMs() }))
  const send = async () =>
    (await produce(running[0]!.client, 't', encodeBatch({ ...producer, records }))).baseOffset
  await fixture.write('a')
  await fixture.eventually(send, 1)
  await untilErased(fixture, await requestErasure(fixture, ['x']))
  await fixture.eventually(send, 1)
  const disk = running[0]!.broker.fileSystem
  await fixture.stop(running[0]!)
  // Without snapshots, the producer state comes from the emptied batch.
  for (const name of await disk.list('/data/t-0'))
    if (name.endsWith('.snapshot')) await disk.unlink(`/data/t-0/${name}`)
  await fixture.join({}, disk)
  await fixture.eventually(send, 1)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  expect(await fixture.read(0, 1)).toEqual(['a'])
  const { records: tail } = await cluster.done(
    fetchOne(running[0]!.client, 't', { fetchOffset: 1 }, { version: 11 }),
  )
  expect([batchBytes(tail!, 0), decodeRecords(tail!, 0)[0]!.offset]).toEqual([tail!.length, 2])
  const source = new SourcePartition(
    await partitionOn(running[0]!),
    null as never,
    cluster.environment,
    'committed',
  )
  expect(await cluster.done(source.visit(1, () => true))).toBe(3)
})

it('writes a tombstone unless the key has a later record that is not aborted', async () => {
  const fixture = await start(1, COMPACTED)
  await fixture.write(MARKER, 'later', 'aborted', 'committed', 'kept')
  const erasures = await erasuresOn(fixture.running[0]!)
  const keys = [...'xlacu'].map((key) => Buffer.from(key))
  const erasure = await fixture.cluster.done(
    erasures.prepare([erasures.context.metadata.image.topics.get('t')!], keys),
  )
  await fixture.write('later 2')
  const ends = [await transact(fixture, '1', 'aborted 2'), await transact(fixture, '2', 'committed 2')]
  await fixture.cluster.done(erasures.submit(erasure, 'User:test'))
  await fixture.eventually(() => tombstones(fixture), ['x'])
  await fixture.cluster.pass(3000)
  expect(await pendingCopies(fixture, erasure.id)).toContain('tombstones null')
  await ends[0]!(false)
  await ends[1]!(true)
  await untilErased(fixture, erasure.id)
  expect(await tombstones(fixture)).toEqual(['a', 'x'])
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  expect((await fixture.read()).slice(0, 3)).toEqual(['kept', 'later 2', 'committed 2'])
})

it('writes no tombstone over a record that arrives during the scan, and handles more keys than fit in memory', async () => {
  const fixture = await start(1, COMPACTED)
  const keys = [...'abcdefgh'].map((letter) => letter.repeat(600_000))
  const { client } = await fixture.leader()
  for (const key of ['x', ...keys])
    await fixture.eventually(
      async () => (await produce(client, 't', encodeBatch({ records: [recordOf(key, '')] }))).errorCode,
      0,
    )
  const partition = await partitionOn(fixture.running[0]!)
  const { replica } = partition
  const whenReached = replica.whenReached.bind(replica)
  replica.whenReached = (...args) => {
    if (partition.onAppend !== null) partition.appendInternal(encodeBatch({ records: [recordOf('x')] }))
    whenReached(...args)
  }
  await untilErased(fixture, await requestErasure(fixture, ['x', ...keys]))
  expect((await tombstones(fixture)).map((key) => key[0]).join('')).toBe('abcdefgh')
})

it('writes each tombstone once across a leader change', async () => {
  const fixture = await start(3, COMPACTED)
  await fixture.write(MARKER, 'a')
  const leader = await fixture.leader()
  const { log } = await partitionOn(leader)
  const id = await requestErasure(fixture, ['x'])
  await fixture.cluster.until(() => log.highWatermark === 3)
  await fixture.stop(leader)
  await fixture.write('b')
  await fixture.join({}, leader.broker.fileSystem)
  await untilErased(fixture, id)
  expect(await tombstones(fixture)).toEqual(['x'])
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
})

it('covers a record that was acknowledged with acks=1 and is not committed yet, and distrusts a deposed leader', async () => {
  const fixture = await start(3)
  await fixture.write('a')
  const leader = await fixture.leader()
  const erasures = await erasuresOn(leader)
  const partition = await partitionOn(leader)
  partition.appendInternal(encodeBatch({ records: [recordOf('x')] }))
  const preparing = erasures.prepare([erasures.context.metadata.image.topics.get('t')!], [Buffer.from('x')])
  expect((await fixture.cluster.done(preparing)).topics[0]!.endOffsets).toEqual([2])
  partition.replica.confirmLeadership = async () => false
  await expect(requestErasure(fixture, ['x'])).rejects.toMatchObject({ kind: 'unavailable' })
})

it.each([true, false])(
  'skips the offsets of a request that the log does not have (idle: %s)',
  async (isIdle) => {
    const fixture = await start(1)
    await fixture.write(MARKER)
    const erasures = await erasuresOn(fixture.running[0]!)
    const topics = [erasures.context.metadata.image.topics.get('t')!]
    const erasure = await fixture.cluster.done(erasures.prepare(topics, [Buffer.from('x')]))
    const partition = await partitionOn(fixture.running[0]!)
    // A mirror learns the request while it cannot append.
    const { config } = partition
    if (!isIdle) partition.config = { ...config, mirror: {} as never }
    await fixture.cluster.done(
      erasures.submit({ ...erasure, topics: [{ ...erasure.topics[0]!, endOffsets: [10] }] }, 'User:test'),
    )
    await fixture.cluster.until(() => partition.nextOffsetMin === 10)
    expect(partition.log.endOffset).toBe(isIdle ? 10 : 1)
    partition.config = config
    partition.appendInternal(encodeBatch({ records: [recordOf('x', 'later')] }))
    await untilErased(fixture, erasure.id)
    expect([await fixture.read(), await fixture.offset(OFFSETS.latest)]).toEqual([['later'], 11])
  },
)

it('erases a replica that a reassignment adds, and waits for the files of the old one', async () => {
  const fixture = await ArchiveFixture.start(3)
  await fixture.cluster.done(createTopics(fixture.running[0]!.client, ['t']))
  await fixture.write(MARKER, 'a')
  const leader = await fixture.leader()
  const target = fixture.running.find((member) => member !== leader)!
  const id = await requestErasure(fixture, ['x'])
  const partitions = [{ partitionIndex: 0, replicas: [target.broker.broker.nodeId] }]
  const request = {
    timeoutMs: 30_000,
    allowReplicationFactorChange: true,
    topics: [{ name: 't', partitions }],
  }
  await fixture.cluster.done(leader.client.call('AlterPartitionReassignments', 0, request))
  await untilErased(fixture, id)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  await fixture.eventually(async () => (await fixture.leader()) === target, true)
  expect(await fixture.read()).toEqual(['a'])
})

it.each([true, false])(
  'repairs a replica from others that differ in erasure (it has erased: %s)',
  async (hasErased) => {
    const fixture = await start(3, { 'segment.ms': '1' })
    await fixture.write('a', MARKER)
    await fixture.write('b')
    await fixture.cluster.pass(500)
    const leader = await fixture.leader()
    const damaged = fixture.running.find((member) => member !== leader)!
    const paused = fixture.running.filter((member) => (member === damaged) !== hasErased)
    const erasers = await Promise.all(paused.map(async (member) => (await erasuresOn(member)).replicas))
    for (const eraser of erasers) eraser.run = async () => {}
    const id = await requestErasure(fixture, ['x'])
    const copyCount = async () => (await brokerFilesWithMarker(fixture, MARKER)).length
    await fixture.eventually(copyCount, paused.length)
    const partition = await partitionOn(damaged)
    const path = partition.log.segmentPathOf(0)
    damaged.broker.fileSystem.poke(path, 66, Buffer.from('!'))
    partition.reportReadError(new StorageError('corrupt', path, 'test'))
    await fixture.cluster.until(() => damaged.lines.some((line) => line.includes('replicating it again')))
    for (const eraser of erasers) eraser.run = Object.getPrototypeOf(eraser).run
    await untilErased(fixture, id)
    expect(await copyCount()).toBe(0)
    expect((await partitionOn(damaged)).log.endOffset).toBe(3)
  },
)

it('erases other partitions while one is being compacted', async () => {
  const fixture = await start(1)
  const { client } = await fixture.leader()
  await fixture.cluster.done(createTopics(client, ['u']))
  await fixture.write(MARKER)
  const batch = () => encodeBatch({ records: [recordOf('x', MARKER)] })
  await fixture.eventually(async () => (await produce(client, 'u', batch())).errorCode, 0)
  const { log } = await partitionOn(fixture.running[0]!)
  let isCompacting = true
  const options = { endOffset: 0, bytesPerSecondMax: 1, isStopped: () => false }
  void new SegmentRewriter(log, options).run(async () => {
    while (isCompacting) await sleep(fixture.cluster.environment, 100)
  })
  const id = await requestErasure(fixture, ['x'], ['t', 'u'])
  await fixture.eventually(() => brokerFilesWithMarker(fixture, MARKER), [log.segmentPathOf(0)])
  isCompacting = false
  await untilErased(fixture, id)
})
