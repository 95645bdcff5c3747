import { isStoreError, nullIfObjectMissing, UnsupportedStoreError } from './object-store.ts'
import type { WriteOptions } from './s3-writes.ts'

/** The form of writes that a store accepts. */
export interface S3Dialect {
  /** Undefined selects Content-MD5, which costs five times as much CPU. */
  readonly ChecksumAlgorithm: 'CRC32' | undefined
  /** The character around the ETag in If-Match. RFC 9110 requires quotes, but older Ceph gateways match none with them. */
  readonly quote: '"' | ''
}

/** An object that does not exist yet, and whose key no other process uses. */
interface ProbeObject {
  /** The store's URL, for use in messages. */
  readonly url: string
  /** Writes different content each time. */
  write(options: WriteOptions): Promise<void>
  /** Resolves to the ETag of a read, without quotes. */
  version(): Promise<string>
}

/**
 * Checks that a store applies a write whose condition holds, and no other. See `ObjectStore.probe`. The order of
 * listings needs no check, because nothing relies on it.
 */
export async function probeStore(object: ProbeObject): Promise<S3Dialect> {
  let ChecksumAlgorithm: S3Dialect['ChecksumAlgorithm']
  const unsupported = (header: string, reason: string) =>
    new UnsupportedStoreError(
      `${object.url} does not support conditional writes with ${header} (${reason}), so two writers could destroy each other's data; use a store that supports them, or a directory`,
    )
  /** Resolves to the store's refusal, or to null if it has applied the write. */
  const tryWrite = (condition: WriteOptions) =>
    object.write({ ...condition, ChecksumAlgorithm }).then(
      () => null,
      (error: unknown) =>
        isStoreError(error, 'exists', 'missing', 'rejected') ? error : Promise.reject(error),
    )
  const tryChecksums = async (condition: WriteOptions) => {
    ChecksumAlgorithm = 'CRC32'
    if ((await tryWrite(condition)) === null) return null
    ChecksumAlgorithm = undefined
    return tryWrite(condition)
  }
  const requireConflict = async (header: string, condition: WriteOptions) => {
    const refusal = await tryWrite(condition)
    if (refusal?.kind !== 'exists') throw unsupported(header, refusal?.message ?? 'it ignores the header')
  }

  const refusal = await tryChecksums({ IfNoneMatch: '*' })
  // If a plain write fails too, the cause is another, such as a missing permission.
  if (refusal !== null) throw (await tryChecksums({})) ?? unsupported('If-None-Match', refusal.message)
  await requireConflict('If-None-Match', { IfNoneMatch: '*' })
  const version = await object.version().catch(nullIfObjectMissing)
  if (!version) throw unsupported('If-Match', 'a read of a new object returns no ETag')
  let reason = ''
  for (const quote of ['"', ''] as const) {
    const condition = { IfMatch: quote + version + quote }
    const mismatch = await tryWrite(condition)
    if (mismatch === null) {
      // That write has outdated the ETag.
      await requireConflict('If-Match', condition)
      return { ChecksumAlgorithm, quote }
    }
    reason = mismatch.kind === 'rejected' ? mismatch.message : 'it does not match its own ETag'
  }
  throw unsupported('If-Match', reason)
}
