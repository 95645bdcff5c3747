import { describe, expect, it } from 'vitest'
import {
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
import { baseOffsets, openDirectory, readBytes } from '../../../test/support/fixtures/storage.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { createProducerHooks } from '../../broker/partition/producer-state-log-hooks.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { replaceFileAtomically } from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { checkLog } from '../inspection/log-check.ts'
import { applyRepair, collectRepairs } from '../inspection/log-repair.ts'
import { planLossyRepairs } from '../inspection/lossy-repair.ts'
import type { Log } from '../log/log.ts'

const DIRECTORY = '/data/t-0'
const CONFIG = { segmentBytesMax: 1200, indexIntervalBytes: 100, hasDeletePolicy: false }
const TRANSACTIONS = 24

/** Writes several segments of transactions, two thirds of them aborted, and stops the broker. */
async function writeAndStop(stopMode: 'close' | 'kill', isCompacted = false): Promise<MemoryFileSystem> {
  const opened = await openCompacted(new MemoryFileSystem(), CONFIG)
  const { log, producers, directory } = opened
  const writer = { producerId: 7, sequence: 0, isTransactional: true }
  for (let index = 0; index < TRANSACTIONS; index++) {
    const record = {
      key: `k${index}`,
      value: 'x'.repeat(index % 3 === 0 ? 300 : 10),
      timestamp: NOW_MS + 10 * index,
    }
    appendKeyed(log, producers, [record], { writer })
    appendMarker(log, producers, writer, index % 3 === 0)
  }
  await flush(opened)
  if (isCompacted) await compact(log, producers, persistProgress(opened))
  await directory.checkpoint()
  directory.journal.writeClaims()
  await directory.journal.durable(directory.journal.lastLsn)
  if (stopMode === 'close') await directory.close()
  return opened.fileSystem.kill()
}

async function reopen(disk: MemoryFileSystem): Promise<Log> {
  const directory = await openDirectory(disk, { config: CONFIG, hooksOf: () => createProducerHooks().hooks })
  return directory.get('t', 0)!
}

/** Everything that clients, retention and compaction get from a log. */
async function observableState(log: Log): Promise<unknown> {
  const retained = log.batches.segments.retentionInfo()
  const lookups: unknown[] = []
  for (let offset = log.endOffset - 1; offset >= 0; offset--) {
    lookups.push(baseOffsets((await readBytes(log, offset, 1)).bytes))
    lookups.push(await log.offsetForTimestamp(NOW_MS + 5 * offset, log.endOffset))
  }
  const records = await readCommitted(log)
  return { retained, lookups, records, epoch: log.endOffsetForEpoch(1), cleanedEnd: log.cleanedEnd }
}

async function pathsOf(disk: MemoryFileSystem, suffix: string): Promise<string[]> {
  const paths = [
    ...(await disk.list('/data')).map((name) => `/data/${name}`),
    ...(await disk.list(DIRECTORY)).map((name) => `${DIRECTORY}/${name}`),
  ]
  return paths.filter((path) => path.endsWith(suffix))
}

function overwrite(disk: MemoryFileSystem, path: string, bytes: Buffer): Promise<void> {
  const slash = path.lastIndexOf('/')
  return replaceFileAtomically(disk, path.slice(0, slash), path.slice(slash + 1), Buffer.from(bytes))
}

async function findingsOf(disk: MemoryFileSystem) {
  const { findings } = await checkLog(disk, '/data', { shouldDecodeRecords: false })
  return findings.filter(({ kind }) => kind !== 'note')
}

type Damage = (disk: MemoryFileSystem, path: string, entryBytes: number) => Promise<void>

const DAMAGES: Readonly<Record<string, Damage>> = {
  lost: (disk, path) => disk.unlink(path),
  truncated: (disk, path, entryBytes) => overwrite(disk, path, disk.peek(path).subarray(0, -entryBytes)),
  'one bit flipped': async (disk, path, entryBytes) => {
    // In the last entry, the low byte of a producer id, position or timestamp: the entry stays well-formed.
    const at = disk.peek(path).length - entryBytes + Math.min(entryBytes - 1, entryBytes === 34 ? 9 : 7)
    disk.poke(path, at, Buffer.from([disk.peek(path)[at]! ^ 2]))
  },
  "replaced with another segment's file": async (disk, path) => {
    const paths = await pathsOf(disk, path.slice(path.lastIndexOf('.')))
    await overwrite(disk, path, disk.peek(paths.find((other) => !disk.peek(other).equals(disk.peek(path)))!))
  },
}

describe('a damaged derived file does not change what a log serves', () => {
  const kinds: readonly (readonly [suffix: string, entryBytes: number, isCompacted: boolean])[] = [
    ['.txnindex', 34, false],
    ['.index', 8, false],
    ['.timeindex', 12, false],
    ['.snapshot', 46, false],
    ['-checkpoint', 2, true],
  ]
  for (const stopMode of ['close', 'kill'] as const)
    it.each(kinds)(`%s, after a ${stopMode}`, async (suffix, entryBytes, isCompacted) => {
      const intact = await writeAndStop(stopMode, isCompacted)
      const expected = await observableState(await reopen(await copyOf(intact)))
      const matchingPaths = await pathsOf(intact, suffix)
      const paths = isCompacted ? matchingPaths : [matchingPaths[1]!, matchingPaths.at(-1)!]
      for (const [name, damage] of Object.entries(DAMAGES).slice(0, suffix.endsWith('index') ? 4 : 3))
        for (const path of paths) {
          const disk = await copyOf(intact)
          await damage(disk, path, entryBytes)
          expect(await observableState(await reopen(disk)), `${path}: ${name}`).toEqual(expected)
        }
    })

  it.each(Object.keys(DAMAGES))(
    'log check reports a .txnindex until it is rebuilt or repaired: %s',
    async (name) => {
      const disk = await writeAndStop('close')
      const expected = await observableState(await reopen(await copyOf(disk)))
      const path = (await pathsOf(disk, '.txnindex'))[1]!
      await DAMAGES[name]!(disk, path, 34)
      const findings = await findingsOf(disk)
      expect(findings).toMatchObject([{ kind: 'stale', path }])
      const repaired = await copyOf(disk)
      for (const remedy of collectRepairs(findings)) await applyRepair(repaired, remedy)
      await reopen(disk)
      expect([await findingsOf(disk), await findingsOf(repaired)]).toEqual([[], []])
      expect(await observableState(await reopen(repaired))).toEqual(expected)
    },
  )

  it('startup reads no file of an intact closed segment, except its .txnindex', async () => {
    const disk = await writeAndStop('close')
    const opened: string[] = []
    disk.onOperation = ({ kind, path }) => {
      if (kind === 'open' && path.startsWith(`${DIRECTORY}/${'0'.repeat(20)}`))
        opened.push(path.slice(path.indexOf('.')))
      return null
    }
    await reopen(disk)
    expect(new Set(opened)).toEqual(new Set(['.txnindex']))
  })
})

describe.each([false, true])('a gap between segments (compacted: %s)', (isCompacted) => {
  const losses: Readonly<Record<string, (disk: MemoryFileSystem, path: string) => Promise<void>>> = {
    'a lost segment': (disk, path) => disk.unlink(path),
    'a segment truncated at a batch boundary': (disk, path) =>
      overwrite(disk, path, disk.peek(path).subarray(0, batchBytes(disk.peek(path), 0))),
  }
  for (const stopMode of ['close', 'kill'] as const)
    it.each(Object.keys(losses))(
      `is an error until the loss is accepted: %s, after a ${stopMode}`,
      async (name) => {
        let disk = await writeAndStop(stopMode, isCompacted)
        const before = await readCommitted(await reopen(await copyOf(disk)))
        const [, path, next] = await pathsOf(disk, '.log')
        const endOffset = Number(next!.slice(-24, -4))
        await losses[name]!(disk, path!)
        expect((await findingsOf(disk)).filter(({ kind }) => kind === 'damaged')).toMatchObject([
          { path: next },
        ])
        let from = -1
        for (let start = 1; start <= 2; start++) {
          const log = await reopen(disk)
          from = log.corruptRanges.readableEndOffset(0)
          expect(log.corruptRanges.overlapping(0, log.endOffset)).toEqual([{ baseOffset: from, endOffset }])
          await expect(readBytes(log, from)).rejects.toMatchObject({ kind: 'corrupt' })
          await expect(log.forEachBatchFrom(0, () => {})).rejects.toMatchObject({ kind: 'corrupt' })
          disk = disk.kill()
        }
        for (const loss of await planLossyRepairs(disk, DIRECTORY)) await loss.accept()
        // Skip the first transaction after the gap: consumers can mistake it for part of one whose marker was
        // lost.
        const after = (await readCommitted(await reopen(disk))).filter(({ offset }) => offset !== endOffset)
        expect(after).toEqual(before.filter(({ offset }) => offset < from || offset > endOffset))
      },
    )
})

it("a gap that Kafka's cleaner left between segments is not damage in an imported log", async () => {
  let disk = await writeAndStop('close', true)
  await disk.unlink((await pathsOf(disk, '.log'))[1]!)
  for (const path of await pathsOf(disk, '')) if (path.startsWith('/data/raft.')) await disk.unlink(path)
  for (let start = 1; start <= 2; start++) {
    const log = await reopen(disk)
    expect([log.damage, log.corruptRanges.count, (await readCommitted(log)).length]).toEqual([null, 0, 7])
    disk = disk.kill()
  }
})

it('a lost segment does not stop retention', async () => {
  const config = { segmentBytesMax: 400, hasDeletePolicy: true, retentionMs: 1000 }
  const opened = await openCompacted(new MemoryFileSystem(), config)
  fill(opened, 20)
  await opened.directory.close()
  const disk = opened.fileSystem.kill()
  await disk.unlink((await pathsOf(disk, '.log'))[1]!)
  const { log } = await openCompacted(disk, config)
  await log.applyRetention(NOW_MS + 2000)
  expect([log.startOffset, log.corruptRanges.count]).toEqual([20, 0])
})

it('compaction waits while a .txnindex that was lost with its segment cannot be rebuilt', async () => {
  const disk = await writeAndStop('close')
  const path = (await pathsOf(disk, '.log'))[2]!
  for (const suffix of ['.log', '.txnindex']) await disk.unlink(path.replace('.log', suffix))
  await (await openCompacted(disk, CONFIG)).directory.close()
  const { log, producers } = await openCompacted(disk.kill(), CONFIG)
  expect([log.damage, log.batches.transactionIndex.incompleteEnd > 0]).toEqual([null, true])
  expect(await compact(log, producers)).toBe(null)
})

it.each(['.txnindex', 'raft.'])(
  'a transaction whose marker was purged stays closed if %s is lost',
  async (lost) => {
    const opened = await openCompacted(new MemoryFileSystem(), CONFIG)
    const { log, producers, directory } = opened
    const expired = { producerId: 7, sequence: 0, isTransactional: true }
    const active = { ...expired, producerId: 8 }
    // The large records keep the segments apart. The snapshot of the second segment lists an open
    // transaction.
    appendKeyed(log, producers, [{ key: 'first', value: 'x'.repeat(700) }])
    appendKeyed(log, producers, [{ key: 'a', value: 'x' }], { writer: expired })
    appendKeyed(log, producers, [{ key: 'last', value: 'x' }])
    appendKeyed(log, producers, [{ key: 'second', value: 'x'.repeat(700) }])
    appendMarker(log, producers, expired, true)
    producers.expire(NOW_MS + 2000, 1000)
    appendKeyed(log, producers, [{ key: 'b', value: 'x' }], { writer: active })
    appendMarker(log, producers, active, false)
    for (let pass = 0; pass < 6; pass++) {
      appendKeyed(log, producers, [{ key: 'a', value: 'x'.repeat(700) }])
      await flush(opened)
      await compact(log, producers, { ...persistProgress(opened), nowMs: NOW_MS + 2000 * pass })
    }
    expect(log.batches.purgedEnd).toBe(5)
    await directory.close()
    const disk = opened.fileSystem.kill()
    for (const path of await pathsOf(disk, '')) if (path.includes(lost)) await disk.unlink(path)
    const restored = await openCompacted(disk, CONFIG)
    expect(restored.producers.firstUnstableOffset(restored.log.endOffset)).toBe(null)
  },
)

it('a journal that was truncated after a clean shutdown is rejected', async () => {
  const disk = await writeAndStop('close')
  await overwrite(disk, '/data/raft.journal', Buffer.alloc(0))
  await expect(reopen(disk)).rejects.toThrow('the journal is truncated or outdated')
})

it('a journal that was truncated after a crash is rejected', async () => {
  const opened = await openCompacted()
  const { fileSystem, environment, directory } = opened
  const { byteLength } = directory.journal
  fill(opened, 3)
  await flush(opened)
  directory.journal.writeClaims()
  await directory.journal.durable(directory.journal.lastLsn)
  const endMs = environment.monotonicMs() + 1000
  await until(() => environment.monotonicMs() >= endMs, { environment })
  const disk = fileSystem.kill()
  await overwrite(disk, '/data/raft.journal', disk.peek('/data/raft.journal').subarray(0, byteLength))
  await expect(reopen(disk)).rejects.toThrow('the journal is truncated or outdated')
})

it('an import rebuilds a lost .txnindex, so that aborted records stay hidden', async () => {
  const expected = await readCommitted(await reopen(await writeAndStop('close')))
  const disk = await writeAndStop('close')
  for (const path of await pathsOf(disk, '')) if (/raft\.|\.txnindex/.test(path)) await disk.unlink(path)
  expect(await readCommitted(await reopen(disk))).toEqual(expected)
})

async function copyOf(disk: MemoryFileSystem): Promise<MemoryFileSystem> {
  const copy = new MemoryFileSystem()
  for (const path of await pathsOf(disk, '')) if (path !== DIRECTORY) copy.poke(path, 0, disk.peek(path))
  return copy
}
