import assert from 'node:assert/strict'
import {
  type DiskFault,
  type DiskOperationKind,
  MemoryFileSystem,
} from '../../../../src/storage/files/memory-file-system.ts'
import { StorageError } from '../../../../src/storage/files/storage-error.ts'
import type { Log } from '../../../../src/storage/log/log.ts'
import { compact, readCommitted } from '../../../support/fixtures/compaction.ts'
import { readBytes } from '../../../support/fixtures/storage.ts'
import { ExpectedState } from '../durability-checker.ts'
import { withTime } from '../workload.ts'
import { type Trial, variation } from './fault-scenario.ts'
import { LogModel } from './log-model.ts'

/** The operations that can fail with ENOSPC or EMFILE without side effects. */
const AFFECTED_OPERATIONS = {
  'no-space': ['write', 'rename'],
  'no-descriptors': ['open', 'sync-directory'],
} as const satisfies { readonly [Fault in DiskFault]?: readonly DiskOperationKind[] }

/** The approximate number of disk operations in one compaction. */
const OPERATIONS = 100

/**
 * Injects resource exhaustion at each step of a compaction, then cuts power during the next compaction. The
 * latest record of each key must survive, and a read from any offset must return data.
 */
export const compactionExhaustion: Trial = {
  name: 'ENOSPC or EMFILE during compaction',
  async run(random) {
    let count = 0
    for (const fault of ['no-space', 'no-descriptors'] as const)
      for (const times of [1, 3])
        for (let failing = 0; ; failing++) {
          const name = `${fault} ${times} times from operation ${failing} on`
          if (!(await variation(name, () => compactWithFault(fault, failing, times, random)))) break
          count++
        }
    return count
  },
}

/** Returns whether the compaction reached operation number `failing`. */
async function compactWithFault(
  fault: keyof typeof AFFECTED_OPERATIONS,
  failing: number,
  times: number,
  random: () => number,
): Promise<boolean> {
  const model = new LogModel()
  const disk = new MemoryFileSystem()
  const run = { fileSystem: disk, environment: model.environment, expected: new ExpectedState() }
  const { directory, log, producers } = await model.openAsLeader(disk)
  await model.write(log, producers, 60)
  const cleanedEndMoved = () => directory.persistCleanedEnds()
  const kinds: readonly DiskOperationKind[] = AFFECTED_OPERATIONS[fault]
  let seen = 0
  disk.onOperation = ({ kind }) => {
    if (!kinds.includes(kind)) return null
    const index = seen++
    return index >= failing && index < failing + times ? fault : null
  }
  await withTime(run, compact(log, producers, { persistCleanedEnd: cleanedEndMoved })).catch(
    (error: unknown) => {
      if (!(error instanceof StorageError) || error.kind !== fault) throw error
    },
  )
  assert.equal(directory.failure, null)
  disk.onOperation = null
  // If the fault hit the journal, it retries its write after a delay.
  await withTime(run, directory.journal.durable(directory.journal.lastLsn))
  await checkKeys(model, log)
  await interrupted(disk, random() * OPERATIONS, () =>
    compact(log, producers, { persistCleanedEnd: cleanedEndMoved }),
  )
  const reopened = await model.openAsLeader(disk.crash())
  await checkKeys(model, reopened.log)
  reopened.log.highWatermark = reopened.log.endOffset
  await compact(reopened.log, reopened.producers)
  assert.equal(reopened.directory.failure, null)
  await checkKeys(model, reopened.log)
  return seen > failing
}

/** Runs `work` until it completes, or freezes it after the given number of disk operations. */
function interrupted(
  disk: MemoryFileSystem,
  operations: number,
  work: () => Promise<unknown>,
): Promise<void> {
  let left = operations
  return new Promise((resolve, reject) => {
    disk.delay = () => {
      if (left-- > 0) return Promise.resolve()
      resolve()
      return new Promise(() => {})
    }
    work().then(() => resolve(), reject)
  })
}

async function checkKeys(model: LogModel, log: Log): Promise<void> {
  for (let offset = log.startOffset; offset < log.endOffset; offset++)
    assert((await readBytes(log, offset)).bytes.length > 0, `a read from offset ${offset} returned nothing`)
  const last = new Map((await readCommitted(log)).map(({ key, offset }) => [key, offset]))
  const end = model.acknowledged.length
  for (let offset = end - 5; offset < end; offset++)
    assert.equal(last.get(`k${offset % 5}`), offset, `the last record of k${offset % 5}`)
}
