import { chunksOf, getOrCreate } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { sleep } from '../../../base/timing.ts'
import type { AdapterCommand } from '../adapter/adapter-command.ts'
import { authorizedLookups } from '../input/authorized-topics.ts'
import type { RecordLookups } from '../input/source-topics.ts'
import { partitionKey } from '../output-buffer/output-buffer.ts'
import type { OutputQuotas } from '../output-buffer/output-quotas.ts'
import type { Actor, ServiceAccess } from '../service-access.ts'
import type { FoundRecord, PartitionId, RecordReference } from '../service-machine.ts'

/** The parts of a `ServiceAdapter` that are needed to dispatch timers. */
interface DispatchTarget {
  readonly missingTopics: Map<string, Actor>
  readonly quotas: Pick<OutputQuotas, 'isCongested'>
  isOverloaded(command: AdapterCommand<never>): boolean
  recordFor(id: number): RecordReference | null | undefined
}

interface TimerDispatcherOptions {
  readonly adapter: DispatchTarget
  readonly lookups: RecordLookups | undefined
  readonly access: ServiceAccess
  /** Submits a command and resolves to whether it was accepted and committed. */
  submit(command: AdapterCommand<never>): Promise<boolean>
  /** Schedules a timer to fire again after `delayMs`, or shortly if no delay is given. */
  reschedule(id: number, delayMs?: number): void
  readonly environment: Environment
}

/** A due timer and the location of the record that must be read for it. */
interface PendingLookup extends RecordReference {
  readonly id: number
}

/** The due timers that wait for records from one source partition, in firing order. */
interface LookupQueue {
  readonly source: PartitionId
  pending: PendingLookup[]
  /** The number of records per lookup. It is halved if the records exceed the size limit of a read. */
  batchSize: number
  isReading: boolean
  /** The monotonic time at which the source became unreadable, or null if it is readable. */
  unavailableSinceMs: number | null
}

/** The maximum number of timers that wait for records from readable sources. */
const PENDING_LOOKUPS_MAX = 10_000
/**
 * The maximum number of timers that wait for an unreadable source. The rest are postponed by the duration of
 * the outage so far.
 */
const UNAVAILABLE_LOOKUPS_MAX = 100
const RESCHEDULE_MS_MAX = 10_000
/**
 * The maximum number of records per lookup. Records that are due together are scattered among other records
 * in the log.
 */
const BATCH_SIZE_MAX = 1_000
/**
 * The maximum number of due timers in one state machine command, which limits the command to a few
 * milliseconds of work.
 */
const TIMERS_PER_COMMAND_MAX = 250
const READ_RETRY_MS = 100
/** The interval at which a congested output buffer is checked again. */
const CONGESTION_POLL_MS = 2

/**
 * Delivers due timers to a service's state machine. If a timer refers to a record, the dispatcher reads that
 * record first, in batches per source partition and in firing order. An unreadable partition does not block
 * the others.
 */
export class TimerDispatcher {
  readonly #options: TimerDispatcherOptions
  readonly #queues = new Map<string, LookupQueue>()
  #isClosed = false

  constructor(options: TimerDispatcherOptions) {
    this.#options = options
  }

  /**
   * Accepts due timers for delivery. Returns false under backpressure, in which case the caller must retry
   * later.
   */
  dispatch(ids: readonly number[]): boolean {
    const { adapter } = this.#options
    if (this.#pendingCount() >= PENDING_LOOKUPS_MAX || adapter.isOverloaded({ kind: 'due', ids }))
      return false
    // Timers that need records wait in their lookup queues, which resume sooner than the timer queue retries.
    if (this.#queues.size === 0 && this.#isCongested) return false
    const idsWithoutRecord: number[] = []
    const queues = new Set<LookupQueue>()
    for (const id of ids) {
      const reference = adapter.recordFor(id)
      if (reference === undefined) idsWithoutRecord.push(id)
      if (reference === undefined || reference === null) continue
      const queue = this.#queueOf(reference.source)
      queue.pending.push({ id, ...reference })
      queues.add(queue)
    }
    for (const queue of queues) this.#postponeExcess(queue)
    if (idsWithoutRecord.length > 0) this.#submit({ kind: 'due', ids: idsWithoutRecord })
    for (const queue of queues) if (!queue.isReading) void this.#drain(queue)
    return true
  }

  close(): void {
    this.#isClosed = true
  }

  get #isCongested(): boolean {
    const { environment, adapter } = this.#options
    return adapter.quotas.isCongested(environment.monotonicMs())
  }

  #pendingCount(): number {
    let count = 0
    for (const { pending, unavailableSinceMs } of this.#queues.values())
      if (unavailableSinceMs === null) count += pending.length
    return count
  }

  #queueOf(source: PartitionId): LookupQueue {
    return getOrCreate(this.#queues, partitionKey(source), () => ({
      source,
      pending: [],
      batchSize: BATCH_SIZE_MAX,
      isReading: false,
      unavailableSinceMs: null,
    }))
  }

  async #drain(queue: LookupQueue): Promise<void> {
    const { environment, adapter } = this.#options
    const timeSlice = new TimeSlice(environment)
    queue.isReading = true
    while (queue.pending.length > 0 && !this.#isClosed) {
      const batch = queue.pending.slice(0, queue.batchSize)
      const isOverloaded = adapter.isOverloaded({ kind: 'due', ids: [] })
      const records = isOverloaded ? null : await this.#fetchRecords(queue, batch)
      if (this.#isClosed) return
      if (records === null) {
        if (!isOverloaded) queue.unavailableSinceMs ??= environment.monotonicMs()
        this.#postponeExcess(queue)
        await sleep(environment, READ_RETRY_MS)
        this.#removeObsolete(queue)
        continue
      }
      queue.unavailableSinceMs = null
      if (records === 'too-many') {
        queue.batchSize = Math.ceil(queue.batchSize / 2)
        continue
      }
      queue.batchSize = Math.min(BATCH_SIZE_MAX, queue.batchSize + Math.ceil(queue.batchSize / 8))
      queue.pending = queue.pending.slice(batch.length)
      for (const ids of chunksOf(records.keys(), TIMERS_PER_COMMAND_MAX)) {
        if (timeSlice.isExpired) await timeSlice.next()
        while (!this.#isClosed && this.#isCongested) await sleep(environment, CONGESTION_POLL_MS)
        if (this.#isClosed) return
        this.#submit({ kind: 'due', ids, records })
      }
    }
    this.#queues.delete(partitionKey(queue.source))
  }

  /**
   * Reschedules all but the first timers that wait for an unreadable source. There may be a million, and they
   * must not block later timers.
   */
  #postponeExcess(queue: LookupQueue): void {
    if (queue.unavailableSinceMs === null) return
    const { reschedule, environment } = this.#options
    const unavailableMs = environment.monotonicMs() - queue.unavailableSinceMs
    const delayMs = Math.min(RESCHEDULE_MS_MAX, Math.max(READ_RETRY_MS, unavailableMs))
    for (const { id } of queue.pending.splice(UNAVAILABLE_LOOKUPS_MAX)) reschedule(id, delayMs)
  }

  /**
   * Removes the timers that the state machine no longer needs. Their topic may have been deleted and would
   * never become readable.
   */
  #removeObsolete(queue: LookupQueue): void {
    queue.pending = queue.pending.filter(({ id }) => this.#options.adapter.recordFor(id) !== null)
  }

  /**
   * Reads the records for a batch of timers, keyed by timer ID. Resolves to 'too-many' if they do not fit in
   * one read, or to null if the source is unavailable.
   */
  async #fetchRecords(
    { source }: LookupQueue,
    batch: readonly PendingLookup[],
  ): Promise<ReadonlyMap<number, FoundRecord | null> | 'too-many' | null> {
    const { access, reschedule, lookups } = this.#options
    if (access.sourceDenial(source.topicId) !== null) return null
    const offsets = [...new Set(batch.map(({ offset }) => offset))].sort((a, b) => a - b)
    // The state machine routes each record by the metadata. Without a quorum, the metadata may be stale, so the
    // output buffer keeps the record until its target is confirmed.
    const [found, isCurrent] = await Promise.all([lookups!.find(source, offsets), lookups!.passBarrier()])
    if (found === null || !isCurrent) return null
    if (found.endOffset <= offsets.at(-1)!) return 'too-many'
    const byOffset = new Map(found.records.map((record) => [record.offset, record]))
    const records = new Map<number, FoundRecord | null>()
    for (const { id, offset, topicId } of batch) {
      const record = byOffset.get(offset)
      const config = lookups!.configOf(topicId)
      if (config === null) return null
      // The permission may have been revoked during the lookup, and `source` may hold copies from several
      // topics.
      if (access.sourceDenial(topicId) !== null) reschedule(id, RESCHEDULE_MS_MAX)
      else if (record !== undefined) records.set(id, { ...record, config })
      else if (this.#isMoved(id, source, offset)) reschedule(id)
      else records.set(id, null)
    }
    return records
  }

  /** Returns true if the state machine now refers to a different location for the timer's record. */
  #isMoved(id: number, source: PartitionId, offset: number): boolean {
    const reference = this.#options.adapter.recordFor(id)
    if (reference === null || reference === undefined) return false
    return reference.offset !== offset || partitionKey(reference.source) !== partitionKey(source)
  }

  /**
   * Submits due timers, and reschedules them if the command is rejected. Either the log is temporarily
   * unwritable, or the state machine was unloaded and its timer queue ignores them.
   */
  #submit(command: AdapterCommand<never> & { readonly kind: 'due' }): void {
    const { access, reschedule, lookups, adapter, submit } = this.#options
    void submit(command).then((isCommitted) => {
      if (!isCommitted) for (const id of command.ids) reschedule(id)
    })
    createMissingTopics(adapter, lookups, access)
  }
}

/**
 * Requests creation of the topics that a service's state machine reported as missing, subject to
 * authorization.
 */
export function createMissingTopics(
  { missingTopics }: Pick<DispatchTarget, 'missingTopics'>,
  lookups: RecordLookups | undefined,
  access: ServiceAccess,
): void {
  for (const [topic, actor] of missingTopics) authorizedLookups(lookups!, access).createTopic(topic, actor)
  missingTopics.clear()
}
