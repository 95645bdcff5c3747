import { textBytes } from '../../../base/byte-account.ts'
import { addTo, groupBy } from '../../../base/collections.ts'
import { type MemoryAccount, SlotPool } from '../../../base/memory-pool.ts'
import { SortedStringSet } from '../../../base/sorted-string-set.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { PartitionMemory } from '../../../state-machine/service/memory-budget.ts'
import type { Shard, ValueCapability } from '../../../state-machine/service/service-machine.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import { isSameRate, type QueueSettings, RUNNING_JOBS_MAX } from '../queue-settings.ts'
import { type AttemptValue, encodeAttemptValues } from './attempt-index.ts'
import type { JobDependencies } from './dependencies/dependency-index.ts'
import { decodeJob, encodeJobs, isRunning, type Job, jobIdOf, jobNumberOfId, ROW_BYTES } from './job-row.ts'
import { JobTable } from './job-table.ts'
import { jobNumberOfKey } from './job-values.ts'
import { BusyWorkers } from './leases/busy-workers.ts'
import type { Deadline, Lease, LeaseIndex } from './leases/lease-index.ts'
import { WorkerProcesses } from './leases/worker-processes.ts'
import { RATE_SCOPES, type RateChange, type RateScope, RateUsage } from './limits/rate-usage.ts'
import { QueueHasher } from './queue-hasher.ts'
import { QueueStats } from './queue-stats.ts'
import { rowsOf } from './row-fields.ts'
import { TEXTS_MAX, type TextDefinition } from './text-table.ts'

/** The additional memory of a running job: its lease and deadline. */
export const LEASE_BYTES = 1_500
/** The estimated memory of an empty queue with its history, excluding strings. */
const QUEUE_BYTES = 14_000
/** The memory of the largest usage of a queue's own rate limit. */
const RATE_BYTES_MAX = 3_000
/**
 * Job numbers are given to queues in ranges of this size, so that a number alone identifies the queue. The
 * partitions take turns at the ranges, so no two issue the same number.
 */
const RANGE_SIZE = 2 ** 16
const CHECKPOINT_EVENT_JOBS = 500
const CHECKPOINT_EVENT_TEXTS = 200
/** A checkpoint event ends with the job that takes it past this many attempt values and dependencies. */
const CHECKPOINT_EVENT_DETAILS = 2_000
/** A result up to this size is always stored. It adds no more to the log than the job's rows. */
const TINY_OUTCOME_BYTES = 128
/** A result up to this size is stored while the disk has no space for any queue. */
const SMALL_OUTCOME_BYTES = 1_024
/** Replaces a lease that a log repair has discarded. No worker has its token, so it expires. */
const LOST_LEASE: Lease = { token: 0, owner: '', leaseMs: 30_000 }

/** The definition of a job queue, as the log stores it. */
export interface StoredQueue {
  readonly name: string
  readonly settings: QueueSettings
  readonly owner?: Owner | undefined
  readonly version: string
  /** The random key of the queue's hashes. It is never sent to a client. */
  readonly hashKey: string
  /** The scope of the callers' idempotency keys. Default: `hashKey`. Empty in a queue from format 12. */
  readonly receiptScope?: string | undefined
  /** Not a setting, so that an application that saves its queues at startup does not resume them. */
  readonly isPaused?: boolean | undefined
}

/** The log events that change job queues. */
export type QueueEvent =
  | { readonly kind: 'queue-saved'; readonly queue: StoredQueue }
  | { readonly kind: 'queue-deleted'; readonly queue: string }
  | JobsEvent
  | TextsEvent
  | ({ readonly kind: 'rate-usage'; readonly queue: string; readonly scope: RateScope } & RateChange)
  /** Records the last range of job numbers in use, and the highest fencing token. Written by checkpoints. */
  | { readonly kind: 'job-counters'; readonly range: number; readonly token: number }

/** Replaces whole jobs. A job that is still running keeps its lease, unless `leases` has a new one. */
export interface JobsEvent {
  readonly kind: 'jobs'
  readonly queue: string
  readonly rows: Buffer
  readonly leases?: readonly (readonly [lease: Lease, jobIds: readonly string[]])[]
  /** The changed values of the jobs' attempts. See `AttemptIndex`. */
  attempts?: Buffer
  dependencies?: readonly JobDependencies[]
}

/** Defines the numbers by which later rows refer to names and retry policies. */
interface TextsEvent {
  readonly kind: 'texts'
  readonly queue: string
  readonly table: TextTableName
  readonly definitions: readonly TextDefinition[]
}

export const TEXT_TABLES = ['names', 'retries'] as const
export type TextTableName = (typeof TEXT_TABLES)[number]

/** A job queue in memory. Only `QueueStore` changes it. */
export interface Queue {
  stored: StoredQueue
  /** The name of the queue's accounts of memory and disk space. */
  readonly accountName: string
  readonly jobs: JobTable
  readonly hasher: QueueHasher
  readonly stats: QueueStats
  /** The usage of the rate limits that the queue has. It starts again when a limit changes. */
  readonly rates: { [Scope in RateScope]?: RateUsage | undefined }
  /** The leases of the running jobs, by job number. */
  readonly leases: Map<number, Lease>
  /** The deadlines of the running jobs, by job number. A new leader adds them in its recovery. */
  readonly deadlines: Map<number, Deadline>
  /** No entry of `deadlines` is before this monotonic time. */
  nextDeadlineMs: number
  readonly workers: BusyWorkers
  /** Divides the limit on running jobs between the users of the workers. */
  readonly leaseSlots: SlotPool
  /** The number of jobs in each of the queue's ranges of job numbers. */
  readonly ranges: Map<number, number>
  /** Returns whether the queue would be full with these bytes. More history would then take the space of other queues. */
  isFull(memoryBytes: number, diskBytes: number): boolean
  /** Returns whether the queue has the memory to run more of its jobs, even if it is full. */
  canGrow(): boolean
  /** The highest job number that this leader has issued, or 0. A new leader starts a new range. */
  lastNumber: number
}

/** Returns the events that store these versions of a queue's jobs. */
export function jobEvents({ stored }: Queue, jobs: readonly Job[]): JobsEvent[] {
  if (jobs.length === 0) return []
  return [{ kind: 'jobs', queue: stored.name, rows: encodeJobs(jobs) }]
}

/** Returns the estimated memory of a queue without its jobs. */
export function queueBytes(stored: StoredQueue): number {
  const rateBytes = stored.settings.rate_limit === undefined ? 0 : RATE_BYTES_MAX
  return QUEUE_BYTES + rateBytes + 2 * textBytes(JSON.stringify(stored))
}

/** The in-memory store of job queues. A queue's memory and disk space are charged to its owner. */
export class QueueStore implements ValueCapability {
  readonly leaseIndex: LeaseIndex
  reservedBytes = 0
  readonly #memory: PartitionMemory
  readonly #queues = new StateMap<string, Queue>()
  readonly #processes = new WorkerProcesses()
  readonly #names = new SortedStringSet()
  readonly #queueOfRange = new Map<number, Queue>()
  readonly #partitionCount: number
  #lastRange: number

  constructor(memory: PartitionMemory, leaseIndex: LeaseIndex, { partition, partitionCount }: Shard) {
    this.#partitionCount = partitionCount
    this.#lastRange = partition
    this.#memory = memory
    this.leaseIndex = leaseIndex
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
    if (!fits) this.#lastRange += this.#partitionCount
    const first = fits ? lastNumber + 1 : this.#lastRange * RANGE_SIZE
    queue.lastNumber = first + count - 1
    return first
  }

  memoryOf({ name, owner }: StoredQueue): MemoryAccount {
    return this.#memory.state.of(owner?.name).resource(this.#accountName(name))
  }

  diskOf({ name, owner }: StoredQueue): MemoryAccount {
    return this.#memory.disk.of(owner?.name).resource(this.#accountName(name))
  }

  /** A lookup would have to copy and hash a new string each time. */
  #accountName(name: string): string {
    return this.get(name)?.accountName ?? `queue ${name}`
  }

  /** Returns how much of its memory or disk space a queue uses, whichever is more. At 1, it rejects all new jobs. */
  usageOf({ stored, jobs }: Queue, memoryBytes = 0, diskBytes = 0): number {
    const usage = ({ usedBytes, freeBytes }: MemoryAccount, ownBytes: number) =>
      freeBytes <= ownBytes ? 1 : (usedBytes + ownBytes) / (usedBytes + freeBytes)
    return Math.max(
      usage(this.memoryOf(stored), jobs.lastErrorBytes + memoryBytes),
      usage(this.diskOf(stored), diskBytes),
    )
  }

  /** Returns whether a queue has the disk space for a job's result. */
  canStore({ stored }: Queue, outcome: string | Buffer): boolean {
    const bytes = Buffer.byteLength(outcome)
    if (bytes <= TINY_OUTCOME_BYTES) return true
    const isLowOnSpace = !this.#memory.disk.fitsLocally(1)
    return (isLowOnSpace && bytes <= SMALL_OUTCOME_BYTES) || this.diskOf(stored).canGrow(bytes)
  }

  /** Returns why the owner of `stored` cannot be charged for an existing queue, or null if it can. */
  transferRejection(queue: Queue, stored: StoredQueue): string | null {
    if (stored.owner?.name === queue.stored.owner?.name) return null
    return (
      this.memoryOf(stored).transferRejection(queueBytes(stored) + jobBytesOf(queue)) ??
      this.diskOf(stored).transferRejection(queue.jobs.diskBytes)
    )
  }

  apply(event: QueueEvent): void {
    if (event.kind === 'jobs') this.#applyJobs(event)
    else if (event.kind === 'texts')
      this.#change(event.queue, ({ jobs }) => {
        for (const definition of event.definitions) jobs[event.table].define(definition)
      })
    else if (event.kind === 'rate-usage')
      this.#change(event.queue, ({ rates }) => rates[event.scope]?.apply(event))
    else if (event.kind === 'queue-saved') this.#save(event.queue)
    else if (event.kind === 'queue-deleted') this.#delete(event.queue)
    else {
      this.#lastRange = Math.max(this.#lastRange, event.range)
      this.leaseIndex.observeToken(event.token)
    }
  }

  #save(stored: StoredQueue): void {
    let queue = this.get(stored.name)
    if (queue === undefined) {
      const leaseSlots = new SlotPool(RUNNING_JOBS_MAX, this.#memory.state.limits.userPercent)
      queue = {
        stored,
        accountName: this.#accountName(stored.name),
        jobs: new JobTable(),
        hasher: new QueueHasher(stored.hashKey),
        stats: new QueueStats(),
        rates: {},
        leases: new Map(),
        deadlines: new Map(),
        nextDeadlineMs: Number.POSITIVE_INFINITY,
        workers: new BusyWorkers(this.#processes),
        leaseSlots,
        ranges: new Map(),
        lastNumber: 0,
        isFull: (memoryBytes, diskBytes) => this.usageOf(queue!, memoryBytes, diskBytes) === 1,
        canGrow: () => this.memoryOf(queue!.stored).canGrow(1),
      }
      this.#queues.set(stored.name, queue)
      this.#names.add(stored.name)
    } else this.#charge(queue, -1)
    const before = queue.stored.settings
    for (const scope of RATE_SCOPES) {
      const limit = stored.settings[scope]
      if (!queue.rates[scope] || !isSameRate(limit, before[scope]))
        queue.rates[scope] = limit && new RateUsage(limit)
    }
    if (stored.version !== queue.stored.version) queue.jobs.groups.resumeAll()
    queue.stored = stored
    this.#charge(queue, 1)
  }

  #delete(name: string): void {
    const queue = this.get(name)
    if (queue === undefined) return
    this.#charge(queue, -1)
    for (const number of queue.leases.keys()) this.#removeLease(queue, number)
    for (const range of queue.ranges.keys()) this.#queueOfRange.delete(range)
    this.#queues.delete(name)
    this.#names.delete(name)
  }

  #charge(queue: Queue, sign: 1 | -1): void {
    this.memoryOf(queue.stored).add(sign * (queueBytes(queue.stored) + jobBytesOf(queue)))
    this.diskOf(queue.stored).add(sign * queue.jobs.diskBytes)
    this.reservedBytes += sign * queue.jobs.reservedDiskBytes
  }

  /** Changes a queue if it exists, and charges the difference to its owner. */
  #change(name: string, change: (queue: Queue) => void): void {
    const queue = this.get(name)
    if (queue === undefined) return
    const memoryBytes = jobBytesOf(queue)
    const { diskBytes, reservedDiskBytes } = queue.jobs
    change(queue)
    this.memoryOf(queue.stored).add(jobBytesOf(queue) - memoryBytes)
    this.diskOf(queue.stored).add(queue.jobs.diskBytes - diskBytes)
    this.reservedBytes += queue.jobs.reservedDiskBytes - reservedDiskBytes
  }

  #applyJobs({ queue: name, rows: encoded, leases = [], attempts, dependencies = [] }: JobsEvent): void {
    const jobs: Job[] = []
    const rows = rowsOf(encoded)
    for (let at = 0; at < encoded.length; at += ROW_BYTES) jobs.push(decodeJob(rows, at))
    // The counters also advance for an unknown queue, which may be deleted before a checkpoint reaches it.
    for (const { number } of jobs) this.#lastRange = Math.max(this.#lastRange, rangeOf(number))
    for (const [{ token }] of leases) this.leaseIndex.observeToken(token)
    this.#change(name, (queue) => {
      for (const [lease, ids] of leases) for (const id of ids) this.#setLease(queue, jobNumberOfId(id), lease)
      if (attempts !== undefined) queue.jobs.attempts.apply(attempts)
      for (const entry of dependencies) queue.jobs.dependencies.set(entry)
      for (let index = 0; index < jobs.length; index++)
        this.#setJob(queue, jobs[index]!, rows, index * ROW_BYTES)
    })
  }

  #setJob(queue: Queue, job: Job, rows: DataView, at: number): void {
    const before = queue.jobs.set(job, rows, at)
    const growth = Number(job.stage !== 'removed') - Number(before !== undefined)
    if (growth !== 0) {
      const range = rangeOf(job.number)
      addTo(queue.ranges, range, growth)
      if (queue.ranges.has(range)) this.#queueOfRange.set(range, queue)
      else this.#queueOfRange.delete(range)
    }
    if (isRunning(job)) {
      if (!queue.leases.has(job.number)) this.#setLease(queue, job.number, LOST_LEASE)
    } else if (before !== undefined && isRunning(before)) this.#removeLease(queue, job.number)
  }

  #setLease(queue: Queue, number: number, lease: Lease): void {
    const before = queue.leases.get(number)
    // The start of a prefetched job changes its lease, but not its worker.
    if (before?.token === lease.token) this.leaseIndex.remove(number, before)
    else {
      this.#removeLease(queue, number)
      queue.workers.add(lease)
      queue.leaseSlots.of(lease.user).add(1)
    }
    queue.leases.set(number, lease)
    this.leaseIndex.add(number, lease)
  }

  #removeLease(queue: Queue, number: number): void {
    const lease = queue.leases.get(number)
    if (lease === undefined) return
    queue.leases.delete(number)
    queue.deadlines.delete(number)
    queue.workers.remove(lease)
    queue.leaseSlots.of(lease.user).add(-1)
    this.leaseIndex.remove(number, lease)
  }

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  *checkpoint(): Generator<QueueEvent, void, undefined> {
    yield { kind: 'job-counters', range: this.#lastRange, token: this.leaseIndex.lastToken }
    for (const [name, queue] of this.#queues.checkpointEntries()) {
      // Later jobs follow the queue's event in the log.
      const lastNumber = queue.lastNumber || (this.#lastRange + 1) * RANGE_SIZE
      yield { kind: 'queue-saved', queue: queue.stored }
      for (const table of TEXT_TABLES)
        for (let first = 1; first <= TEXTS_MAX && this.get(name) === queue; first += CHECKPOINT_EVENT_TEXTS) {
          const definitions = queue.jobs[table].definitions(first, CHECKPOINT_EVENT_TEXTS)
          if (definitions.length > 0) yield { kind: 'texts', queue: name, table, definitions }
        }
      for (const scope of RATE_SCOPES) {
        const usage = queue.rates[scope]
        for (const change of usage?.checkpoint() ?? [])
          if (this.get(name) === queue && queue.rates[scope] === usage)
            yield { kind: 'rate-usage', queue: name, scope, ...change }
      }
      for (let after = 0; after < lastNumber && this.get(name) === queue; ) {
        const jobs = queue.jobs.after(after, CHECKPOINT_EVENT_JOBS)
        if (jobs.length === 0) break
        const event = checkpointEvent(queue, jobs)
        yield event
        after = jobs[event.rows.length / ROW_BYTES - 1]!.number
      }
    }
  }
}

/** Returns the event that restores the first of these jobs, and as many of the others as fit. */
function checkpointEvent(queue: Queue, candidates: readonly Job[]): JobsEvent {
  const jobs: Job[] = []
  const attempts: AttemptValue[] = []
  const dependencies: JobDependencies[] = []
  let dependencyCount = 0
  for (const job of candidates) {
    jobs.push(job)
    if (job.sequence > 0 || isRunning(job)) attempts.push(...queue.jobs.attempts.of(job.number))
    const numbers = queue.jobs.dependencies.dependenciesOf(job.number)
    if (numbers.length > 0) dependencies.push([job.number, numbers])
    dependencyCount += numbers.length
    if (attempts.length + dependencyCount > CHECKPOINT_EVENT_DETAILS) break
  }
  const running = groupBy(jobs.filter(isRunning), ({ number }) => queue.leases.get(number)!)
  const leases = Array.from(running, ([lease, held]) => [lease, held.map(jobIdOf)] as const)
  const details = { leases, attempts: encodeAttemptValues(attempts), dependencies }
  return { kind: 'jobs', queue: queue.stored.name, rows: encodeJobs(jobs), ...details }
}

function rangeOf(jobNumber: number): number {
  return Math.floor(jobNumber / RANGE_SIZE)
}

function jobBytesOf({ jobs, leases, rates }: Queue): number {
  return jobs.memoryBytes + leases.size * LEASE_BYTES + (rates.group_rate_limit?.memoryBytes ?? 0)
}
