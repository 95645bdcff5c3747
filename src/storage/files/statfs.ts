import { promises, type StatsFs } from 'node:fs'
import { createRequire } from 'node:module'
import { promisify } from 'node:util'
import { tryOrNull } from '../../base/errors.ts'

/** More than `struct statvfs` needs. On Linux and macOS, it starts with the unsigned longs `f_bsize` and `f_frsize`. */
const STATVFS_BYTES = 256

/** Null on a host without koffi, which `millrace doctor` reports. */
let readFragmentSize: ((path: string) => Promise<number>) | null | undefined

/**
 * Returns the result of `fs.statfs`, but with `f_frsize` as `bsize`, because the blocks are counted in that unit.
 * On Linux, Node.js reports the preferred transfer size, which is 256 times as large on virtiofs.
 */
export async function statFileSystem(path: string): Promise<StatsFs> {
  const stats = await promises.statfs(path)
  if (readFragmentSize === undefined) readFragmentSize = tryOrNull(bindStatvfs)
  return { ...stats, bsize: (await readFragmentSize?.(path)) || stats.bsize }
}

/** The bound function resolves to 0 if the call fails. It omits the counts, which have only 32 bits on macOS. */
function bindStatvfs(): (path: string) => Promise<number> {
  const koffi = createRequire(import.meta.url)('koffi') as typeof import('koffi')
  const statvfs = promisify(koffi.load(null).func('int statvfs(const char *path, void *result)').async)
  return async (path) => {
    const result = Buffer.alloc(STATVFS_BYTES)
    await statvfs(path, result)
    return Number(koffi.decode(result, 'unsigned long', 2)[1])
  }
}
