import type { AuditLog } from '../../security/audit/audit-log.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import {
  markRecoveriesReported,
  readUnsafeRecoveries,
} from '../../storage/inspection/unsafe-recovery-history.ts'
import type { BrokerSettings } from '../broker-settings.ts'

/**
 * The time allowed for writing the audit log before a recovery is marked as reported. A broker that stops
 * sooner reports the recovery again at its next start.
 */
const MARK_REPORTED_DELAY_MS = 5000

/**
 * Logs and audits each run of `millrace unsafe-recover` on this data directory that has not been reported
 * yet. That offline command makes local replicas continue without the replicas on other brokers.
 */
export async function reportUnsafeRecoveries(
  { fileSystem = nodeFileSystem, environment, logger }: BrokerSettings,
  directory: string,
  audit: AuditLog | null,
): Promise<void> {
  const unreported = (await readUnsafeRecoveries(fileSystem, directory)).filter(
    ({ isReported }) => !isReported,
  )
  if (unreported.length === 0) return
  for (const { atMs, user, partitions } of unreported) {
    const names = partitions.map(({ topic, partition, endOffset, abandonedBrokers }) => {
      const outcome =
        abandonedBrokers.length === 0
          ? 'restarted empty'
          : `dropped the replica on broker ${abandonedBrokers.join(' and ')}`
      return `${topic}-${partition} up to offset ${endOffset}, ${outcome}`
    })
    const at = new Date(atMs).toISOString()
    logger.warn('partitions were recovered with unsafe-recover; records may have been lost', {
      at,
      user,
      partitions: names.join('; '),
    })
    const actor = { principal: { name: user, scope: null }, clientHost: 'data directory' }
    audit?.record(actor, { event: 'change', allowed: true, api: 'unsafe-recover', names: [at, ...names] })
  }
  environment.setTimer(MARK_REPORTED_DELAY_MS, () => {
    markRecoveriesReported(fileSystem, directory).catch((error: unknown) => {
      if (!(error instanceof StorageError)) throw error
      logger.warn(
        'failed to mark the unsafe recovery as reported; the unsafe-recover warning will be logged again at the next start',
        { reason: error.message },
      )
    })
  })
}
