import { createRequire } from 'node:module'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ErasedRecordMatcher } from '../../../src/broker/erasure/erased-records.ts'
import { erasureConfigs, erasureOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { ERASURE_COMPLETION, ERASURE_ENTRY_PREFIX } from '../../../src/broker/metadata/erasures.ts'
import { fillTailGap } from '../../../src/broker/partition/tail-gap.ts'
import {
  batchBytes,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
} from '../../../src/protocol/record-batch.ts'
import { decodeRecords, encodeBatch } from '../../../src/protocol/records.ts'
import { ErasureFilter } from '../../../src/storage/erasure/erasure-filter.ts'
import { createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { ArchiveFixture, OFFSETS } from '../../support/fixtures/archive-fixture.ts'
import { brokerFilesWithMarker, requestErasure, untilErased } from '../../support/fixtures/erasure.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'

const KafkajsBatch = createRequire(import.meta.url)('kafkajs/src/consumer/batch.js')
const KEY = Buffer.from('x')

async function start(fixture?: ArchiveFixture) {
  fixture ??= await ArchiveFixture.start(1)
  await fixture.createTopic({ 'retention.ms': '-1' })
  const erasures = await fixture.running[0]!.broker.broker.erasures.load()
  return { fixture, cluster: fixture.cluster, erasures, ...erasures.context }
}

/** Returns the values that kafkajs delivers from one fetch. */
async function readWithKafkajs({ cluster, running }: ArchiveFixture, fetchOffset: number) {
  const { records, abortedTransactions } = await cluster.done(
    fetchOne(running[0]!.client, 't', { fetchOffset }, { version: 11, isolationLevel: 1 }),
  )
  const messages = []
  for (let at = 0; at < records!.length; at += batchBytes(records!, at))
    for (const record of decodeRecords(records!, at))
      messages.push({
        ...record,
        isControlRecord: batchIsControl(records!, at),
        batchContext: {
          producerId: batchProducerId(records!, at),
          inTransaction: batchIsTransactional(records!, at),
        },
      })
  const batch = new KafkajsBatch('t', fetchOffset, { abortedTransactions, messages })
  return (batch.messages as { value: Buffer }[]).map(({ value }) => String(value))
}

it('keeps the outcomes of interleaved transactions for kafkajs if their first records are erased', async () => {
  const { fixture, cluster } = await start()
  const producers = ['0', '1', '2'].map((id) => new TransactionalClient(fixture.running[0]!.client, id))
  for (const producer of producers) {
    await cluster.done(producer.findCoordinators('g'))
    await fixture.eventually(async () => (await producer.init()).error, 'NONE')
  }
  const sequences = [0, 0, 0]
  const send = async (index: number, ...values: string[]) => {
    const client = producers[index]!
    await fixture.eventually(() => client.addPartitions({ t: [0] }), ['NONE'])
    const records = values.map((value) => ({
      timestamp: cluster.environment.wallMs(),
      key: Buffer.from(value[0]!),
      value: Buffer.from(value),
    }))
    const batch = encodeBatch({
      ...client.producer,
      baseSequence: sequences[index]!,
      isTransactional: true,
      records,
    })
    sequences[index]! += values.length
    await cluster.done(produce(client.wire, 't', batch, { transactionalId: String(index) }))
  }
  const end = async (index: number, isCommit: boolean) => {
    await cluster.done(producers[index]!.end(isCommit))
    await cluster.done(producers[index]!.settled())
  }
  await send(0, 'aborted', 'x')
  await send(1, 'x')
  await send(2, 'x')
  await send(2, 'aborted')
  await end(2, false)
  await end(1, false)
  await send(2, 'committed')
  await end(2, true)
  await end(0, false)
  expect(await readWithKafkajs(fixture, 0)).toEqual(['committed'])
  await untilErased(fixture, await requestErasure(fixture, ['x']))
  for (const offset of [0, 1, 2]) expect(await readWithKafkajs(fixture, offset)).toEqual(['committed'])
})

it('generates no tail for a replica that was reset during the read', async () => {
  const { fixture, registry } = await start()
  await fixture.write('a')
  const partition = registry.get('t', 0)!
  const read = partition.createRead({ byteLength: 0, parts: [] }, 10, null)
  expect(fillTailGap(read, 5, 'uncommitted', partition.log.marks)).toBe(read)
})

it('matches no record in memory against the origins that another cluster has set on a user topic', async () => {
  const { fixture, cluster, erasures, metadata } = await start()
  await fixture.write('x')
  const topic = metadata.image.topics.get('t')!
  const erasure = await cluster.done(erasures.prepare([topic], [KEY]))
  const forged = { ...erasure, topics: [{ ...erasure.topics[0]!, origins: [] }] }
  expect(new ErasedRecordMatcher(metadata, [forged]).has({ topicId: topic.id, partition: 0 }, 0, KEY)).toBe(
    false,
  )
})

it('builds one key table for partitions that have different requests', async () => {
  const { fixture, cluster, erasures, metadata } = await start()
  const { client } = fixture.running[0]!
  const names = ['a', 'b', 'c', 'd']
  await cluster.done(createTopics(client, names))
  const batch = () =>
    encodeBatch({ records: [{ timestamp: cluster.environment.wallMs(), key: KEY, value: KEY }] })
  for (const name of names)
    await fixture.eventually(async () => (await produce(client, name, batch())).errorCode, 0)
  const prepare = (name: string) => erasures.prepare([metadata.image.topics.get(name)!], [KEY])
  const requests = await cluster.done(Promise.all(names.map(prepare)))
  const spy = vi.spyOn(ErasureFilter.prototype, 'recordsOf')
  onTestFinished(() => spy.mockRestore())
  await cluster.done(Promise.all(requests.map((request) => erasures.submit(request, 'User:test'))))
  for (const { id } of requests) await untilErased(fixture, id)
  const filters = spy.mock.contexts
  expect(filters.length).toBeGreaterThanOrEqual(names.length)
  expect(new Set(filters).size).toBeLessThan(names.length)
})

it('skips the offsets of a completed request after a restart with a shortened log', async () => {
  const { fixture, cluster, metadata } = await start()
  await fixture.write('a')
  const id = await requestErasure(fixture, ['x'])
  await untilErased(fixture, id)
  const { owner, areTombstonesWritten, areUnlistedErased, completion, ...stored } = erasureOf(
    metadata.image,
    id,
  )!
  const longer = { ...stored, id: '0'.repeat(24), topics: [{ ...stored.topics[0]!, endOffsets: [10] }] }
  const configs = [...erasureConfigs(longer, owner), [ERASURE_COMPLETION, JSON.stringify(completion)]]
  const changes = configs.map(([name, value]) => ({ name: name!, value: value!, operation: 'set' as const }))
  const alterations = [
    { resource: 'cluster', name: ERASURE_ENTRY_PREFIX + longer.id, replace: true, changes },
  ] as const
  await cluster.done(metadata.submit({ kind: 'alter-configs', alterations, validateOnly: false }))
  const { fileSystem } = fixture.running[0]!.broker
  await fixture.stop(fixture.running[0]!)
  await fixture.join({}, fileSystem)
  await fixture.write('x')
  expect([await fixture.read(), await fixture.offset(OFFSETS.latest)]).toEqual([['a', 'x'], 11])
})

it('completes a request for the services if their logs have been shortened', async () => {
  const { fixture, call } = await startServiceCluster(1)
  const { cluster, erasures } = await start(fixture)
  for (const name of ['deleted-name', 'live']) await call('POST', 'counters/web', { name, by: 7 })
  await call('DELETE', 'counters/web/deleted-name')
  const erasure = await cluster.done(erasures.prepareServices())
  const topics = erasure.topics.map((topic) => ({
    ...topic,
    endOffsets: topic.endOffsets.map((end) => end + 1000),
  }))
  await cluster.done(erasures.submit({ ...erasure, topics }, 'User:test'))
  await untilErased(fixture, erasure.id)
  expect(await brokerFilesWithMarker(fixture, 'deleted-name')).toEqual([])
  expect(await call('GET', 'counters/web/live')).toMatchObject({ value: '7' })
})
