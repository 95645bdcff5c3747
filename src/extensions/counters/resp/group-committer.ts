import { groupBy } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { GroupCommitTrigger } from '../../../base/group-commit-trigger.ts'
import type { Principal } from '../../../model/security/access-control.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { type CounterChange, type CounterChangeResult, changeWeight } from '../state/counter-change-batch.ts'
import type { CounterPort, ReplyWith } from '../state/counter-command.ts'
import { packChange, unpackResult } from '../state/packed-changes.ts'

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
const CREATING_KINDS: ReadonlySet<CounterChange['kind']> = new Set(['add', 'sketch-update', 'union'])

/**
 * Group commit for the counter operations of one partition. Operations that arrive while a group is in flight
 * join the next group.
 */
export class GroupCommitter {
  readonly #port: CounterPort
  readonly #partition: number
  readonly #queue: PendingCounterChange[] = []
  readonly #trigger: GroupCommitTrigger

  constructor(port: CounterPort, environment: Environment, partition: number) {
    this.#port = port
    this.#partition = partition
    this.#trigger = new GroupCommitTrigger(environment, {
      countMax: GROUP_WEIGHT_MAX,
      count: () => this.#queue.length,
      commit: () => this.#commit(),
    })
  }

  /** Queues a counter operation. Operations are submitted in arrival order. */
  enqueue(pending: PendingCounterChange): void {
    this.#queue.push(pending)
    this.#trigger.schedule()
  }

  async #commit(): Promise<number> {
    let count = 0
    for (let weight = 0; count < this.#queue.length && weight < GROUP_WEIGHT_MAX; count++)
      weight += changeWeight(this.#queue[count]!.change)
    const group = this.#queue.splice(0, count)
    try {
      const byNamespace = [...groupBy(group, ({ namespace }) => namespace)]
      await Promise.all(
        byNamespace.map(([namespace, pending]) => this.#submitToNamespace(namespace, pending)),
      )
    } catch (error) {
      for (const { fail } of group) fail(error)
    }
    return count
  }

  async #submitToNamespace(namespace: string, pending: readonly PendingCounterChange[]): Promise<void> {
    if (pending.every(({ change }) => change.kind === 'get') && (await this.#port.isUnused())) {
      for (const { respond } of pending) respond({ error: 'not-found' })
      return
    }
    // The principal only decides who is charged for a new namespace, so a reader must not be chosen.
    const { principal } = pending.find(({ change }) => CREATING_KINDS.has(change.kind)) ?? pending[0]!
    const changes = pending.map(({ change }) => packChange(change))
    const reply = await this.#port.submit(
      this.#partition,
      { kind: 'change', namespace, changes },
      { principal },
    )
    for (const [index, { respond }] of pending.entries())
      respond(isRejected(reply) ? reply : unpackResult((reply as ReplyWith<'changed'>).changed[index]!))
  }
}
