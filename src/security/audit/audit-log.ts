import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { withTimeout } from '../../base/timing.ts'
import { BROKER_PRINCIPAL, type Operation, type ResourceType } from '../../model/security/access-control.ts'
import type { AccessCounters } from './access-counters.ts'
import {
  type AuditActor,
  type AuditEvent,
  auditFieldsOf,
  truncateAuditNames,
  withoutNames,
} from './audit-event.ts'

/** A record for the audit topic: a JSON value and its timestamp in ms since the Unix epoch. */
export interface AuditRecord {
  readonly timestamp: number
  readonly value: Buffer
}

/**
 * Writes records to the audit topic. Resolves to false if they may not have been stored; the caller then
 * retries the same batch. Never rejects.
 */
export type AuditWriter = (records: readonly AuditRecord[]) => Promise<boolean>

interface AuditOptions {
  readonly write: AuditWriter
  readonly nodeId: number
  /**
   * The audit log's sampling rate N for allowed reads and writes: one in N is recorded. With 0, none are
   * recorded.
   */
  readonly sampleEvery: number
  readonly environment: Environment
  readonly logger: Logger
  readonly counters: AccessCounters
}

/** An event tracked for deduplication, such as the denial of a client that keeps retrying. */
interface RepeatedEvent {
  readonly fields: object
  /** The number of occurrences since the event was first recorded. */
  repeatCount: number
}

const BUFFERED_BYTES_MAX = 16 * 1024 * 1024
const BATCH_RECORDS_MAX = 1_000
const FLUSH_MS = 100
const RETRY_MS = 1_000
/** Within this window, identical events are recorded once, followed by one record with their repeat count. */
const DEDUP_WINDOW_MS = 60_000
/** The maximum total characters of the events tracked for deduplication. */
const DEDUP_LENGTH_MAX = 4 * 1024 * 1024
/**
 * One client's share of the deduplication table, in characters. Beyond it, the client's events are recorded
 * without resource names, so that it cannot crowd out other clients.
 */
const DEDUP_LENGTH_PER_CLIENT_MAX = 64 * 1024
const CLOSE_MS_MAX = 2_000

/**
 * The ACL operations that make administrative changes. They are always audited, whereas other allowed
 * operations are sampled.
 */
export const ADMIN_OPERATIONS: ReadonlySet<Operation> = new Set([
  'create',
  'delete',
  'alter',
  'alter-configs',
  'create-tokens',
])

/**
 * Writes security events to the audit topic. Recording never blocks or fails a request. Records wait in a
 * bounded buffer until they are written. On overflow they are dropped, and a `lost` record reports how many.
 */
export class AuditLog {
  readonly #options: AuditOptions
  readonly #buffered: AuditRecord[] = []
  /** The batch whose write to the audit topic has not been confirmed yet. */
  #inFlight: readonly AuditRecord[] = []
  #bufferedBytes = 0
  #droppedCount = 0
  #sampleCountdown: number
  readonly #dedupEvents = new Map<string, RepeatedEvent>()
  #dedupLength = 0
  /**
   * The characters that each client's events occupy in the audit deduplication table, by user and address.
   */
  readonly #dedupLengthByClient = new Map<string, number>()
  #dedupTimer: Timer | null = null
  #flushTimer: Timer | null = null
  #writing: Promise<void> | null = null
  #isClosed = false

  constructor(options: AuditOptions) {
    this.#options = options
    this.#sampleCountdown = options.sampleEvery
  }

  /**
   * Audits an authorization decision. An allowed access that is not sampled costs only a counter decrement.
   */
  recordDecision(
    actor: AuditActor,
    operation: Operation,
    type: ResourceType,
    name: string,
    allowed: boolean,
  ): void {
    const isChange = ADMIN_OPERATIONS.has(operation)
    if (allowed && !isChange && --this.#sampleCountdown !== 0) return
    const event = { event: 'access', allowed, operation, type, name } as const
    if (!allowed) this.recordDeduplicated(actor, event)
    else if (isChange) this.record(actor, event)
    else {
      const sampleRate = this.#options.sampleEvery
      this.#sampleCountdown = sampleRate
      this.record(actor, { ...event, sample_rate: sampleRate })
    }
  }

  /** Records an event without sampling or deduplication. */
  record(actor: AuditActor, event: AuditEvent): void {
    if (!isForwarded(actor, event)) this.#add(auditFieldsOf(actor, event))
  }

  /**
   * Records an administrative change requested outside the Kafka protocol, with the names of the affected
   * resources.
   */
  recordChange(actor: AuditActor, api: string, names: readonly string[]): void {
    this.record(actor, { event: 'change', allowed: true, api, names: truncateAuditNames(names) })
  }

  /**
   * Records a change to the audit topic's configs. It also goes to the broker's log, because a short
   * retention deletes the event.
   */
  recordAuditConfigChange(actor: AuditActor, changes: readonly string[]): void {
    this.recordChange(actor, 'AlterAuditConfigs', changes)
    this.#options.logger.warn('audit log configs changed', {
      user: actor.principal.name,
      host: actor.clientHost,
      configs: truncateAuditNames(changes).join(', '),
    })
  }

  /**
   * Records the first occurrence of an event immediately. Identical events within the next minute are merged
   * into one record with a repeat count.
   */
  recordDeduplicated(actor: AuditActor, event: AuditEvent): void {
    if (isForwarded(actor, event)) return
    const client = `${actor.principal.name} ${actor.clientHost}`
    const length = this.#dedupLengthByClient.get(client) ?? 0
    const fields = auditFieldsOf(actor, length < DEDUP_LENGTH_PER_CLIENT_MAX ? event : withoutNames(event))
    const key = JSON.stringify(fields)
    const repeated = this.#dedupEvents.get(key)
    if (repeated !== undefined) repeated.repeatCount++
    else if (this.#dedupLength + key.length > DEDUP_LENGTH_MAX) this.#countDropped()
    else {
      this.#dedupLength += key.length
      this.#dedupLengthByClient.set(client, length + key.length)
      this.#dedupEvents.set(key, { fields, repeatCount: 0 })
      this.#add(fields)
      this.#dedupTimer ??= this.#options.environment.setTimer(DEDUP_WINDOW_MS, () =>
        this.#flushRepeatCounts(),
      )
    }
  }

  /** Flushes the buffered records, waiting at most 2 s. */
  async close(): Promise<void> {
    this.#flushRepeatCounts()
    this.#isClosed = true
    this.#flushTimer?.cancel()
    await withTimeout(this.#options.environment, CLOSE_MS_MAX, this.#writeAll(), undefined)
  }

  get #hasPending(): boolean {
    return this.#buffered.length + this.#inFlight.length + this.#droppedCount > 0
  }

  async #writeAll(): Promise<void> {
    await this.#writing
    while (this.#hasPending) if (!(await this.#writeBatch())) return
  }

  #flushRepeatCounts(): void {
    this.#dedupTimer?.cancel()
    this.#dedupTimer = null
    const repeated = [...this.#dedupEvents.values()]
    this.#dedupEvents.clear()
    this.#dedupLength = 0
    this.#dedupLengthByClient.clear()
    for (const { fields, repeatCount } of repeated)
      if (repeatCount > 0) this.#add({ ...fields, repeats: repeatCount })
  }

  #add(fields: object): void {
    const record = this.#recordOf(fields)
    if (this.#bufferedBytes + record.value.length > BUFFERED_BYTES_MAX) this.#countDropped()
    else {
      this.#buffered.push(record)
      this.#bufferedBytes += record.value.length
      this.#scheduleFlush(FLUSH_MS)
    }
  }

  #countDropped(): void {
    this.#droppedCount++
    this.#options.counters.lostRecords++
    this.#scheduleFlush(FLUSH_MS)
  }

  #recordOf(fields: object): AuditRecord {
    const timestamp = this.#options.environment.wallMs()
    const time = new Date(timestamp).toISOString()
    return {
      timestamp,
      value: Buffer.from(JSON.stringify({ time, broker: this.#options.nodeId, ...fields })),
    }
  }

  #scheduleFlush(delayMs: number): void {
    if (this.#isClosed || this.#flushTimer !== null || this.#writing !== null) return
    this.#flushTimer = this.#options.environment.setTimer(delayMs, () => {
      this.#flushTimer = null
      this.#writing = this.#writeBatch().then((isWritten) => {
        this.#writing = null
        if (this.#hasPending) this.#scheduleFlush(isWritten ? 0 : RETRY_MS)
      })
    })
  }

  /** Writes the oldest batch to the audit topic. Resolves to true on success. */
  async #writeBatch(): Promise<boolean> {
    if (this.#inFlight.length === 0) {
      this.#reportDropped()
      this.#inFlight = this.#buffered.splice(0, BATCH_RECORDS_MAX)
    }
    if (!(await this.#options.write(this.#inFlight))) return false
    for (const { value } of this.#inFlight) this.#bufferedBytes -= value.length
    this.#inFlight = []
    return true
  }

  /** Logs a warning and queues a `lost` record if any events have been dropped. */
  #reportDropped(): void {
    if (this.#droppedCount === 0) return
    const count = this.#droppedCount
    this.#droppedCount = 0
    this.#options.logger.warn('audit events were dropped because the audit buffer was full', { count })
    const record = this.#recordOf({ event: 'lost', count })
    this.#buffered.push(record)
    this.#bufferedBytes += record.value.length
  }
}

/**
 * Returns whether the event is a broker's access on behalf of a user. The broker that authorized the user has
 * already audited that access.
 */
function isForwarded({ principal }: AuditActor, { event }: AuditEvent): boolean {
  return principal === BROKER_PRINCIPAL && event === 'access'
}
