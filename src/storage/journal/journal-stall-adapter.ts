import type { DirectoryHealth } from '../files/directory-health.ts'
import type { MonitoredLog } from '../files/disk-stall-monitor.ts'
import type { Journal } from './journal.ts'

/**
 * Adapts the Raft journal to the log interface that disk stall detection monitors. Log sequence numbers serve
 * as offsets.
 */
export function createJournalStallAdapter({
  journal,
  health,
}: {
  readonly journal: Journal
  readonly health: DirectoryHealth
}): MonitoredLog {
  return {
    path: journal.path,
    get endOffset() {
      return journal.lastLsn
    },
    get durableEndOffset() {
      return journal.durableLsn
    },
    appendRejection: () => (health.isFull ? 'full' : null),
  }
}
