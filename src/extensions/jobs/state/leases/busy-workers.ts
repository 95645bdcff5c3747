import { getOrCreate } from '../../../../base/collections.ts'
import type { Lease } from './lease-index.ts'

type WorkerKey = Pick<Lease, 'user' | 'owner'>

/** A worker that holds leases in a queue. */
interface BusyWorker extends WorkerKey {
  runningCount: number
  /** Whether it has run several jobs at once since it was last idle. If it dies, any of them can be the cause. */
  isShared: boolean
  /** Whether it runs an isolated job, and so gets no other. */
  readonly isExclusive: boolean
  /** The names of the waiting jobs for which it had no handler in its last request to this leader. */
  unknownNameIds: readonly number[]
}

/** The workers that hold the leases of one queue. A worker is identified by its user and its `owner`. */
export class BusyWorkers {
  /** The number of workers that run an isolated job. */
  exclusiveCount = 0
  readonly #byUser = new Map<Lease['user'], Map<string, BusyWorker>>()

  get({ user, owner }: WorkerKey): BusyWorker | undefined {
    return this.#byUser.get(user)?.get(owner)
  }

  *all(): Iterable<BusyWorker> {
    for (const workers of this.#byUser.values()) yield* workers.values()
  }

  /** Counts one job of a lease. */
  add({ user, owner, isExclusive = false }: Lease): void {
    const workers = getOrCreate(this.#byUser, user, () => new Map<string, BusyWorker>())
    const worker = workers.get(owner)
    if (worker === undefined) {
      workers.set(owner, { user, owner, runningCount: 1, isShared: false, isExclusive, unknownNameIds: [] })
      this.exclusiveCount += Number(isExclusive)
    } else {
      worker.runningCount++
      worker.isShared = true
    }
  }

  remove({ user, owner }: Lease): void {
    const workers = this.#byUser.get(user)!
    const worker = workers.get(owner)!
    if (--worker.runningCount > 0) return
    this.exclusiveCount -= Number(worker.isExclusive)
    workers.delete(owner)
    if (workers.size === 0) this.#byUser.delete(user)
  }
}
