import type { FileSystem } from '../../storage/files/file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'

/**
 * The same file system, on which a lack of room is a failure like any other: a data directory waits for room wherever it finds none, as a broker
 * should, and a command should not. See `isForLackOfRoom`.
 */
export function impatientDisk(disk: FileSystem): FileSystem {
  return failingWhenFull(disk, (name, result) =>
    name === 'open' ? failingWhenFull(result as object) : result,
  )
}

/** Whether an impatient disk has failed since it was full. */
export function isForLackOfRoom(error: unknown): boolean {
  return error instanceof StorageError && (error.fault === 'no-space' || isForLackOfRoom(error.cause))
}

/** For a port all of whose methods return promises. `resolved` makes of what one resolves to what its caller gets. */
function failingWhenFull<Port extends object>(
  port: Port,
  resolved: (name: PropertyKey, result: unknown) => unknown = (_name, result) => result,
): Port {
  return new Proxy(port, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name)
      if (typeof member !== 'function') return member
      return async (...args: unknown[]) => {
        try {
          return resolved(name, await member.apply(target, args))
        } catch (error) {
          if (!(error instanceof StorageError) || error.fault !== 'no-space') throw error
          throw new StorageError('io', error.path, 'the disk is full', { cause: error })
        }
      }
    },
  })
}
