import { type CounterPort, GroupCommitter, type PendingCounterChange } from './group-committer.ts'

/**
 * Routes counter operations from Redis clients to one `GroupCommitter` per partition, created on first use.
 */
export class GroupCommitterPool {
  readonly #port: CounterPort
  readonly #committers = new Map<string, GroupCommitter>()

  constructor(port: CounterPort) {
    this.#port = port
  }

  enqueue(machineKey: string, pending: PendingCounterChange): void {
    const committer = this.#committerFor(machineKey)
    if (committer === null) pending.respond({ rejected: 'loading' })
    else committer.enqueue(pending)
  }

  #committerFor(machineKey: string): GroupCommitter | null {
    const existing = this.#committers.get(machineKey)
    const { environment } = this.#port
    if (existing !== undefined || environment === null) return existing ?? null
    const committer = new GroupCommitter(this.#port, environment, machineKey)
    this.#committers.set(machineKey, committer)
    return committer
  }
}
