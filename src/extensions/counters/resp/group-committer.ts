import { groupBy } from '../../../base/collections.ts'
import type { Environment, Timer } from '../../../base/environment.ts'
import type { Principal } from '../../../security/model/access-control.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { ServicePort } from '../../../state-machine/service/define-service.ts'
import { type CounterChange, type CounterChangeResult, changeWeight } from '../state/counter-change-batch.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../state/counter-command.ts'
import { submitCounterChanges } from '../submit-counter-changes.ts'

export type CounterPort = ServicePort<CounterCommand, CounterReply, CounterQuery>

/** A queued counter operation, with the callbacks that complete the client's request. */
interface PendingCounterChange {
  readonly namespace: string
  readonly change: CounterChange
  readonly principal: Principal
  readonly respond: (result: CounterChangeResult | Rejected) => void
  readonly fail: (error: unknown) => void
}

/**
 * The maximum size of one group commit, measured in plain increments. It amounts to a few milliseconds of
 * work.
 */
const GROUP_WEIGHT_MAX = 4_000
/**
 * How long a group commit waits for more operations, as a fraction of the previous commit's duration. Waits
 * below the timer resolution are skipped.
 */
const LINGER_FRACTION = 1 / 4
const LINGER_MS_MIN = 1
const LINGER_MS_MAX = 5
/**
 * The number of event loop iterations without a new operation after which the queue is flushed, unless a
 * linger timer is running.
 */
const IDLE_ITERATIONS_MAX = 3
const CREATING_KINDS: ReadonlySet<CounterChange['kind']> = new Set(['add', 'sketch-update', 'union'])

/**
 * Group commit for the counter operations of one partition. Operations that arrive while a group is in flight
 * join the next group.
 *
 * Clients often send their next command right after a reply, and would miss a group that was sent
 * immediately. The next group therefore waits for as many operations as there were before, as long as more
 * keep arriving. After a slow commit, it lingers for a fraction of that commit's duration.
 */
export class GroupCommitter {
  readonly #port: CounterPort
  readonly #environment: Environment
  readonly #machineKey: string
  #queue: PendingCounterChange[] = []
  #isCheckScheduled = false
  #isInFlight = false
  /** The number of operations expected in the next group commit. */
  #expectedCount = 0
  /** The queue length at the end of the previous event loop iteration. */
  #lastQueueLength = 0
  #idleIterations = 0
  #lingerTimer: Timer | null = null

  constructor(port: CounterPort, environment: Environment, machineKey: string) {
    this.#port = port
    this.#environment = environment
    this.#machineKey = machineKey
  }

  /** Queues a counter operation. Operations are submitted in arrival order. */
  enqueue(pending: PendingCounterChange): void {
    this.#queue.push(pending)
    if (!this.#isInFlight) this.#scheduleCheck()
  }

  #scheduleCheck(): void {
    if (this.#isCheckScheduled) return
    this.#isCheckScheduled = true
    this.#environment.defer(() => {
      this.#isCheckScheduled = false
      this.#flushIfReady()
    })
  }

  /**
   * Flushes the queue if the expected operations have arrived or arrivals have stopped. Runs at the end of an
   * event loop iteration.
   */
  #flushIfReady(): void {
    const count = this.#queue.length
    this.#idleIterations = count === this.#lastQueueLength ? this.#idleIterations + 1 : 0
    this.#lastQueueLength = count
    if (
      count >= this.#expectedCount ||
      (this.#idleIterations === IDLE_ITERATIONS_MAX && this.#lingerTimer === null)
    )
      this.#flush()
    else if (this.#idleIterations < IDLE_ITERATIONS_MAX) this.#scheduleCheck()
  }

  #flush(): void {
    this.#lingerTimer?.cancel()
    this.#lingerTimer = null
    this.#lastQueueLength = 0
    if (this.#isInFlight || this.#queue.length === 0) return
    this.#isInFlight = true
    let count = 0
    for (let weight = 0; count < this.#queue.length && weight < GROUP_WEIGHT_MAX; count++)
      weight += changeWeight(this.#queue[count]!.change)
    const group = this.#queue.splice(0, count)
    const startedMs = this.#environment.monotonicMs()
    const onDone = (): void => this.#onGroupDone(group.length, this.#environment.monotonicMs() - startedMs)
    this.#submitGroup(group).then(onDone, (error: unknown) => {
      for (const { fail } of group) fail(error)
      onDone()
    })
  }

  #onGroupDone(count: number, elapsedMs: number): void {
    this.#isInFlight = false
    this.#expectedCount = Math.min(GROUP_WEIGHT_MAX, count + this.#queue.length)
    const lingerMs = Math.min(LINGER_MS_MAX, LINGER_FRACTION * elapsedMs)
    this.#idleIterations = 0
    if (lingerMs >= LINGER_MS_MIN)
      this.#lingerTimer = this.#environment.setTimer(lingerMs, () => this.#flush())
    this.#scheduleCheck()
  }

  async #submitGroup(group: readonly PendingCounterChange[]): Promise<void> {
    const byNamespace = groupBy(group, ({ namespace }) => namespace)
    await Promise.all(
      [...byNamespace].map(([namespace, pending]) => this.#submitToNamespace(namespace, pending)),
    )
  }

  async #submitToNamespace(namespace: string, pending: readonly PendingCounterChange[]): Promise<void> {
    const changes = pending.map(({ change }) => change)
    if (changes.every(({ kind }) => kind === 'get') && (await this.#port.isUnused())) {
      for (const { respond } of pending) respond({ error: 'not-found' })
      return
    }
    // The principal only decides who is charged for a new namespace, so a reader must not be chosen.
    const { principal } = pending.find(({ change }) => CREATING_KINDS.has(change.kind)) ?? pending[0]!
    const results = await submitCounterChanges(this.#port, this.#machineKey, namespace, changes, {
      principal,
    })
    for (const [index, { respond }] of pending.entries()) respond(results[index]!)
  }
}
