import { expect, test } from 'vitest'
import { fill, flush, kept, NOW_MS, type Opened, openCompacted } from '../../../test/support/compacted-log.ts'
import { appendKeyed, appendMarker, compact, readCommitted } from '../../../test/support/compaction.ts'
import { advanceUntilSettled } from '../../../test/support/turns.ts'
import { SegmentMend } from '../recovery/segment-mend.ts'
import { readForRepair } from './repair-source.ts'

/** A replica whose first segment has an aborted record and a value that a later tombstone deletes. */
async function replica(): Promise<Opened> {
  const opened = await openCompacted()
  const { log, producers } = opened
  const writer = { producerId: 9, sequence: 0, isTransactional: true }
  appendKeyed(log, producers, [{ key: 'a', value: 'aborted' }], { writer })
  appendKeyed(log, producers, [{ key: 'd', value: 'deleted' }])
  fill(opened, 6)
  appendMarker(log, producers, writer, false)
  appendKeyed(log, producers, [{ key: 'd', value: null }])
  fill(opened, 10)
  await flush(opened)
  return opened
}

async function purge(opened: Opened): Promise<void> {
  for (const laterMs of [0, 5000]) {
    fill(opened, 10)
    await flush(opened)
    await compact(opened.log, opened.producers, { ...kept(opened), nowMs: NOW_MS + laterMs })
  }
}

function mendFirstSegment({ log, environment }: Opened, source: Opened): Promise<string> {
  const sources = [(from: number, to: number) => readForRepair(source.log, from, to, 200)]
  const options = { sources, isCompacted: true, isStopped: () => false }
  return advanceUntilSettled(environment, new SegmentMend(log, log.batches.segments.list[0]!, options).run())
}

test('a segment from a less compacted replica brings back no aborted record and no deleted key', async () => {
  const [target, source] = [await replica(), await replica()]
  await compact(target.log, target.producers, kept(target))
  expect(await mendFirstSegment(target, source)).toBe('whole')
  const bytes = target.fileSystem.peek('/data/t-0/00000000000000000000.log')
  expect([bytes.includes('aborted'), bytes.includes('deleted')]).toEqual([false, true])
  const restarted = await openCompacted(target.fileSystem.crash())
  await purge(restarted)
  expect((await readCommitted(restarted.log)).filter(({ key }) => key === 'a' || key === 'd')).toEqual([])
})

test.each(['source', 'target'] as const)(
  'no segment is replaced after the %s has purged a tombstone',
  async (which) => {
    const replicas = { source: await replica(), target: await replica() }
    await purge(replicas[which])
    expect(await mendFirstSegment(replicas.target, replicas.source)).toBe('unavailable')
  },
)
