import { createRequire } from 'node:module'
import { constants } from 'node:os'

/**
 * Takes an exclusive or shared flock(2) on an open file without blocking. Returns false if another lock
 * conflicts. The kernel releases the lock when the descriptor is closed or the process exits.
 * @throws Error for any other failure, such as a file system without locks
 */
export type TryLock = (fd: number, isShared?: boolean) => boolean

/** Loads an npm package by name, as `require` does. */
type PackageLoader = (name: string) => unknown

// These values are the same on Linux, macOS and the BSDs.
const LOCK_SH = 1
const LOCK_EX = 2
const LOCK_NB = 4

/**
 * Binds flock(2) through fs-ext if it was compiled at install time, and otherwise through the prebuilt koffi.
 * Both make the same system call, so a broker that uses one excludes a broker that uses the other.
 *
 * @throws Error if neither package loads. A broker must not run on an unlocked data directory.
 */
export function bindFlock(load: PackageLoader = createRequire(import.meta.url)): TryLock {
  const reasons: string[] = []
  for (const bind of [bindFsExt, bindKoffi]) {
    try {
      return bind(load)
    } catch (error) {
      reasons.push((error as Error).message.split('\n')[0]!)
    }
  }
  throw new Error(`cannot lock the data directory: neither fs-ext nor koffi loads (${reasons.join('; ')})`)
}

function bindFsExt(load: PackageLoader): TryLock {
  const { flockSync } = load('fs-ext') as { flockSync(fd: number, flags: 'exnb' | 'shnb'): void }
  return (fd, isShared) => {
    try {
      flockSync(fd, isShared ? 'shnb' : 'exnb')
      return true
    } catch (error) {
      return falseIfHeld((error as { errno: number }).errno)
    }
  }
}

function bindKoffi(load: PackageLoader): TryLock {
  const koffi = load('koffi') as typeof import('koffi')
  const flock = koffi.load(null).func('int flock(int fd, int operation)')
  return (fd, isShared) =>
    flock(fd, (isShared ? LOCK_SH : LOCK_EX) | LOCK_NB) === 0 || falseIfHeld(koffi.errno())
}

function falseIfHeld(errno: number): false {
  if (errno === constants.errno.EWOULDBLOCK) return false
  const name = Object.entries(constants.errno).find(([, value]) => value === errno)?.[0] ?? `errno ${errno}`
  throw new Error(
    `flock(2) failed with ${name}: use a file system that supports file locks, such as a local disk`,
  )
}
