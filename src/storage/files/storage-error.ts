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
 * - `exists`, `missing`: a file unexpectedly exists, or does not exist.
 */
export type StorageFault =
  | 'io'
  | 'no-space'
  | 'no-descriptors'
  | 'unreadable'
  | 'corrupt'
  | 'locked'
  | 'mismatch'
  | 'exists'
  | 'missing'

/**
 * A storage failure. `fault` is the kind of error, `path` is the affected file or directory, and `position`
 * is the byte offset, if known.
 */
export class StorageError extends Error {
  override readonly name = 'StorageError'
  readonly fault: StorageFault
  readonly path: string
  readonly position: number | null

  constructor(
    fault: StorageFault,
    path: string,
    what: string,
    options: { position?: number; cause?: unknown } = {},
  ) {
    const place = options.position === undefined ? path : `${path} at byte ${options.position}`
    super(`${place}: ${what}`, options.cause === undefined ? {} : { cause: options.cause })
    this.fault = fault
    this.path = path
    this.position = options.position ?? null
  }
}

/** Whether a file does not give what it should: whoever asked for that part of it is told, the others go on. */
export function isUnreadable(error: unknown): error is StorageError {
  return error instanceof StorageError && (error.fault === 'corrupt' || error.fault === 'unreadable')
}

/** The lack that kept an operation from doing anything, and that may be over another time. */
export type Lack = 'no-space' | 'no-descriptors'

/** Whether an error is a lack of room or descriptors, so that nothing was done: it may be asked for again. */
export function isLack(error: unknown): error is StorageError & { readonly fault: Lack } {
  return error instanceof StorageError && (error.fault === 'no-space' || error.fault === 'no-descriptors')
}

/** Ignores a lack of room or descriptors, for what can be made anew at any time. Throws any other. */
export function unlessLack(error: unknown): void {
  if (!isLack(error)) throw error
}

/** The error as a StorageError, whatever was thrown; a broken assertion is no fault of a disk, and goes on. */
export function asStorageError(error: unknown, path: string): StorageError {
  if (error instanceof AssertionError) throw error
  if (error instanceof StorageError) return error
  return new StorageError('io', path, error instanceof Error ? error.message : String(error), {
    cause: error,
  })
}
