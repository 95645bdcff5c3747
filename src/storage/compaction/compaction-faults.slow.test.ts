import { describe, expect, it } from 'vitest'
import {
  type CompactedLog,
  fill,
  flush,
  latestPerKey,
  NOW_MS,
  openCompacted,
  persistProgress,
} from '../../../test/support/fixtures/compacted-log.ts'
import {
  appendKeyed,
  appendMarker,
  compact,
  readCommitted,
  type SeenRecord,
  type Writer,
} from '../../../test/support/fixtures/compaction.ts'
import { IS_FULL_SIZE } from '../../../test/support/runtime/test-size.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import type { DiskFault, DiskOperationKind } from '../files/memory-file-system.ts'
import { StorageError } from '../files/storage-error.ts'

/**
 * The kind of operation into which each fault is injected, or null for all. Outside writes, `no-space` acts
 * like `io`.
 */
const AFFECTED_OPERATION = { io: null, 'no-space': 'write', short: 'write' } as const

/** Opens a log with duplicate keys and an aborted transaction. */
async function openDirtyLog(): Promise<CompactedLog> {
  const opened = await openCompacted()
  const { log, producers } = opened
  const writer: Writer = { producerId: 9, sequence: 0, isTransactional: true }
  fill(opened, 10)
  appendKeyed(log, producers, [{ key: 'a', value: 'aborted' }], { writer })
  appendMarker(log, producers, writer, false)
  fill(opened, 30)
  await flush(opened)
  await settled()
  return opened
}

/**
 * Runs a compaction in which disk operation number `faultIndex` fails. Returns the kinds of all attempted
 * operations.
 */
async function compactWithFault(
  opened: CompactedLog,
  faultIndex: number,
  fault: DiskFault,
): Promise<DiskOperationKind[]> {
  const { log, producers, fileSystem } = opened
  const kinds: DiskOperationKind[] = []
  fileSystem.onOperation = ({ kind }) => (kinds.push(kind) === faultIndex + 1 ? fault : null)
  try {
    await compact(log, producers, persistProgress(opened))
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
  }
  fileSystem.onOperation = null
  return kinds
}

/** Restarts twice. Checks each time that the log has the latest record of every key and can be compacted. */
async function expectRecoverable(
  before: readonly SeenRecord[],
  { log, fileSystem }: CompactedLog,
  stopMode: 'crash' | 'kill',
): Promise<void> {
  const byOffset = new Map(before.map((record) => [record.offset, record]))
  let next = fileSystem[stopMode]()
  for (let start = 0; start < 2; start++) {
    const restarted = await openCompacted(next)
    expect(restarted.log.damage).toBeNull()
    expect(restarted.log.endOffset).toBe(log.endOffset)
    const found = await readCommitted(restarted.log, 300)
    const offsets = new Set(found.map(({ offset }) => offset))
    expect(latestPerKey(before).filter(({ offset }) => !offsets.has(offset))).toEqual([])
    expect(found).toEqual(found.map(({ offset }) => byOffset.get(offset)))
    // The interrupted compaction can be repeated.
    await compact(restarted.log, restarted.producers, persistProgress(restarted))
    expect(latestPerKey(await readCommitted(restarted.log))).toEqual(latestPerKey(before))
    next = restarted.fileSystem[stopMode]()
  }
}

describe('compaction with a fault injected into each disk operation', () => {
  for (const fault of ['io', 'no-space', 'short'] as const) {
    for (const stopMode of ['crash', 'kill'] as const) {
      it(`preserves the latest record of every key: ${fault}, then ${stopMode}`, async () => {
        const attempt = async (faultIndex: number): Promise<DiskOperationKind[]> => {
          const opened = await openDirtyLog()
          const before = await readCommitted(opened.log)
          const kinds = await compactWithFault(opened, faultIndex, fault)
          await expectRecoverable(before, opened, stopMode)
          return kinds
        }
        const kinds = await attempt(Number.POSITIVE_INFINITY)
        expect(kinds.length).toBeGreaterThan(20)
        // A short run fails each operation with `io` once, and alternates between the stop modes.
        const isSelected = (index: number) => IS_FULL_SIZE || index % 2 === (stopMode === 'crash' ? 0 : 1)
        for (const [faultIndex, kind] of kinds.entries())
          if (
            AFFECTED_OPERATION[fault] === null ? isSelected(faultIndex) : AFFECTED_OPERATION[fault] === kind
          )
            expect((await attempt(faultIndex))[faultIndex]).toBe(kind)
      })
    }
  }
})

describe('a compaction that removes an abort marker, fails and is repeated', () => {
  /**
   * Opens a compacted log in which an abort marker is due for removal, and a committed transaction of the
   * same producer follows it.
   */
  async function withExpiredMarker(): Promise<CompactedLog> {
    const opened = await openCompacted()
    const { log, producers } = opened
    const writer: Writer = { producerId: 9, sequence: 0, isTransactional: true }
    for (const value of ['aborted', 'committed']) {
      appendKeyed(log, producers, [{ key: value, value }], { writer })
      appendMarker(log, producers, writer, value === 'committed')
    }
    for (let pass = 0; pass < 3; pass++) {
      fill(opened, 8, 1)
      await flush(opened)
      if (pass < 2) await compact(log, producers, { ...persistProgress(opened), nowMs: NOW_MS - 60_000 })
    }
    await settled()
    return opened
  }

  it('hides no committed record after a restart', async () => {
    const kinds = await compactWithFault(
      await withExpiredMarker(),
      Number.POSITIVE_INFINITY,
      'no-descriptors',
    )
    for (const [faultIndex, kind] of kinds.entries()) {
      if (kind !== 'open') continue
      const opened = await withExpiredMarker()
      await compactWithFault(opened, faultIndex, 'no-descriptors')
      await compact(opened.log, opened.producers, persistProgress(opened))
      expect(opened.log.abortedTransactionsBetween(0, opened.log.endOffset)).toEqual([])
      await opened.directory.close()
      const { log } = await openCompacted(opened.fileSystem)
      expect((await readCommitted(log))[0]).toMatchObject({ value: 'committed' })
    }
  })
})

it('ignores the index entries that an interrupted compaction copied from a later segment', async () => {
  const opened = await openCompacted()
  const { log, producers, fileSystem } = opened
  const writer: Writer = { producerId: 9, sequence: 0, isTransactional: true }
  appendKeyed(log, producers, [{ key: 'first', value: 'x'.repeat(300) }])
  for (const value of ['aborted', 'committed']) {
    appendKeyed(log, producers, [{ key: value, value }], { writer })
    appendMarker(log, producers, writer, value === 'committed')
  }
  fill(opened, 8, 1)
  await flush(opened)
  await settled()
  // The index of the first two segments is merged, but they are never swapped. Later runs group them
  // differently.
  await log.batches.transactionIndex.merge(0, log.batches.segments.list[2]!.baseOffset, [])
  for (let pass = 0; pass < 3; pass++) {
    await compact(log, producers, { ...persistProgress(opened), nowMs: NOW_MS + pass * 60_000 })
    fill(opened, 8, 1)
    await flush(opened)
  }
  expect(log.abortedTransactionsBetween(0, log.endOffset)).toEqual([])
  await opened.directory.close()
  const records = await readCommitted((await openCompacted(fileSystem)).log)
  expect(records[1]).toMatchObject({ value: 'committed' })
})
