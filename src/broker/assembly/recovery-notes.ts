import type { AuditLog } from '../../security/audit/audit-log.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { markTold, readRecoveries } from '../../storage/inspection/unsafe-recovery.ts'
import type { BrokerSettings } from './broker-settings.ts'

/** The time in which the audit log is written, as far as it can be: a broker that ends before tells of it again. */
const TOLD_MS = 5000

/** Tells of what somebody did to the data directory while no broker ran: copies that went on without those of others (`millrace unsafe-recover`). */
export async function tellRecoveries(
  { fileSystem = nodeFileSystem, environment, logger }: BrokerSettings,
  directory: string,
  audit: AuditLog | null,
): Promise<void> {
  const untold = (await readRecoveries(fileSystem, directory)).filter(({ isTold }) => !isTold)
  if (untold.length === 0) return
  for (const { atMs, user, partitions } of untold) {
    const names = partitions.map(({ topic, partition, endOffset, without }) => {
      const others =
        without.length === 0 ? 'restarted empty' : `dropped the replica on broker ${without.join(' and ')}`
      return `${topic}-${partition} up to offset ${endOffset}, ${others}`
    })
    const at = new Date(atMs).toISOString()
    logger.warn('partitions were recovered with unsafe-recover; records may have been lost', {
      at,
      user,
      partitions: names.join('; '),
    })
    const actor = { principal: { name: user, scope: null }, clientHost: 'data directory' }
    audit?.note(actor, { event: 'change', allowed: true, api: 'unsafe-recover', names: [at, ...names] })
  }
  environment.setTimer(TOLD_MS, () => {
    markTold(fileSystem, directory).catch((error: unknown) => {
      if (!(error instanceof StorageError)) throw error
      logger.warn(
        'failed to mark the unsafe recovery as reported; the unsafe-recover warning will be logged again at the next start',
        { reason: error.message },
      )
    })
  })
}
