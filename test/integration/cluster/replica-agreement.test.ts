import { afterEach, describe, expect, test } from 'vitest'
import { batchBytes, batchNextOffset } from '../../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { fetchOne, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

/** The values that a replica serves to a read_committed consumer. */
async function servedValues(client: WireClient): Promise<string[]> {
  const values: string[] = []
  for (let fetchOffset = 0; ; ) {
    const options = { rackId: 'any', isolationLevel: 1 }
    const fetched = await cluster.done(fetchOne(client, 't', { fetchOffset }, options))
    const records = fetched.records as Buffer | null
    if (records === null || records.length === 0) return values
    values.push(...committedValues(records, fetched.abortedTransactions))
    for (let at = 0; at < records.length; at += batchBytes(records, at))
      fetchOffset = batchNextOffset(records, at)
  }
}

/** Stops a broker. The returned function starts it again and resolves to the member with a new connection. */
async function takeOffline(member: Member): Promise<() => Promise<Member>> {
  let resume: (() => void) | null = null
  const restarted = member.broker.restartInPlace(
    () =>
      new Promise((resolve) => {
        resume = resolve
      }),
  )
  await cluster.until(() => resume !== null)
  return async () => {
    resume!()
    await cluster.done(restarted)
    return { ...member, client: await member.broker.connect() }
  }
}

describe('compaction', () => {
  test('a replica that missed a purged tombstone is rebuilt, also after the other replicas restarted', async () => {
    cluster = await MemoryCluster.start({ 'log.cleaner.backoff.ms': '100' })
    const configs = { 'delete.retention.ms': '100', 'segment.ms': '50', 'min.cleanable.dirty.ratio': '0' }
    await cluster.createTopic('t', { 'cleanup.policy': 'compact', ...configs })
    const leader = await cluster.leaderOf('t')
    const [offline, other] = cluster.members.filter((member) => member !== leader) as [Member, Member]
    const write = async (key: string, value: string | null): Promise<void> => {
      const timestamp = cluster.environment.wallMs()
      const records = [
        { timestamp, key: Buffer.from(key), value: value === null ? null : Buffer.from(value) },
      ]
      expect((await cluster.done(produce(leader.client, 't', encodeBatch({ records })))).errorCode).toBe(0)
    }
    await write('kept', 'kept')
    await write('user', 'deleted')
    await cluster.pass(200)
    expect(await servedValues(offline.client)).toEqual(['kept', 'deleted'])
    const bringOnline = await takeOffline(offline)
    await write('user', null)
    for (let round = 0; round < 6; round++) {
      await cluster.pass(200)
      await write('filler', 'filler')
    }
    const withoutFiller = async ({ client }: Member) =>
      (await servedValues(client)).filter((value) => value !== 'filler')
    expect([await withoutFiller(leader), await withoutFiller(other)]).toEqual([['kept'], ['kept']])
    await cluster.done(Promise.all([leader, other].map(({ broker }) => broker.restartInPlace())))
    const rejoined = await bringOnline()
    while (!(await servedValues(rejoined.client)).includes('filler')) await cluster.pass(100)
    expect(await withoutFiller(rejoined)).toEqual(['kept'])
    expect(rejoined.lines.filter((line) => line.includes('has purged tombstones'))).toHaveLength(1)
  })
})

describe('the log start offset', () => {
  test('of an acknowledged DeleteRecords request reaches idle followers', async () => {
    cluster = await MemoryCluster.start()
    await cluster.createTopic('t')
    for (let count = 0; count < 3; count++) await cluster.produce('t', 'secret')
    const leader = await cluster.leaderOf('t')
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 2 }] }]
    const response = await cluster.done(leader.client.call('DeleteRecords', 2, { timeoutMs: 5000, topics }))
    expect(response.topics[0]!.partitions).toEqual([{ partitionIndex: 0, lowWatermark: 2, errorCode: 0 }])
    for (const { client } of cluster.members) {
      const fetched = await cluster.done(fetchOne(client, 't', { fetchOffset: 2 }, { rackId: 'any' }))
      expect(fetched.logStartOffset).toBe(2)
    }
    expect((await cluster.done(offsetAt(leader.client, 't', -2))).offset).toBe(2)
  })
})
