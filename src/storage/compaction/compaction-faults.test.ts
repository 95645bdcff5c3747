import { describe, expect, it } from 'vitest'
import {
  fill,
  flush,
  kept,
  lastOfKeys,
  NOW_MS,
  type Opened,
  openCompacted,
} from '../../../test/support/compacted-log.ts'
import {
  appendKeyed,
  appendMarker,
  compact,
  readCommitted,
  type SeenRecord,
  type Writer,
} from '../../../test/support/compaction.ts'
import { settled } from '../../../test/support/turns.ts'
import type { DiskFault, DiskOperationKind } from '../files/memory-file-system.ts'
import { StorageError } from '../files/storage-error.ts'

/** The kinds of operations that a fault meets; `io` meets all, and `no-space` is `io` where nothing is written. */
const MET = { io: null, 'no-space': 'write', short: 'write' } as const

/** A log that has something of everything to compact. */
async function uncompacted(): Promise<Opened> {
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

/** Compacts a log, of which operation `failing` fails. Returns the kinds of the operations that there were. */
async function compactUntil(opened: Opened, failing: number, fault: DiskFault): Promise<DiskOperationKind[]> {
  const { log, producers, fileSystem } = opened
  const kinds: DiskOperationKind[] = []
  fileSystem.onOperation = ({ kind }) => (kinds.push(kind) === failing + 1 ? fault : null)
  try {
    await compact(log, producers, kept(opened))
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
  }
  fileSystem.onOperation = null
  return kinds
}

/** Expects that a log which is opened again, twice, says the same as before, and can be compacted. */
async function expectSame(
  before: readonly SeenRecord[],
  { log, fileSystem }: Opened,
  ending: 'crash' | 'kill',
): Promise<void> {
  const all = new Map(before.map((record) => [record.offset, record]))
  let next = fileSystem[ending]()
  for (let start = 0; start < 2; start++) {
    const again = await openCompacted(next)
    expect(again.log.damage).toBeNull()
    expect(again.log.endOffset).toBe(log.endOffset)
    const found = await readCommitted(again.log, 300)
    const offsets = new Set(found.map(({ offset }) => offset))
    expect(lastOfKeys(before).filter(({ offset }) => !offsets.has(offset))).toEqual([])
    expect(found).toEqual(found.map(({ offset }) => all.get(offset)))
    // What was interrupted can be done.
    await compact(again.log, again.producers, kept(again))
    expect(lastOfKeys(await readCommitted(again.log))).toEqual(lastOfKeys(before))
    next = again.fileSystem[ending]()
  }
}

describe('whatever operation of a compaction fails', () => {
  for (const fault of ['io', 'no-space', 'short'] as const) {
    for (const ending of ['crash', 'kill'] as const) {
      it(`the log says the same as before, or as after: ${fault}, then ${ending}`, async () => {
        const attempt = async (failing: number): Promise<DiskOperationKind[]> => {
          const opened = await uncompacted()
          const before = await readCommitted(opened.log)
          const kinds = await compactUntil(opened, failing, fault)
          await expectSame(before, opened, ending)
          return kinds
        }
        const kinds = await attempt(Number.POSITIVE_INFINITY)
        expect(kinds.length).toBeGreaterThan(20)
        for (const [failing, kind] of kinds.entries())
          if (MET[fault] === null || MET[fault] === kind) expect((await attempt(failing))[failing]).toBe(kind)
      })
    }
  }
})

describe('a compaction that removes an abort marker, fails and is repeated', () => {
  /** The marker is due for removal, and a committed transaction of the same producer follows it. */
  async function withExpiredMarker(): Promise<Opened> {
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
      if (pass < 2) await compact(log, producers, { ...kept(opened), nowMs: NOW_MS - 60_000 })
    }
    await settled()
    return opened
  }

  it('hides no committed record after a restart', async () => {
    const kinds = await compactUntil(await withExpiredMarker(), Number.POSITIVE_INFINITY, 'no-descriptors')
    for (const [failing, kind] of kinds.entries()) {
      if (kind !== 'open') continue
      const opened = await withExpiredMarker()
      await compactUntil(opened, failing, 'no-descriptors')
      await compact(opened.log, opened.producers, kept(opened))
      expect(opened.log.abortedBetween(0, opened.log.endOffset)).toEqual([])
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
  // The index of the first two segments is merged, but they are never swapped. Later runs group them differently.
  await log.batches.aborted.merge(0, log.batches.segments.list[2]!.baseOffset, [])
  for (let pass = 0; pass < 3; pass++) {
    await compact(log, producers, { ...kept(opened), nowMs: NOW_MS + pass * 60_000 })
    fill(opened, 8, 1)
    await flush(opened)
  }
  expect(log.abortedBetween(0, log.endOffset)).toEqual([])
  await opened.directory.close()
  const records = await readCommitted((await openCompacted(fileSystem)).log)
  expect(records[1]).toMatchObject({ value: 'committed' })
})
