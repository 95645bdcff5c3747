import { AUDIT_TOPIC } from '../../model/security/audit-topic.ts'
import { findTopic } from '../admin/topic-admin.ts'
import { isKafkaError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { READ_COMMITTED, resolveOffsets } from '../consume/offset-lookup.ts'
import type { ConsumedRecord } from '../record.ts'
import type { StartPosition } from '../topic-partition.ts'
import type { Scanner } from './record-scan.ts'

/** The main fields of an audit log record. docs/operations/audit-log.md describes all fields. */
export interface AuditRecord {
  readonly time: string
  readonly event: 'login' | 'change' | 'access' | 'lost'
  readonly user?: string
  readonly host?: string
  readonly allowed?: boolean
  readonly mechanism?: string
  readonly api?: string
  readonly names?: string[]
  readonly errors?: string[]
  readonly operation?: string
  readonly type?: string
  readonly name?: string
  readonly sample_rate?: number
  readonly repeats?: number
  readonly count?: number
}

type AuditFilter = { readonly [Field in (typeof FILTER_FIELDS)[number]]?: AuditRecord[Field] | undefined }

interface AuditQuery extends AuditFilter {
  readonly sinceMs: number | null
  readonly untilMs: number | null
  /**
   * The position from which to continue reading audit events: the `next` value of the previous page, or empty
   * for the first page.
   */
  readonly cursor: string
  readonly limit: number
}

const FILTER_FIELDS = ['user', 'event', 'allowed'] as const
const PAGE_BYTES_MAX = 512 * 1024

/** Returns whether the audit topic exists. Brokers create it with the first event. */
export async function hasAuditLog(cluster: Cluster): Promise<boolean> {
  try {
    await findTopic(cluster, AUDIT_TOPIC)
    return true
  } catch (error) {
    if (isKafkaError(error, 'UNKNOWN_TOPIC_OR_PARTITION')) return false
    throw error
  }
}

/** Returns the offset of a position in the audit topic, which has one partition. */
export async function resolveAuditOffset(cluster: Cluster, start: StartPosition): Promise<number> {
  const offsets = await resolveOffsets(cluster, [{ topic: AUDIT_TOPIC, partition: 0, start }], READ_COMMITTED)
  return [...offsets.values()][0]!
}

/** Returns whether a record passes a filter. A report of dropped events always does: they may have matched. */
export function matchesAuditFilter(record: AuditRecord, filter: AuditFilter): boolean {
  return (
    record.event === 'lost' ||
    FILTER_FIELDS.every((field) => filter[field] === undefined || filter[field] === record[field])
  )
}

/** Describes what the client requested, such as "write topic orders". */
export function summarizeAuditRecord(record: AuditRecord): string {
  const { event, mechanism, api, names = [], operation, type, name } = record
  if (event === 'lost') return `${record.count} audit events were dropped`
  if (event === 'login') return `login ${mechanism}`
  return event === 'change' ? `${api} ${names.join(', ')}`.trimEnd() : `${operation} ${type} ${name}`
}

/**
 * Reads one page of matching audit events, newest first. The scan has a budget, so a page can be empty
 * although `next` is not null.
 * @throws ClientError if the audit topic cannot be read
 */
export async function readAuditPage(cluster: Cluster, scan: Scanner, query: AuditQuery) {
  if (!(await hasAuditLog(cluster))) return { events: [], next: null }
  const { sinceMs, untilMs, cursor, limit } = query
  const at = (timestampMs: number) => ({ kind: 'timestamp', timestampMs: Math.max(0, timestampMs) }) as const
  const parse = ({ value }: ConsumedRecord) => JSON.parse(String(value)) as AuditRecord
  // This lookup also fails if the partition has no leader, which the scan would report as an empty log.
  const first = await resolveAuditOffset(cluster, sinceMs === null ? { kind: 'earliest' } : at(sinceMs))
  let bytes = 0
  const { records, next, remainingCount } = await scan({
    topic: AUDIT_TOPIC,
    direction: 'backward',
    from: cursor || (untilMs === null ? undefined : at(untilMs)),
    recordsMax: limit,
    // A record before `first` matches only to end the scan.
    matches: (record) => record.offset < first || matchesAuditFilter(parse(record), query),
    isFullAfter({ offset, value }) {
      bytes += value?.length ?? 0
      return offset <= first || bytes >= PAGE_BYTES_MAX
    },
  })
  return {
    events: records
      .filter(({ offset }) => offset >= first)
      .map((record) => ({ offset: record.offset, ...parse(record) })),
    next: remainingCount > 0 && Number(next) > first ? next : null,
  }
}
