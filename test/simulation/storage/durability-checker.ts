import assert from 'node:assert/strict'
import type { ManualEnvironment } from '../../../src/base/environment.ts'
import type { DataDirectory } from '../../../src/storage/directory/data-directory.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import type { KeyStreamMonitor } from '../../support/fakes/key-stream-monitor.ts'
import { openDirectory, readAll } from '../../support/fixtures/storage.ts'

/** Small limits, so that a short workload rolls segments, writes index entries and triggers retention. */
export const CONFIG = {
  segmentBytesMax: 600,
  indexIntervalBytes: 100,
  retentionBytes: 1500,
  fileDeleteDelayMs: 10,
}

/** The bounds for the recovered state: at least what was acknowledged, and at most what was requested. */
export class ExpectedState {
  /** The batch most recently appended at each offset. */
  readonly batches = new Map<number, Buffer>()
  endMin = 0
  startMin = 0
  /** The highest requested log start offset. */
  startMax = 0
  termMin = 0
  isCreated = false
  secondPartition: 'none' | 'maybe' | 'exists' | 'deleted' = 'none'
}

/** The disk, clock and expected state of one workload run. */
export interface StorageRun {
  readonly fileSystem: MemoryFileSystem
  readonly environment: ManualEnvironment
  readonly expected: ExpectedState
  /** Set if the segments are encrypted. */
  readonly keyStreams?: KeyStreamMonitor | undefined
}

/**
 * Recovers the data directory after a run.
 * @throws AssertionError if acknowledged data is missing or unexpected data is present.
 */
export async function checkDurability(run: StorageRun, fileSystem: MemoryFileSystem): Promise<DataDirectory> {
  const { expected, environment, keyStreams } = run
  const directory = await openDirectory(keyStreams?.encrypt(fileSystem) ?? fileSystem, {
    environment,
    config: CONFIG,
  })
  keyStreams?.check()
  assert.equal(directory.failure, null)
  const log = directory.get('t', 0)
  if (expected.isCreated) assert(log !== undefined, 'the partition is missing')
  const second = directory.get('u', 0)
  if (expected.secondPartition === 'exists') assert(second !== undefined, 'the second partition is missing')
  if (expected.secondPartition === 'deleted' || expected.secondPartition === 'none')
    assert(second === undefined, 'the second partition should not exist')
  if (log === undefined) return directory
  assert.equal(log.damage, null)
  assert(
    log.endOffset >= expected.endMin,
    `end offset ${log.endOffset} is below the durable offset ${expected.endMin}`,
  )
  assert(
    log.replica.hardState.term >= expected.termMin,
    `term ${log.replica.hardState.term} is below the durable term ${expected.termMin}`,
  )
  const starts = `${expected.startMin} to ${expected.startMax}`
  assert(
    log.startOffset >= expected.startMin && log.startOffset <= expected.startMax,
    `the start offset is outside ${starts}`,
  )
  const expectedBatches: Buffer[] = []
  for (let offset = log.startOffset; offset < log.endOffset; offset++) {
    const batch = expected.batches.get(offset)
    assert(batch !== undefined, `offset ${offset} was never appended`)
    expectedBatches.push(batch)
  }
  assert(
    (await readAll(log, 300)).equals(Buffer.concat(expectedBatches)),
    'the log content differs from the appended batches',
  )
  return directory
}
