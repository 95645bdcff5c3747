import { getOrCreate } from '../../../../base/collections.ts'
import type { Lease } from './lease-index.ts'

/** How long a request to drain lasts unless it is repeated. */
const DRAIN_REQUEST_MS = 2_000
const DRAIN_REQUESTS_MAX = 1_000

/** Identifies a worker process. */
export type WorkerKey = Pick<Lease, 'user' | 'owner'>

/** A worker process that holds leases in the queues of one partition. */
export interface WorkerProcess {
  queueCount: number
  /** Whether it has run several jobs at once since it was last idle. If it dies, any of them can be the cause. */
  isShared: boolean
  /** The lease of the isolated job that it runs. */
  exclusiveLease: Lease | null
}

/** Tracks worker processes across queues, because a job that kills one interrupts the jobs of all its queues. */
export class WorkerProcesses {
  readonly #busy = new Map<string, WorkerProcess>()
  /** Oldest first. A request outlasts the leases of its process, so that no other queue refills the process. */
  readonly #drains = new Map<string, { readonly queue: string; readonly endMs: number }>()

  get(worker: WorkerKey): WorkerProcess | undefined {
    return this.#busy.get(keyOf(worker))
  }

  /** Counts a process's first lease in a queue. Workers without an `owner` count as one process per queue. */
  join(lease: Lease): WorkerProcess {
    const create = (): WorkerProcess => ({ queueCount: 0, isShared: false, exclusiveLease: null })
    const joined = lease.owner === '' ? create() : getOrCreate(this.#busy, keyOf(lease), create)
    if (++joined.queueCount > 1) joined.isShared = true
    if (lease.isExclusive) joined.exclusiveLease = lease
    return joined
  }

  /** Reverses `join`, given the same lease. */
  leave(lease: Lease): void {
    const left = this.get(lease)
    if (left === undefined) return
    if (left.exclusiveLease === lease) left.exclusiveLease = null
    if (--left.queueCount === 0) this.#busy.delete(keyOf(lease))
  }

  /** Requests that other queues lease no jobs to a process, so that it becomes idle for an isolated job of `queue`. */
  drain(worker: WorkerKey, queue: string, monotonicMs: number): void {
    if (worker.owner === '') return
    this.#drains.delete(keyOf(worker))
    this.#drains.set(keyOf(worker), { queue, endMs: monotonicMs + DRAIN_REQUEST_MS })
  }

  /** Returns whether a queue other than `queue` drains a process. */
  isDraining(worker: WorkerKey, queue: string, monotonicMs: number): boolean {
    for (const [key, { endMs }] of this.#drains) {
      if (endMs > monotonicMs && this.#drains.size <= DRAIN_REQUESTS_MAX) break
      this.#drains.delete(key)
    }
    return this.#drains.size > 0 && (this.#drains.get(keyOf(worker))?.queue ?? queue) !== queue
  }
}

function keyOf({ user, owner }: WorkerKey): string {
  return `${owner.length} ${owner} ${user}`
}
