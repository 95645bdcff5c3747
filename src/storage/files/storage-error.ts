import { AssertionError } from '../../base/assert.ts'

/**
 * The kind of a storage error.
 *
 * - `io`: an operation failed, and the affected data is in an unknown state.
 * - `no-space`: the disk is full. No data was lost.
 * - `no-descriptors`: the process has too many open files and sockets. No data was lost.
 * - `unreadable`: a read failed, but the data may still be intact.
 * - `corrupt`: acknowledged data or the structure of a file is damaged.
 * - `locked`: another process is using the data directory.
 * - `mismatch`: the data directory belongs to a different broker or cluster.
 * - `unsupported-format`: the data directory has another format version. It must not be repaired.
 * - `exists`, `missing`: a file unexpectedly exists, or does not exist.
 */
export type StorageErrorCode =
  | 'io'
  | 'no-space'
  | 'no-descriptors'
  | 'unreadable'
  | 'corrupt'
  | 'locked'
  | 'mismatch'
  | 'unsupported-format'
  | 'exists'
  | 'missing'

/**
 * A storage failure. `fault` is the kind of error, `path` is the affected file or directory, and `position`
 * is the byte offset, if known.
 */
export class StorageError extends Error {
  override readonly name = 'StorageError'
  readonly fault: StorageErrorCode
  readonly path: string
  readonly position: number | null

  constructor(
    fault: StorageErrorCode,
    path: string,
    message: string,
    options: { position?: number; cause?: unknown } = {},
  ) {
    const location = options.position === undefined ? path : `${path} at byte ${options.position}`
    super(`${location}: ${message}`, options.cause === undefined ? {} : { cause: options.cause })
    this.fault = fault
    this.path = path
    this.position = options.position ?? null
  }
}

/**
 * Returns whether `error` reports corrupt data or a failed read. Such an error affects only the reader of
 * that data.
 */
export function isCorruptOrUnreadable(error: unknown): error is StorageError {
  return error instanceof StorageError && (error.fault === 'corrupt' || error.fault === 'unreadable')
}

/** The codes of temporary storage errors: out of disk space (ENOSPC) or out of file descriptors (EMFILE). */
export type ResourceExhaustion = 'no-space' | 'no-descriptors'

/**
 * Returns whether an operation ran out of disk space or file descriptors. It then had no effect and can be
 * retried.
 */
export function isResourceExhaustion(
  error: unknown,
): error is StorageError & { readonly fault: ResourceExhaustion } {
  return error instanceof StorageError && (error.fault === 'no-space' || error.fault === 'no-descriptors')
}

/**
 * Rethrows `error` unless it is ENOSPC or EMFILE. Use it as a `catch` handler when writing files that can be
 * rebuilt.
 */
export function ignoreResourceExhaustion(error: unknown): void {
  if (!isResourceExhaustion(error)) throw error
}

/**
 * Wraps a thrown value in an `io` `StorageError`, unless it already is a `StorageError`. Rethrows an
 * `AssertionError`, which indicates a bug and not a disk failure.
 */
export function asStorageError(error: unknown, path: string): StorageError {
  if (error instanceof AssertionError) throw error
  if (error instanceof StorageError) return error
  return new StorageError('io', path, error instanceof Error ? error.message : String(error), {
    cause: error,
  })
}
