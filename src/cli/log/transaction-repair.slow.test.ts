import { expect, test } from 'vitest'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { CONFIG, flush, openCompacted } from '../../../test/support/fixtures/compacted-log.ts'
import {
  appendKeyed,
  appendMarker,
  readCommitted,
  type Writer,
} from '../../../test/support/fixtures/compaction.ts'
import { startTerm } from '../../../test/support/fixtures/storage.ts'
import { batchBaseOffset, batchBytes } from '../../protocol/record-batch.ts'
import type { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { logRepair } from './log-commands.ts'

const DIRECTORY = '/data/t-0'

/**
 * Writes a transactional test log to an in-memory disk. Each space-separated step is one offset: `1:a` writes
 * the value `a` as producer 1, and `1:commit` and `1:abort` write its markers.
 */
async function writeLog(
  steps: string,
  segmentBytesMax = CONFIG.segmentBytesMax,
  voters = ['1'],
): Promise<MemoryFileSystem> {
  const opened = await openCompacted(undefined, { ...CONFIG, segmentBytesMax })
  const { log, producers, directory } = opened
  await directory.journal.durable(startTerm(log, log.replica.hardState.term + 1, voters))
  const writers = new Map<string, Writer>()
  for (const step of steps.split(' ')) {
    const [id, value] = step.split(':') as [string, string]
    const writer = writers.get(id) ?? { producerId: Number(id), sequence: 0, isTransactional: true }
    writers.set(id, writer)
    if (value === 'commit' || value === 'abort') appendMarker(log, producers, writer, value === 'commit')
    else appendKeyed(log, producers, [{ key: 'k'.repeat(40), value }], { writer })
  }
  await flush(opened)
  await directory.close()
  return opened.fileSystem
}

async function filesOf(disk: MemoryFileSystem, suffix: string): Promise<string[]> {
  return (await disk.list(DIRECTORY))
    .filter((name) => name.endsWith(suffix))
    .map((name) => `${DIRECTORY}/${name}`)
}

/** Overwrites the batch at `offset` with garbage, starting at byte `from` of the batch. */
async function damage(disk: MemoryFileSystem, offset: number, from = 0): Promise<void> {
  for (const path of await filesOf(disk, '.log')) {
    const bytes = Buffer.from(disk.peek(path))
    for (let at = 0; at + 12 < bytes.length && batchBytes(bytes, at) > 12; at += batchBytes(bytes, at))
      if (batchBaseOffset(bytes, at) === offset)
        disk.poke(path, at + from, Buffer.alloc(batchBytes(bytes, at) - from, 0xee))
  }
}

async function repair(disk: MemoryFileSystem, options: object = { acceptLoss: true }): Promise<string> {
  const io = new FakeIo()
  expect(await logRepair({ io, json: false, fileSystem: disk }, DIRECTORY, { ...options, yes: true })).toBe(0)
  return io.outText
}

/**
 * Returns the test log's committed record values, concatenated. Asserts that a replay without snapshots gives
 * the same values, and that no transaction is open.
 */
async function committedValues(disk: MemoryFileSystem): Promise<string> {
  const results = []
  for (const isReplayed of [false, true]) {
    if (isReplayed) for (const path of await filesOf(disk, '.snapshot')) await disk.unlink(path)
    const { log, producers, directory } = await openCompacted(disk)
    expect([log.damage, producers.firstUnstableOffset(log.endOffset)]).toEqual([null, null])
    results.push((await readCommitted(log)).map(({ value }) => value).join(''))
    await directory.close()
  }
  expect(results[1]).toBe(results[0])
  return results[0]!
}

const MIXED = '1:a 2:b 3:c 1:abort 2:commit 3:d 1:e 2:f 1:commit 2:abort 3:commit 1:g 1:h 1:i 1:j 1:commit'

test.each([
  ['an abort marker', 3, 'treated as aborted: 1 record of producer 1 at offsets 0 to 0'],
  ['a commit marker', 4, 'treated as committed: 1 record of producer 2 at offsets 1 to 1'],
])('--accept-loss keeps the outcomes that snapshots and indexes prove: %s', async (_name, offset, line) => {
  const disk = await writeLog(MIXED)
  await damage(disk, offset)
  expect(await repair(disk)).toContain(line)
  expect(await committedValues(disk)).toBe('bcdeghij')
})

test.each(['none', '.txnindex', '.snapshot'])(
  '--accept-loss never exposes aborted records, whichever batch is lost; also lost: %s',
  async (suffix) => {
    for (const [offset, step] of MIXED.split(' ').entries()) {
      const disk = await writeLog(MIXED)
      await damage(disk, offset)
      for (const path of await filesOf(disk, suffix)) await disk.unlink(path)
      const output = await repair(disk)
      const values = await committedValues(disk)
      expect(values).not.toMatch(/[af]/)
      if (!output.includes('is unknown')) expect(values).toBe('bcdeghij'.replace(step.slice(2), ''))
    }
  },
)

test('--accept-loss lists and saves the records whose outcome is unknown', async () => {
  const disk = await writeLog('1:a 1:b 1:abort 1:c 1:commit', 1 << 20)
  await damage(disk, 2)
  expect(await repair(disk)).toContain(
    'treated as aborted: 2 records of producer 1 at offsets 0 to 1 of t [0] (the outcome of the transaction is unknown',
  )
  expect(await filesOf(disk, '.aborted')).toHaveLength(1)
  expect(await committedValues(disk)).toBe('c')
})

test('--accept-loss leaves transactions alone if the damaged batch cannot be a marker', async () => {
  const disk = await writeLog('1:a 1:b 1:c 1:commit', 1 << 20)
  await damage(disk, 1, 70)
  expect(await repair(disk)).not.toContain('treated as')
  expect(await committedValues(disk)).toBe('ac')
})

test('--accept-loss exposes no aborted record after a power failure at any step', async () => {
  for (let step = 0, isComplete = false; !isComplete; step += 13) {
    const disk = await writeLog(MIXED)
    await damage(disk, 3)
    const failing = disk.operationCount + step
    disk.onOperation = ({ index }) => (index >= failing ? 'io' : null)
    await logRepair({ io: new FakeIo(), json: false, fileSystem: disk }, DIRECTORY, {
      acceptLoss: true,
      yes: true,
    }).catch(() => {})
    isComplete = disk.operationCount <= failing
    const after = disk.crash()
    await repair(after)
    expect(await committedValues(after)).toMatch(/^b?c?deghij$/)
  }
})

test('unsafe-recover aborts the transactions whose markers only the lost replicas may have had', async () => {
  const disk = await writeLog('1:a 1:commit 1:b 2:c', 1 << 20, ['1', '2', '3'])
  expect(await repair(disk, { removeOtherReplicas: true })).toContain(
    'treated as aborted: 1 record of producer 1 at offsets 2 to 2',
  )
  expect(await committedValues(disk)).toBe('a')
})
