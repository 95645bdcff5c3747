import type { ByteAccount } from '../../base/byte-account.ts'
import type { ShareCounters } from '../share/share-counters.ts'
import { counter, counterBy, gauge, type MetricFamily } from './metric-family.ts'

const ACKNOWLEDGE_TYPE_NAMES = ['gap', 'accept', 'release', 'reject', 'renew']

/** Returns the metrics of record delivery to share groups, for the partitions that this broker leads. */
export function shareMetrics(counters: ShareCounters, memory: ByteAccount): MetricFamily[] {
  return [
    gauge('millrace_share_sessions', 'Open share sessions.', () => counters.sessions),
    gauge('millrace_share_partitions', 'Share-partitions in memory.', () => counters.partitions),
    gauge(
      'millrace_share_locked_records',
      'Records that share consumers have acquired and not yet acknowledged.',
      () => counters.lockedRecords,
    ),
    gauge(
      'millrace_share_memory_bytes',
      'Memory that counts against group.share.memory.max.bytes.',
      () => memory.usedBytes,
    ),
    counter(
      'millrace_share_delivered_records_total',
      'Records delivered to share consumers, including redeliveries.',
      () => counters.deliveredRecords,
    ),
    counter(
      'millrace_share_redelivered_records_total',
      'Records delivered to share consumers with a delivery count above 1.',
      () => counters.redeliveredRecords,
    ),
    counterBy(
      ['type'],
      'millrace_share_acknowledged_records_total',
      'Records that share consumers acknowledged, by type: accept, release, reject, renew or gap.',
      () => ACKNOWLEDGE_TYPE_NAMES.map((name, type) => [name, counters.acknowledgedRecords[type]!]),
    ),
    counter(
      'millrace_share_expired_locks_total',
      'Records whose acquisition lock expired before an acknowledgement.',
      () => counters.expiredRecords,
    ),
    counter(
      'millrace_share_dead_letters_total',
      'Records that share groups archived with a dead letter.',
      () => counters.deadLetters,
    ),
    counter(
      'millrace_share_state_write_failures_total',
      'Writes of share state that were fenced, timed out, or were blocked by a dead-letter topic.',
      () => counters.failedWrites,
    ),
  ]
}
