import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

let broker: MemoryBroker
let client: WireClient

beforeAll(async () => {
  broker = await MemoryBroker.start()
  client = await broker.connect()
})

afterAll(() => broker.stop())

async function createFilledTopic(
  name: string,
  configs: Readonly<Record<string, string>> = {},
): Promise<void> {
  await broker.createTopic(client, name, configs)
  for (const values of [['a', 'b'], ['c'], ['d', 'e']]) await produce(client, name, batchOf(values))
}

async function deleteRecords(...targets: [topic: string, index: number, offset: number][]) {
  const topics = targets.map(([name, partitionIndex, offset]) => ({
    name,
    partitions: [{ partitionIndex, offset }],
  }))
  const response = await client.call('DeleteRecords', 2, { topics, timeoutMs: 10_000 })
  return response.topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, lowWatermark, errorCode }) => [
      `${name}-${partitionIndex}`,
      lowWatermark,
      errorCode,
    ]),
  )
}

describe('DeleteRecords', () => {
  it('H1: advances the log start offset, so earlier fetches are out of range', async () => {
    await createFilledTopic('some')
    expect(await deleteRecords(['some', 0, 3])).toEqual([['some-0', 3, 0]])
    expect((await fetchOne(client, 'some', { fetchOffset: 2 })).errorCode).toBe(
      ERROR_CODES.OFFSET_OUT_OF_RANGE,
    )
    expect((await fetchOne(client, 'some', { fetchOffset: 3 })).logStartOffset).toBe(3)
    expect(await deleteRecords(['some', 0, 1])).toEqual([['some-0', 3, 0]])
  })

  it('H1: treats -1 as the high watermark, and later offsets continue from there', async () => {
    await createFilledTopic('all')
    expect(await deleteRecords(['all', 0, -1])).toEqual([['all-0', 5, 0]])
    expect((await produce(client, 'all', batchOf(['f']))).baseOffset).toBe(5)
    await broker.restart()
    client = await broker.connect()
    expect((await fetchOne(client, 'all', { fetchOffset: 5 })).logStartOffset).toBe(5)
    expect((await fetchOne(client, 'all', { fetchOffset: 4 })).errorCode).toBe(
      ERROR_CODES.OFFSET_OUT_OF_RANGE,
    )
  })

  it('rejects an internal topic', async () => {
    await client.call('FindCoordinator', 3, { key: 'g', keyType: 0, coordinatorKeys: [] })
    const [result] = await deleteRecords(['__consumer_offsets', 0, -1])
    expect(result).toEqual(['__consumer_offsets-0', -1, ERROR_CODES.INVALID_TOPIC_EXCEPTION])
  })

  it('C14: returns a separate result for every requested partition', async () => {
    await createFilledTopic('one')
    await createFilledTopic('compacted', { 'cleanup.policy': 'compact' })
    await createFilledTopic('both', { 'cleanup.policy': 'compact,delete' })
    await createFilledTopic('neither', { 'cleanup.policy': '' })
    expect(
      await deleteRecords(
        ['one', 0, 6],
        ['one', 1, 0],
        ['none', 3, 0],
        ['compacted', 0, 1],
        ['both', 0, 1],
        ['neither', 0, 1],
      ),
    ).toEqual([
      ['one-0', -1, ERROR_CODES.OFFSET_OUT_OF_RANGE],
      ['one-1', -1, ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION],
      ['none-3', -1, ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION],
      ['compacted-0', -1, ERROR_CODES.POLICY_VIOLATION],
      ['both-0', 1, 0],
      ['neither-0', 1, 0],
    ])
    expect(await deleteRecords(['one', 0, -2])).toEqual([['one-0', -1, ERROR_CODES.OFFSET_OUT_OF_RANGE]])
  })
})
