import { getOrCreate } from '../../../../base/collections.ts'
import type { Handlers } from './handler-lists.ts'
import type { Lease } from './lease-index.ts'
import type { WorkerKey, WorkerProcess, WorkerProcesses } from './worker-processes.ts'

/** A worker that holds leases in a queue. */
interface BusyWorker extends WorkerKey {
  runningCount: number
  /** The lease that made it busy. If that is exclusive, the worker gets no other. */
  readonly firstLease: Lease
  readonly host: WorkerProcess
  handlers: Handlers
}

/** The workers that hold the leases of one queue. A worker is identified by its user and its `owner`. */
export class BusyWorkers {
  /** The number of workers that run an isolated job. */
  exclusiveCount = 0
  readonly #byUser = new Map<Lease['user'], Map<string, BusyWorker>>()
  readonly processes: WorkerProcesses

  constructor(processes: WorkerProcesses) {
    this.processes = processes
  }

  get({ user, owner }: WorkerKey): BusyWorker | undefined {
    return this.#byUser.get(user)?.get(owner)
  }

  *all(): Iterable<BusyWorker> {
    for (const workers of this.#byUser.values()) yield* workers.values()
  }

  /** Stores the handlers of a busy worker, if they fit in its user's memory. */
  setHandlers(key: WorkerKey, handlers: Handlers): void {
    const worker = this.get(key)
    if (worker === undefined || worker.handlers === handlers) return
    worker.handlers?.release()
    worker.handlers = handlers?.retain() === false ? undefined : handlers
  }

  /** Counts one job of a lease. */
  add(lease: Lease): void {
    const { user, owner } = lease
    const workers = getOrCreate(this.#byUser, user, () => new Map<string, BusyWorker>())
    const worker = workers.get(owner)
    if (worker === undefined) {
      const host = this.processes.join(lease)
      workers.set(owner, { user, owner, runningCount: 1, firstLease: lease, host, handlers: undefined })
      if (lease.isExclusive) this.exclusiveCount++
    } else {
      worker.runningCount++
      worker.host.isShared = true
    }
  }

  remove({ user, owner }: Lease): void {
    const workers = this.#byUser.get(user)!
    const worker = workers.get(owner)!
    if (--worker.runningCount > 0) return
    if (worker.firstLease.isExclusive) this.exclusiveCount--
    worker.handlers?.release()
    this.processes.leave(worker.firstLease)
    workers.delete(owner)
    if (workers.size === 0) this.#byUser.delete(user)
  }
}
