import type { Environment } from '../../base/environment.ts'
import { type FileSystem, withFile, writeFully } from '../../storage/files/file-system.ts'
import { asStorageError } from '../../storage/files/storage-error.ts'
import { type Diagnosis, nearestExistingParent, ok, warn } from './host-checks.ts'

const CHECK = 'disk limits'
const FILE_COUNT = 8
const FILE_BYTES = 4 * 1024 * 1024
const LARGE_BYTES = 1024 * 1024
const SMALL_BYTES = 4096
const PHASE_MS = 3000
/** Ends a phase early on a fast disk. */
const PHASE_BYTES_MAX = 1024 ** 3
/** A busy broker makes up to 1,000 rounds of its write-ahead log a second, and needs more for checkpoints. */
const SYNCED_WRITE_RATE_MIN = 1200

/** Saturates the disk of the data directory for up to 6 s, and reports the load that it allows. Uses 32 MiB of space. */
export async function checkDiskLimits(
  path: string,
  fileSystem: FileSystem,
  environment: Environment,
  interrupted: AbortSignal,
): Promise<Diagnosis> {
  const folder = `${nearestExistingParent(path)}/.millrace-doctor-${environment.randomBytes(4).toString('hex')}.tmp`

  /** Returns the synced writes per second. The bytes are random, because a file system may compress. */
  async function measure(byteLength: number): Promise<number> {
    const bytes = environment.randomBytes(byteLength)
    const startMs = environment.monotonicMs()
    let count = 0
    const isDone = () =>
      interrupted.aborted ||
      environment.monotonicMs() - startMs >= PHASE_MS ||
      count * byteLength >= PHASE_BYTES_MAX
    const write = (_: unknown, index: number) =>
      withFile(fileSystem, `${folder}/${index}`, 'append-or-create', async (file) => {
        for (let at = 0; !isDone(); at = (at + byteLength) % FILE_BYTES, count++)
          await writeFully(file, [bytes], at, true)
      })
    await Promise.all(Array.from({ length: FILE_COUNT }, write))
    return (1000 * count) / (environment.monotonicMs() - startMs)
  }

  try {
    // A broker may be running on this disk.
    if ((await fileSystem.freeBytes(nearestExistingParent(path))) < 8 * FILE_COUNT * FILE_BYTES)
      return warn(CHECK, 'not measured, because less than 256 MiB is free')
    await fileSystem.makeDirectory(folder)
    return diagnoseDiskLimits((await measure(LARGE_BYTES)) * LARGE_BYTES, await measure(SMALL_BYTES))
  } catch (error) {
    return warn(CHECK, `failed to measure: ${asStorageError(error, folder).message}`)
  } finally {
    await fileSystem.removeDirectory(folder).catch(() => {})
  }
}

/** Leaves half of the throughput to compaction and catch-up replication. Small batches are written twice, with padding. */
function diagnoseDiskLimits(bytesPerSecond: number, writesPerSecond: number): Diagnosis {
  const share = (divisor: number) => `${Math.round(bytesPerSecond / 1e6 / divisor)} MB/s`
  const message = `${Math.round(writesPerSecond)} synced writes/s and ${share(1)}: plan for up to ${share(5)} of small batches or ${share(2)} of 1 MiB batches, including replicas`
  return writesPerSecond >= SYNCED_WRITE_RATE_MIN
    ? ok(CHECK, message)
    : warn(
        CHECK,
        `${message}; producers will wait for this disk, so choose one with at least 3,000 IOPS (1,500 synced writes/s)`,
      )
}
