import assert from 'node:assert/strict'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import {
  appendKeyed,
  appendMarker,
  readCommitted,
  type Writer,
} from '../../../support/fixtures/compaction.ts'
import { nextTurn, settled } from '../../../support/runtime/wait.ts'
import { ExpectedState } from '../durability-checker.ts'
import { withTime } from '../workload.ts'
import { type Trial, variation } from './fault-scenario.ts'
import { LogModel } from './log-model.ts'

const FREE_BYTES = [0, 30, 200, 1000, 3000]
const UNSYNCED_RUNS = 8

/**
 * Checks that shutdown, startup and retention work on a full disk, and that dropped batches leave no producer
 * state.
 */
export const fullDisk: Trial = {
  name: 'shutdown and startup on a full disk',
  async run(random) {
    let count = 0
    for (const freeBytes of FREE_BYTES)
      for (const isFullAtStart of [true, false]) {
        await variation(`${freeBytes} bytes free, ${isFullAtStart ? 'none' : 'some'} at startup`, () =>
          stopAndStart(freeBytes, isFullAtStart),
        )
        count++
      }
    for (const freeBytes of FREE_BYTES) {
      await variation(`retention with ${freeBytes} bytes free`, () => retention(freeBytes, false))
      count++
    }
    await variation('retention with no space for a new segment', () => retention(0, true))
    for (let run = 0; run < UNSYNCED_RUNS; run++)
      await variation(`unsynced writes ${run}`, () => unsyncedWrites(random))
    return count + 1 + UNSYNCED_RUNS
  },
}

async function stopAndStart(freeBytes: number, isFullAtStart: boolean): Promise<void> {
  const model = new LogModel()
  const disk = new MemoryFileSystem()
  const run = { fileSystem: disk, environment: model.environment, expected: new ExpectedState() }
  const first = await model.openAsLeader(disk)
  const transaction: Writer = { producerId: 9, sequence: 0, isTransactional: true }
  await model.write(first.log, first.producers, 30)
  model.acknowledged.push(appendTransactional(first, transaction))
  await first.log.flushAll()
  disk.capacityBytes = disk.usedBytes() + freeBytes
  const sequence = model.writer.sequence
  const lost = model.append(first.log, first.producers, 1, 4000)
  if (first.log.appendRejection() === null) appendMarker(first.log, first.producers, transaction, false)
  await settled()
  await withTime(run, first.directory.close())
  // A clean shutdown must survive a power loss.
  const next = disk.crash()
  if (!isFullAtStart) next.capacityBytes = Number.POSITIVE_INFINITY
  const reopened = await withTime(run, model.open(next))
  const { log, producers } = reopened
  assert(log !== undefined && log.damage === null, 'the log is missing or corrupt')
  await model.checkReads(log, false)
  await model.checkTimes(log)
  const wasWritten = log.endOffset > model.acknowledged.length
  const result = producers.check(lost[0]!, 0)
  assert(
    wasWritten || result.kind === 'ok',
    `sequence ${sequence} was dropped, but its retry is classified as ${result.kind}`,
  )
  const values = await readCommitted(log)
  const isHeldBack = producers.firstUnstableOffset(log.endOffset) !== null
  const isVisible = values.some(({ value }) => value === 'of a transaction')
  assert(isHeldBack || !isVisible, 'a record of an uncommitted transaction is visible')
}

function appendTransactional(
  { log, producers }: Awaited<ReturnType<LogModel['openAsLeader']>>,
  writer: Writer,
): Buffer {
  const record = { key: 'k', value: 'of a transaction', timestamp: 1_700_000_000_000 + log.endOffset * 10 }
  return appendKeyed(log, producers, [record], { writer })
}

/**
 * Fills the disk while writes are unsynced. Shutdown must sync them, so that a later power loss corrupts
 * nothing.
 */
async function unsyncedWrites(random: () => number): Promise<void> {
  const model = new LogModel({ config: { segmentBytesMax: 1 << 20 } })
  const disk = new MemoryFileSystem()
  const run = { fileSystem: disk, environment: model.environment, expected: new ExpectedState() }
  const { directory, log, producers } = await model.openAsLeader(disk)
  await model.write(log, producers, 1)
  const blockedSyncs: (() => void)[] = []
  disk.delay = ({ kind }) =>
    kind === 'sync' ? new Promise((resolve) => blockedSyncs.push(resolve)) : Promise.resolve()
  for (const valueBytes of [10, 70_000, 70_000]) {
    model.append(log, producers, 1, valueBytes)
    await settled()
    if (valueBytes > 10) disk.capacityBytes = disk.usedBytes() + 50
  }
  disk.delay = () => Promise.resolve()
  for (const resume of blockedSyncs) resume()
  await settled()
  assert(log.writtenEndOffset > log.durableEndOffset, 'expected unsynced writes')
  await withTime(run, directory.close())
  const reopened = await model.open(disk.crash(random))
  assert(reopened.log !== undefined && reopened.log.damage === null, 'the log is missing or corrupt')
}

/** Checks that retention frees disk space without needing any, even if all records have expired. */
async function retention(freeBytes: number, isWithoutFiles: boolean): Promise<void> {
  const model = new LogModel({ config: { retentionMs: 1000, hasDeletePolicy: true } })
  const disk = new MemoryFileSystem()
  const run = { fileSystem: disk, environment: model.environment, expected: new ExpectedState() }
  const { log, producers, directory } = await model.openAsLeader(disk)
  await model.write(log, producers, 60)
  disk.capacityBytes = disk.usedBytes() + freeBytes
  const before = disk.usedBytes()
  if (isWithoutFiles)
    disk.onOperation = ({ kind, path }) => (kind === 'open' && path.endsWith('060.log') ? 'no-space' : null)
  await withTime(run, log.applyRetention(1_700_000_000_000 + 3_600_000))
  for (let turn = 0; turn < 50; turn++) {
    await nextTurn()
    model.environment.advance(10)
  }
  assert(disk.usedBytes() < before - 3000, 'retention freed too little disk space')
  await withTime(run, directory.close())
}
