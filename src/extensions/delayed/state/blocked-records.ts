import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import type { Effect, PartitionId, ServiceContext } from '../../../state-machine/service/service-machine.ts'
import type { TimerChange } from '../../../state-machine/state-machine.ts'
import type { TimerQueue } from '../../../state-machine/timers/timer-queue.ts'

/** Timer command that checks whether a blocked target partition accepts writes again. */
export interface RetryCommand {
  readonly blocked: PartitionId
}

const RETRY_MS = 250
/** Maximum number of records that are returned to the timer queue at once. */
const RELEASED_MAX = 5_000
/**
 * Number of retries without progress after which delayed records that were requeued for delivery stop holding
 * up the rest of their target partition's backlog. Their delay topic may be unreadable.
 */
const IDLE_RETRIES_MAX = 8

interface TargetBacklog {
  /** The user on whose behalf the first delayed record in this target partition's backlog is written. */
  readonly user: string | undefined
  ids: number[]
  /**
   * Timer IDs of the postponed delayed records that were requeued for delivery. Only these may be sent,
   * because all other records for the target partition are newer.
   */
  readonly released: Set<number>
  /**
   * Timer IDs of delayed records that were requeued for delivery but found the target partition blocked
   * again. They are retried before `ids`.
   */
  readonly reblocked: number[]
  idleRetries: number
}

/**
 * Holds due records whose target partition is blocked (`ServiceContext.isBlocked`), in the order in which
 * they became due. The records stay in their delay topics and in the state machine, so a new leader finds
 * them again.
 */
export class BlockedRecords {
  readonly #timerQueue: TimerQueue
  readonly #isPending: (id: number) => boolean
  readonly #backlogs = new Map<string, TargetBacklog>()

  /**
   * Creates the backlog of due delayed records whose target partition cannot accept writes. `isPending`
   * returns false for a record that was cancelled.
   */
  constructor(timerQueue: TimerQueue, isPending: (id: number) => boolean) {
    this.#timerQueue = timerQueue
    this.#isPending = isPending
  }

  /**
   * Postpones a record if its target is blocked or has earlier records waiting. Returns the timers to set, or
   * null if the record can be sent.
   */
  postpone(
    id: number,
    { target, user }: Effect,
    context: ServiceContext,
  ): readonly TimerChange<RetryCommand>[] | null {
    const backlog = this.#backlogs.size === 0 ? undefined : this.#backlogs.get(partitionKey(target))
    if (backlog === undefined) {
      if (!context.isBlocked(target, user)) return null
      this.#backlogs.set(partitionKey(target), {
        user,
        ids: [id],
        released: new Set(),
        reblocked: [],
        idleRetries: 0,
      })
      return [retryTimer(target)]
    }
    if (!backlog.released.delete(id)) {
      backlog.ids.push(id)
      return []
    }
    backlog.idleRetries = 0
    if (backlog.reblocked.length > 0 || context.isBlocked(target, user)) {
      backlog.reblocked.push(id)
      return []
    }
    if (backlog.released.size === 0) this.#release(target, backlog)
    return null
  }

  /**
   * Moves records to the front of the timer queue if their target has recovered. Returns the timers to set.
   */
  retry({ blocked: target }: RetryCommand, context: ServiceContext): readonly TimerChange<RetryCommand>[] {
    const backlog = this.#backlogs.get(partitionKey(target))
    if (backlog === undefined) return []
    const isReleasing = backlog.released.size > 0 && ++backlog.idleRetries < IDLE_RETRIES_MAX
    if (!isReleasing && !context.isBlocked(target, backlog.user)) this.#release(target, backlog)
    return [retryTimer(target)]
  }

  #release(target: PartitionId, backlog: TargetBacklog): void {
    if (backlog.reblocked.length > 0) backlog.ids = backlog.reblocked.splice(0).concat(backlog.ids)
    if (backlog.ids.length === 0) this.#backlogs.delete(partitionKey(target))
    backlog.idleRetries = 0
    for (const id of backlog.ids.splice(0, RELEASED_MAX).filter(this.#isPending)) {
      backlog.released.add(id)
      this.#timerQueue.add(0, id)
    }
  }
}

function retryTimer(blocked: PartitionId): TimerChange<RetryCommand> {
  return { key: `blocked ${partitionKey(blocked)}`, delayMs: RETRY_MS, command: { blocked } }
}
