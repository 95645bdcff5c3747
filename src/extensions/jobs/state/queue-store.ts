import { textBytes } from '../../../base/byte-account.ts'
import { addTo, groupBy } from '../../../base/collections.ts'
import { type MemoryAccount, SlotPool } from '../../../base/memory-pool.ts'
import { SortedStringSet } from '../../../base/sorted-string-set.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { PartitionMemory } from '../../../state-machine/service/memory-budget.ts'
import type { ValueCapability } from '../../../state-machine/service/service-machine.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import type { QueueSettings } from '../queue-settings.ts'
import { decodeJob, encodeJobs, isRunning, type Job, jobIdOf, jobNumberOfKey, ROW_BYTES } from './job-row.ts'
import { JobTable } from './job-table.ts'
import type { Lease, LeaseIndex } from './leases/lease-index.ts'
import { type ReceiptsEvent, ReportReceipts } from './leases/report-receipts.ts'

/** The memory of a job's row and index entries, including the unused space in their blocks. */
export const JOB_BYTES = 92
/** The additional memory of a running job: its lease and timer. */
export const LEASE_BYTES = 1_500
/** The maximum number of running jobs per queue. It bounds the time that deleting the queue takes. */
const RUNNING_JOBS_MAX = 10_000
/** The estimated memory of an empty queue, excluding strings. */
const QUEUE_BYTES = 5_000
/** Job numbers are given to queues in ranges of this size, so that a number alone identifies the queue. */
const RANGE_SIZE = 2 ** 16
const CHECKPOINT_EVENT_JOBS = 500
/** A result or error up to this size is always stored. It adds no more to the log than the job's rows. */
const TINY_OUTCOME_BYTES = 128
/** A result or error up to this size is stored while the disk has no space for any queue. */
const SMALL_OUTCOME_BYTES = 1_024
/** Replaces a lease that a log repair has discarded. No worker has its token, so it expires. */
const LOST_LEASE: Lease = { token: 0, owner: '', leaseMs: 30_000 }

/** The definition of a job queue, as the log stores it. */
export interface StoredQueue {
  readonly name: string
  readonly settings: QueueSettings
  readonly owner?: Owner | undefined
  readonly version: string
  /** The random key of the queue's deduplication hashes. It is never sent to a client. */
  readonly hashKey: string
}

/** The log events that change job queues. */
export type QueueEvent =
  | { readonly kind: 'queue-saved'; readonly queue: StoredQueue }
  | { readonly kind: 'queue-deleted'; readonly queue: string }
  | JobsEvent
  | ReceiptsEvent
  /** Records the last range of job numbers in use, and the highest fencing token. Written by checkpoints. */
  | { readonly kind: 'job-counters'; readonly range: number; readonly token: number }

/** Replaces whole jobs. A job that is still running keeps its lease, unless `leases` has a new one. */
interface JobsEvent {
  readonly kind: 'jobs'
  readonly queue: string
  readonly rows: Buffer
  readonly leases?: readonly (readonly [lease: Lease, jobIds: readonly string[]])[]
}

/** A job queue in memory. Only `QueueStore` changes it. */
export interface Queue {
  stored: StoredQueue
  readonly jobs: JobTable
  /** The leases of the running jobs, by job ID. */
  readonly leases: Map<string, Lease>
  /** Divides the limit on running jobs between the users of the workers. */
  readonly leaseSlots: SlotPool
  /** The number of jobs in each of the queue's ranges of job numbers. */
  readonly ranges: Map<number, number>
  /** The highest job number that this leader has issued, or 0. A new leader starts a new range. */
  lastNumber: number
}

/** Returns the events that store these versions of a queue's jobs, and lease them if `lease` is set. */
export function jobEvents({ stored }: Queue, jobs: readonly Job[], lease?: Lease): JobsEvent[] {
  if (jobs.length === 0) return []
  const event = { kind: 'jobs', queue: stored.name, rows: encodeJobs(jobs) } as const
  return [lease === undefined ? event : { ...event, leases: [[lease, jobs.map(jobIdOf)]] }]
}

/** Returns the estimated memory of a queue without its jobs. */
export function queueBytes(stored: StoredQueue): number {
  return QUEUE_BYTES + 2 * textBytes(JSON.stringify(stored))
}

/** The in-memory store of job queues. A queue's memory and disk space are charged to its owner. */
export class QueueStore implements ValueCapability {
  readonly receipts: ReportReceipts
  readonly #memory: PartitionMemory
  readonly #leaseIndex: LeaseIndex
  readonly #queues = new StateMap<string, Queue>()
  readonly #names = new SortedStringSet()
  readonly #queueOfRange = new Map<number, Queue>()
  #lastRange = 0

  constructor(memory: PartitionMemory, leaseIndex: LeaseIndex) {
    this.receipts = new ReportReceipts(memory.responses)
    this.#memory = memory
    this.#leaseIndex = leaseIndex
  }

  get(name: string): Queue | undefined {
    return this.#queues.get(name)
  }

  /** Yields the queues in name order, starting at `first`. */
  *from(first = ''): Generator<Queue, void, undefined> {
    for (const name of this.#names.from(first)) yield this.get(name)!
  }

  valueOffset(key: number): number | undefined {
    return this.#queueOfRange.get(rangeOf(jobNumberOfKey(key)))?.jobs.valueOffset(key)
  }

  setValueOffset(key: number, offset: number): void {
    this.#queueOfRange.get(rangeOf(jobNumberOfKey(key)))?.jobs.setValueOffset(key, offset)
  }

  /** Reserves `count` consecutive job numbers that were never used, and returns the first. */
  reserveNumbers(queue: Queue, count: number): number {
    const { lastNumber } = queue
    const fits = lastNumber > 0 && rangeOf(lastNumber + count) === rangeOf(lastNumber)
    const first = fits ? lastNumber + 1 : ++this.#lastRange * RANGE_SIZE
    queue.lastNumber = first + count - 1
    return first
  }

  memoryOf({ name, owner }: StoredQueue): MemoryAccount {
    return this.#memory.backlog.of(owner?.name).resource(`queue ${name}`)
  }

  diskOf({ name, owner }: StoredQueue): MemoryAccount {
    return this.#memory.disk.of(owner?.name).resource(`queue ${name}`)
  }

  /** Returns whether a queue has the disk space for a job's result or error. */
  canStore({ stored }: Queue, outcome: string): boolean {
    const bytes = Buffer.byteLength(outcome)
    const isLowOnSpace = !this.#memory.disk.fitsLocally(1)
    return (
      bytes <= (isLowOnSpace ? SMALL_OUTCOME_BYTES : TINY_OUTCOME_BYTES) || this.diskOf(stored).canGrow(bytes)
    )
  }

  /** Returns why the owner of `stored` cannot be charged for an existing queue, or null if it can. */
  transferRejection(queue: Queue, stored: StoredQueue): string | null {
    if (stored.owner?.name === queue.stored.owner?.name) return null
    return (
      this.memoryOf(stored).transferRejection(queueBytes(stored) + jobBytesOf(queue)) ??
      this.diskOf(stored).transferRejection(queue.jobs.valueBytes)
    )
  }

  apply(event: QueueEvent): void {
    if (event.kind === 'jobs') this.#applyJobs(event)
    else if (event.kind === 'receipts') this.receipts.apply(event)
    else if (event.kind === 'queue-saved') this.#save(event.queue)
    else if (event.kind === 'queue-deleted') this.#delete(event.queue)
    else {
      this.#lastRange = Math.max(this.#lastRange, event.range)
      this.#leaseIndex.observeToken(event.token)
    }
  }

  #save(stored: StoredQueue): void {
    let queue = this.get(stored.name)
    if (queue === undefined) {
      const leaseSlots = new SlotPool(RUNNING_JOBS_MAX, this.#memory.backlog.limits.userPercent)
      queue = {
        stored,
        jobs: new JobTable(),
        leases: new Map(),
        leaseSlots,
        ranges: new Map(),
        lastNumber: 0,
      }
      this.#queues.set(stored.name, queue)
      this.#names.add(stored.name)
    } else this.#charge(queue, -1)
    queue.stored = stored
    this.#charge(queue, 1)
  }

  #delete(name: string): void {
    const queue = this.get(name)
    if (queue === undefined) return
    this.#charge(queue, -1)
    for (const [id, lease] of queue.leases) this.#leaseIndex.remove(id, lease)
    for (const range of queue.ranges.keys()) this.#queueOfRange.delete(range)
    this.#queues.delete(name)
    this.#names.delete(name)
  }

  #charge(queue: Queue, sign: 1 | -1): void {
    this.memoryOf(queue.stored).add(sign * (queueBytes(queue.stored) + jobBytesOf(queue)))
    this.diskOf(queue.stored).add(sign * queue.jobs.valueBytes)
  }

  #applyJobs({ queue: name, rows, leases = [] }: JobsEvent): void {
    const jobs: Job[] = []
    for (let at = 0; at < rows.length; at += ROW_BYTES) jobs.push(decodeJob(rows, at))
    // The counters also advance for an unknown queue, which may be deleted before a checkpoint reaches it.
    for (const { number } of jobs) this.#lastRange = Math.max(this.#lastRange, rangeOf(number))
    for (const [{ token }] of leases) this.#leaseIndex.observeToken(token)
    const queue = this.get(name)
    if (queue === undefined) return
    const [memoryBytes, diskBytes] = [jobBytesOf(queue), queue.jobs.valueBytes]
    for (const [lease, ids] of leases) for (const id of ids) this.#setLease(queue, id, lease)
    for (const [index, job] of jobs.entries())
      this.#setJob(queue, job, rows.subarray(index * ROW_BYTES, (index + 1) * ROW_BYTES))
    this.memoryOf(queue.stored).add(jobBytesOf(queue) - memoryBytes)
    this.diskOf(queue.stored).add(queue.jobs.valueBytes - diskBytes)
  }

  #setJob(queue: Queue, job: Job, row: Buffer): void {
    const growth = queue.jobs.set(job, row)
    if (growth !== 0) {
      const range = rangeOf(job.number)
      addTo(queue.ranges, range, growth)
      if (queue.ranges.has(range)) this.#queueOfRange.set(range, queue)
      else this.#queueOfRange.delete(range)
    }
    if (isRunning(job)) {
      if (!queue.leases.has(jobIdOf(job))) this.#setLease(queue, jobIdOf(job), LOST_LEASE)
    } else if (growth <= 0) this.#removeLease(queue, jobIdOf(job))
  }

  #setLease(queue: Queue, id: string, lease: Lease): void {
    this.#removeLease(queue, id)
    queue.leases.set(id, lease)
    queue.leaseSlots.of(lease.user).add(1)
    this.#leaseIndex.add(id, lease)
  }

  #removeLease(queue: Queue, id: string): void {
    const lease = queue.leases.get(id)
    if (lease === undefined) return
    queue.leases.delete(id)
    queue.leaseSlots.of(lease.user).add(-1)
    this.#leaseIndex.remove(id, lease)
  }

  *checkpoint(): Generator<QueueEvent, void, undefined> {
    yield { kind: 'job-counters', range: this.#lastRange, token: this.#leaseIndex.lastToken }
    yield* this.receipts.checkpoint()
    for (const [name, queue] of this.#queues.checkpointEntries()) {
      // Later jobs follow the queue's event in the log.
      const lastNumber = queue.lastNumber || (this.#lastRange + 1) * RANGE_SIZE
      yield { kind: 'queue-saved', queue: queue.stored }
      for (let after = 0; after < lastNumber && this.get(name) === queue; ) {
        const jobs = queue.jobs.after(after, CHECKPOINT_EVENT_JOBS)
        if (jobs.length === 0) break
        const leases = groupBy(jobs.filter(isRunning).map(jobIdOf), (id) => queue.leases.get(id)!)
        yield { kind: 'jobs', queue: name, rows: encodeJobs(jobs), leases: [...leases] }
        after = jobs.at(-1)!.number
      }
    }
  }
}

function rangeOf(jobNumber: number): number {
  return Math.floor(jobNumber / RANGE_SIZE)
}

function jobBytesOf({ jobs, leases }: Queue): number {
  return jobs.size * JOB_BYTES + leases.size * LEASE_BYTES
}
