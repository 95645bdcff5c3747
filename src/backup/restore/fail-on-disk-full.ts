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
 * Proxies an object, converting the `no-space` errors of its asynchronous methods to `io` errors.
 * `mapResult` transforms their results.
 */
function wrapDiskFullErrors<Port extends object>(
  port: Port,
  mapResult: (name: PropertyKey, result: unknown) => unknown = (_name, result) => result,
): Port {
  return new Proxy(port, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name)
      if (typeof member !== 'function') return member
      return (...args: unknown[]) => {
        const result: unknown = member.apply(target, args)
        if (!(result instanceof Promise)) return result
        return result.then((value) => mapResult(name, value), throwAsIoError)
      }
    },
  })
}

function throwAsIoError(error: unknown): never {
  if (!(error instanceof StorageError) || error.kind !== 'no-space') throw error
  throw new StorageError('io', error.path, 'the disk is full', { cause: error })
}
