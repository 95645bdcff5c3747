import { expect, test } from 'vitest'
import {
  type CompactedLog,
  fill,
  flush,
  NOW_MS,
  openCompacted,
  persistProgress,
} from '../../../test/support/fixtures/compacted-log.ts'
import {
  appendKeyed,
  appendMarker,
  compact,
  readCommitted,
} from '../../../test/support/fixtures/compaction.ts'
import { advanceUntilSettled } from '../../../test/support/runtime/wait.ts'
import { SegmentRepair } from '../recovery/segment-repair.ts'
import { readForRepair } from './read-for-repair.ts'

/** A replica whose first segment has an aborted record and a value that a later tombstone deletes. */
async function openReplica(): Promise<CompactedLog> {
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

async function purge(opened: CompactedLog): Promise<void> {
  for (const laterMs of [0, 5000]) {
    fill(opened, 10)
    await flush(opened)
    await compact(opened.log, opened.producers, { ...persistProgress(opened), nowMs: NOW_MS + laterMs })
  }
}

function repairFirstSegment({ log, environment }: CompactedLog, source: CompactedLog): Promise<string> {
  const sources = [(from: number, to: number) => readForRepair(source.log, from, to, 200)]
  const options = { sources, isCompacted: true, isStopped: () => false }
  return advanceUntilSettled(
    environment,
    new SegmentRepair(log, log.batches.segments.list[0]!, options).run(),
  )
}

test('repair from a less compacted replica does not resurrect aborted records or deleted keys', async () => {
  const target = await openReplica()
  const source = await openReplica()
  await compact(target.log, target.producers, persistProgress(target))
  expect(await repairFirstSegment(target, source)).toBe('repaired')
  const bytes = target.fileSystem.peek('/data/t-0/00000000000000000000.log')
  expect([bytes.includes('aborted'), bytes.includes('deleted')]).toEqual([false, true])
  const restarted = await openCompacted(target.fileSystem.crash())
  await purge(restarted)
  expect((await readCommitted(restarted.log)).filter(({ key }) => key === 'a' || key === 'd')).toEqual([])
})

test.each(['source', 'target'] as const)(
  'no segment is replaced after the %s has purged a tombstone',
  async (side) => {
    const replicas = { source: await openReplica(), target: await openReplica() }
    await purge(replicas[side])
    expect(await repairFirstSegment(replicas.target, replicas.source)).toBe('unavailable')
  },
)
