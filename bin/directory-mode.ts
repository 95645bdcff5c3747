import { chmodSync, readdirSync, statSync } from 'node:fs'
import type { Logger } from '../src/base/logger.ts'
import { JOURNAL_NAME, parsePartitionName } from '../src/storage/files/file-names.ts'

const OWNERS_MODE = 0o700
/** The permissions of those who are neither its owner nor of its group. */
const OTHERS = 0o007
/** Of a directory such as /tmp, which everybody uses. */
const STICKY = 0o1000

/**
 * Closes the data directory to other users of the machine, as a new one is: files that an earlier version made there are open to them. It stays as
 * it is where something else is kept in it too, and where somebody has chosen who may enter, as by 0750.
 */
export function closeToOthers(path: string, logger: Logger): void {
  try {
    const { mode, uid } = statSync(path)
    if ((mode & OTHERS) === 0 || (mode & STICKY) !== 0 || uid !== process.getuid?.() || !isOwn(path)) return
    chmodSync(path, OWNERS_MODE)
    logger.info('changed the data directory permissions to 0700 because other local users had access', {
      path,
    })
  } catch {
    // There is none yet, or it is about to be told what is wrong with it.
  }
}

/** Whether nothing but a broker's logs is kept there. */
function isOwn(path: string): boolean {
  const entries = readdirSync(path, { withFileTypes: true })
  const isForeign = entries.some(
    (entry) =>
      entry.isDirectory() && parsePartitionName(entry.name) === null && !entry.name.endsWith('-delete'),
  )
  return !isForeign && (entries.length === 0 || entries.some(({ name }) => name === JOURNAL_NAME))
}
