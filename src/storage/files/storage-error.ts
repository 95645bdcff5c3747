import { AssertionError } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'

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
export type StorageErrorKind =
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
 * A storage failure. `kind` classifies the error, `path` is the affected file or directory, and `position`
 * is the byte offset, if known.
 */
export class StorageError extends Error {
  override readonly name = 'StorageError'
  readonly kind: StorageErrorKind
  readonly path: string
  readonly position: number | null

  constructor(
    kind: StorageErrorKind,
    path: string,
    message: string,
    options: { position?: number; cause?: unknown } = {},
  ) {
    const location = options.position === undefined ? path : `${path} at byte ${options.position}`
    super(`${location}: ${message}`, options.cause === undefined ? {} : { cause: options.cause })
    this.kind = kind
    this.path = path
    this.position = options.position ?? null
  }
}

export function isStorageError(error: unknown, kind: StorageErrorKind): boolean {
  return error instanceof StorageError && error.kind === kind
}

/** A `catch` handler that returns null if a file does not exist, and rethrows any other error. */
export function nullIfMissing(error: unknown): null {
  if (isStorageError(error, 'missing')) return null
  throw error
}

/** A `catch` handler that returns null for corrupt data or a failed read, and rethrows any other error. */
export function nullIfDamaged(error: unknown): null {
  if (isCorruptOrUnreadable(error)) return null
  throw error
}

/**
 * Returns whether `error` reports corrupt data or a failed read. Such an error affects only the reader of
 * that data.
 */
export function isCorruptOrUnreadable(error: unknown): error is StorageError {
  return error instanceof StorageError && (error.kind === 'corrupt' || error.kind === 'unreadable')
}

/** The codes of temporary storage errors: out of disk space (ENOSPC) or out of file descriptors (EMFILE). */
export type ResourceExhaustion = 'no-space' | 'no-descriptors'

/**
 * Returns whether an operation ran out of disk space or file descriptors. It then had no effect and can be
 * retried.
 */
export function isResourceExhaustion(
  error: unknown,
): error is StorageError & { readonly kind: ResourceExhaustion } {
  return error instanceof StorageError && (error.kind === 'no-space' || error.kind === 'no-descriptors')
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
  return new StorageError('io', path, messageOf(error), {
    cause: error,
  })
}

/** Converts any error, even ENOSPC, to an `io` error, for an operation that must not be retried. */
export function asFatalError(error: unknown, path: string): StorageError {
  const failure = asStorageError(error, path)
  return new StorageError('io', failure.path, failure.message, { cause: error })
}
