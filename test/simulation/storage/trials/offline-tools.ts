import assert from 'node:assert/strict'
import type { RecordCursor } from '../../../../src/protocol/record-cursor.ts'
import type { DataDirectory } from '../../../../src/storage/directory/data-directory.ts'
import { eraseSegment } from '../../../../src/storage/erasure/erase-records.ts'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { overlayFileSystem } from '../../../../src/storage/inspection/overlay-file-system.ts'
import type { Log } from '../../../../src/storage/log/log.ts'
import { appendFlushed, openDirectory, readAll } from '../../../support/fixtures/storage.ts'
import { OfflineTools } from '../offline-tools.ts'
import { lead, runPowerFailures } from '../power-failures.ts'
import { type Trial, variation } from './fault-scenario.ts'

const CHANGES = new Set(['write', 'truncate', 'rename', 'unlink'])

/** Operations whose intermediate states only a recovery can interpret. Compaction swaps segments as an erasure does. */
const OPERATIONS: Record<string, (log: Log, directory: DataDirectory) => Promise<unknown>> = {
  erasure(log) {
    log.highWatermark = log.endOffset
    const erased = { endOffset: 5, cost: 1, isErased: ({ offset }: RecordCursor) => offset === 4 }
    return eraseSegment(log, 4, erased, {
      bytesPerSecondMax: Number.POSITIVE_INFINITY,
      isStopped: () => false,
    })
  },
  truncation: (log) => log.replica.truncateTo({ ...log.replica.position(), offset: 2 }),
  reset: (log) => log.replica.resetTo(log.marks.last(), 4),
  deletion: (log, directory) => directory.deletePartition(log),
}

async function contentsOf({ logs }: DataDirectory) {
  const contents = new Map<string, unknown>()
  for (const [name, log] of logs) contents.set(name, [log.damage, log.endOffset, await readAll(log)])
  return contents
}

/** Stops the broker before change number `step` of an operation. Resolves to false if the operation has fewer changes. */
async function stopDuring(operation: (typeof OPERATIONS)[string], step: number): Promise<boolean> {
  const first = new MemoryFileSystem()
  const walLimits = { writeRateMin: 0, fileBytes: 65_536 }
  const directory = await openDirectory(first, { walLimits, config: { segmentBytesMax: 300 } })
  const log = await lead(directory, 0)
  const other = await lead(directory, 1)
  for (const each of [...Array(8).fill(log), other, other]) await appendFlushed(each)
  directory.journal.writeClaims()
  let changeCount = 0
  const isStopped = await new Promise<boolean>((resolve, reject) => {
    first.delay = async ({ kind }) => {
      if (CHANGES.has(kind) && changeCount++ >= step) await new Promise(() => resolve(true))
    }
    operation(log, directory).then(() => resolve(false), reject)
  })
  const disk = step % 3 === 2 ? first.crash() : first.kill()
  const tools = new OfflineTools(disk)
  const compare = await tools.inspect()
  const started = await openDirectory(overlayFileSystem(disk))
  await compare(started)
  const expected = await contentsOf(started)
  await tools.repair(step % 2 === 0 && started.logs.has('t-0') ? '/data/t-0' : '/data')
  assert.deepEqual(await contentsOf(await openDirectory(disk.crash())), expected)
  return isStopped
}

/** Compares the offline tools with a start, after crashes in single and in concurrent operations. */
export const offlineTools: Trial = {
  name: 'offline tools',
  async run(random) {
    let count = 1
    for (const [name, operation] of Object.entries(OPERATIONS))
      await variation(name, async () => {
        for (let step = 0; await stopDuring(operation, step); step++) count++
      })
    await variation('power failures', () => runPowerFailures(random, 4, true, true))
    return count
  },
}
