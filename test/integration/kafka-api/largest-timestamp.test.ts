import { describe, expect, it } from 'vitest'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { ArchiveFixture, OFFSETS, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { requestErasure, untilErased } from '../../support/fixtures/erasure.ts'

/** The timestamps of each batch. The largest one that remains moves within a batch, between batches and among ties. */
const BATCHES = [[10, 90, 20, 70], [30], [80, 40, 70], [70, 15], [25, 60], [50, 5]]
const TIMESTAMPS = BATCHES.flat()
const FOREVER = { 'retention.ms': '-1' }
const SMALL_SEGMENTS = { ...FOREVER, 'segment.index.bytes': '24', 'index.interval.bytes': '0' }

/** The topic's configs, and the number of batches that are only in the archive. */
const LAYOUTS = [
  ['one segment', FOREVER, 0],
  ['several segments', SMALL_SEGMENTS, 0],
  ['one archived object', FOREVER, BATCHES.length],
  ['several archived objects', SMALL_SEGMENTS, BATCHES.length],
  ['both tiers', FOREVER, 3],
] as const

/** Writes `BATCHES`. The key of each record is its offset. */
async function startWith(configs: Record<string, string>, archivedCount: number): Promise<ArchiveFixture> {
  const fixture = await ArchiveFixture.start()
  expect(await fixture.createTopic(configs)).toBe('NONE')
  let offset = 0
  for (const [index, timestamps] of BATCHES.entries()) {
    const records = timestamps.map((timestamp) => ({
      timestamp,
      key: Buffer.from(`${offset++}`),
      value: null,
    }))
    await fixture.cluster.done(produce((await fixture.leader()).client, 't', encodeBatch({ records })))
    if (index + 1 !== archivedCount) continue
    await fixture.alter(TIERED)
    await fixture.untilArchived()
    await fixture.alter({ 'local.retention.bytes': '-2', 'segment.ms': '1000000' })
  }
  return fixture
}

function firstLargest(isPresent: (offset: number) => boolean): number {
  const remaining = TIMESTAMPS.map((timestamp, offset) => (isPresent(offset) ? timestamp : -1))
  return Math.max(...remaining) < 0 ? -1 : remaining.indexOf(Math.max(...remaining))
}

describe.each(LAYOUTS)('E13: ListOffsets for the largest timestamp in %s', (_, configs, archivedCount) => {
  it('ignores the records that DeleteRecords has removed', async () => {
    const fixture = await startWith(configs, archivedCount)
    for (let start = 0; start <= TIMESTAMPS.length; start++) {
      expect(await fixture.deleteRecords(start)).toBe(start)
      const expected = firstLargest((offset) => offset >= start)
      expect(await fixture.offset(OFFSETS.maxTimestamp), `from ${start}`).toBe(expected)
    }
  })

  it('ignores erased records', async () => {
    const fixture = await startWith(configs, archivedCount)
    const erased: number[] = []
    for (const offsets of [[1], [5, 3], [7, 8, 9], [10, 11], [0, 2, 4, 6, 12, 13]]) {
      await untilErased(fixture, await requestErasure(fixture, offsets.map(String)))
      erased.push(...offsets)
      const expected = firstLargest((offset) => !erased.includes(offset))
      expect(await fixture.offset(OFFSETS.maxTimestamp), `without ${erased}`).toBe(expected)
    }
  })
})
