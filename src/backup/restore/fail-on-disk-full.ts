import type { FileSystem } from '../../storage/files/file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'

/**
 * Wraps a file system so that ENOSPC is reported as an ordinary I/O error. A `DataDirectory` normally waits
 * for disk space, which suits a broker but would hang a CLI command. See `isCausedByDiskFull`.
 */
export function failOnDiskFull(fileSystem: FileSystem): FileSystem {
  return wrapDiskFullErrors(fileSystem, (name, result) =>
    name === 'open' ? wrapDiskFullErrors(result as object) : result,
  )
}

/** Returns whether a storage error, or any error in its cause chain, reports a full disk. */
export function isCausedByDiskFull(error: unknown): boolean {
  return error instanceof StorageError && (error.kind === 'no-space' || isCausedByDiskFull(error.cause))
}

/**
 * Proxies an object whose methods all return promises, converting `no-space` errors to `io` errors.
 * `mapResult` transforms each method's result.
 */
function wrapDiskFullErrors<Port extends object>(
  port: Port,
  mapResult: (name: PropertyKey, result: unknown) => unknown = (_name, result) => result,
): Port {
  return new Proxy(port, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name)
      if (typeof member !== 'function') return member
      return async (...args: unknown[]) => {
        try {
          return mapResult(name, await member.apply(target, args))
        } catch (error) {
          if (!(error instanceof StorageError) || error.kind !== 'no-space') throw error
          throw new StorageError('io', error.path, 'the disk is full', { cause: error })
        }
      }
    },
  })
}
