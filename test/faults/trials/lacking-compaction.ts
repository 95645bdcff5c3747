import assert from 'node:assert/strict'
import {
  type DiskFault,
  type DiskOperationKind,
  MemoryFileSystem,
} from '../../../src/storage/files/memory-file-system.ts'
import { StorageError } from '../../../src/storage/files/storage-error.ts'
import type { Log } from '../../../src/storage/log/log.ts'
import { compact, readCommitted } from '../../support/compaction.ts'
import { readBytes } from '../../support/storage.ts'
import { withTime } from '../life.ts'
import { Promises } from '../promises.ts'
import { Ledger } from './ledger.ts'
import { type Trial, variation } from './trial.ts'

/** The faults of operations that lack room, or a descriptor, before anything is done. */
const LACKING = {
  'no-space': ['write', 'rename'],
  'no-descriptors': ['open', 'sync-directory'],
} as const satisfies { readonly [Fault in DiskFault]?: readonly DiskOperationKind[] }

/** Operations of the disk that such a compaction is. */
const OPERATIONS = 100

/**
 * The trial of compaction with a lack at each step, for a while or until it ends, and the power goes in the middle of the
 * next one: the last record of each key is there, always, and every offset leads to one.
 */
export const lackingCompaction: Trial = {
  name: 'a compaction that lacks room or descriptors',
  async run(random) {
    let count = 0
    for (const fault of ['no-space', 'no-descriptors'] as const)
      for (const times of [1, 3])
        for (let failing = 0; ; failing++) {
          const name = `${fault} ${times} times from operation ${failing} on`
          if (!(await variation(name, () => lacks(fault, failing, times, random)))) break
          count++
        }
    return count
  },
}

/** Resolves to whether there was such an operation. */
async function lacks(
  fault: keyof typeof LACKING,
  failing: number,
  times: number,
  random: () => number,
): Promise<boolean> {
  const ledger = new Ledger()
  const disk = new MemoryFileSystem()
  const life = { fileSystem: disk, environment: ledger.environment, told: new Promises() }
  const { directory, log, producers } = await ledger.lead(disk)
  await ledger.write(log, producers, 60)
  const cleanedEndMoved = () => directory.keepCleanedEnds()
  const kinds: readonly DiskOperationKind[] = LACKING[fault]
  let seen = 0
  disk.onOperation = ({ kind }) => {
    if (!kinds.includes(kind)) return null
    const index = seen++
    return index >= failing && index < failing + times ? fault : null
  }
  await withTime(life, compact(log, producers, { cleanedEndMoved })).catch((error: unknown) => {
    if (!(error instanceof StorageError) || error.fault !== fault) throw error
  })
  assert.equal(directory.failure, null)
  disk.onOperation = null
  // If the fault hit the journal, it retries its write after a delay.
  await withTime(life, directory.journal.durable(directory.journal.lastLsn))
  await checkKeys(ledger, log)
  await interrupted(disk, random() * OPERATIONS, () => compact(log, producers, { cleanedEndMoved }))
  const again = await ledger.lead(disk.crash())
  await checkKeys(ledger, again.log)
  again.log.highWatermark = again.log.endOffset
  await compact(again.log, again.producers)
  assert.equal(again.directory.failure, null)
  await checkKeys(ledger, again.log)
  return seen > failing
}

/** Resolves when the work is done, or has come to so many operations of the disk, and stands still. */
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

async function checkKeys(ledger: Ledger, log: Log): Promise<void> {
  for (let offset = log.startOffset; offset < log.endOffset; offset++)
    assert((await readBytes(log, offset)).bytes.length > 0, `nothing is read from ${offset} on`)
  const last = new Map((await readCommitted(log)).map(({ key, offset }) => [key, offset]))
  const end = ledger.kept.length
  for (let offset = end - 5; offset < end; offset++)
    assert.equal(last.get(`k${offset % 5}`), offset, `the last record of k${offset % 5}`)
}
